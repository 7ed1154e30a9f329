/** Keeps API keys out of errors, which programs write to logs. */

import { SkepError } from './errors.js';

/** Keys of any client, and the signature of a URL. A masked key has `…` after its prefix. */
const SECRET = /\b(sk_(?:live|admin|user)_|[Ss]ignature=)[\w%.-]+/g;
/** A shorter text is no real key, and would match parts of words. */
const KEY_CHARACTERS_MIN = 12;
/** Most objects that are searched in one error. An error with more counts as showing a key. */
const OBJECTS_MAX = 1000;

/** The key without the white space and the byte order mark that a file leaves around it. */
export function checkedKey(key: string | undefined): string {
  const trimmed = key?.trim() ?? '';
  if (/[^ -~]/.test(trimmed)) {
    throw new SkepError('the key has a line break or another character that no key has');
  }
  return trimmed;
}

/** The text without the client's key, and without anything else that looks like a key. */
export function redacted(text: string, key: string | undefined): string {
  const rest = text.replace(SECRET, '$1…');
  return key && key.length >= KEY_CHARACTERS_MIN ? rest.replaceAll(key, '…') : rest;
}

/** Whether a key is in the message, the properties or the causes of an error. */
export function showsKey(error: unknown, key: string | undefined): boolean {
  const values = new Set([error]);
  let objects = 0;
  for (const value of values) {
    if (typeof value === 'string' && redacted(value, key) !== value) return true;
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) continue;
    if (++objects > OBJECTS_MAX) return true;
    if (value instanceof Error) values.add(value.message);
    if (value instanceof Headers) values.add([...value]);
    const properties = Object.values(Object.getOwnPropertyDescriptors(value));
    for (const property of properties) values.add(property.value);
  }
  return false;
}
