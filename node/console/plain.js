// Problems of the API in the words of people who work on documents.

/** @import { Row } from './lists.js' */

const BUSY = 'skep is busy or out of reach. Try again in a moment.';
const LIMIT = 'Your organisation has reached a limit of its plan. Ask an admin.';
const REFUSED = 'This was refused. Check what you entered, or ask an admin.';
/** @type {Record<string, string>} */
const BY_CODE = {
  scope_missing: 'You may not do this. Ask the owner of the document or an admin.',
  not_found: 'This does not exist any more, or it is not shared with you.',
  precondition_failed: 'Somebody has changed this meanwhile. Open it again, and repeat your change.',
  too_large: 'This is too large. Try a smaller file or a shorter text.',
  plan_limit: LIMIT,
  quota_exceeded: LIMIT,
  content_lost: 'This content is lost. Ask an admin.',
  disk_full: 'There is no room for more documents. Ask an admin.',
};
/** @type {Record<string, string>} */
const FIELDS = { file_id: 'file', file_names: 'name of the file', q: 'search', query: 'search', email: 'mail address' };
const ID = / ?\b(?:user:)?[a-z]{3,4}_[0-9A-Za-z]{16,}/gu;
/** Routes, commands, settings and parts of the cluster. */
const TECHNICAL = /\/v1\/|`|\b(?:skep [a-z]+|node|shard|protocol version|cursor)\b|\b[a-z]+:(?:read|write)\b/u;

/** One or two sentences without a route, an id, a node or a command. @param {Row} problem @returns {string} */
export function inPlainWords({ status, code, outcome, errors, detail }) {
  if (Object.hasOwn(BY_CODE, code)) return BY_CODE[code];
  if (status >= 500 && outcome === 'unknown')
    return 'It is not certain that this was saved. Reload the page, and look before you repeat it.';
  if (!status || status === 429 || status >= 500) return BUSY;
  const reasons = errors?.length ? errors.map(ofField) : [detail ?? ''];
  return reasons.map(sentenceOf).filter(Boolean).join(' ') || REFUSED;
}

/** @param {{ pointer?: string, detail: string }} error */
function ofField({ pointer = '', detail }) {
  const field = /([a-z_]+)[/\d]*$/u.exec(pointer)?.[1] ?? 'entry';
  const lacksSubject = /^(?:is|are|has|must|may|needs|does|cannot|contains)\b/u.test(detail);
  return lacksSubject ? `the ${FIELDS[field] ?? field.replaceAll('_', ' ')} ${detail}` : detail;
}

/** @param {string} reason */
function sentenceOf(reason) {
  const clauses = reason
    .replace(ID, '')
    .split('; ')
    .filter((clause) => !TECHNICAL.test(clause));
  const text = clauses
    .join('; ')
    .replace(/\b(?:the|this) tenant\b/gu, 'your organisation')
    .trim();
  return text && `${text[0].toUpperCase()}${text.slice(1).replace(/\.$/u, '')}.`;
}
