/** Writes the arguments of a call as the API reads them. */

import { SkepError } from './errors.js';

/** The query of a URL with its `?`, or nothing. `null` and `undefined` are left out. */
export function parametersOf(query: object): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === null) continue;
    parameters.set(name, value instanceof Date ? timeOf(name, value) : String(value));
  }
  const text = parameters.toString();
  return text && `?${text}`;
}

/** A body as JSON. */
export function jsonOf(body: unknown): string {
  return JSON.stringify(body, function (this: Record<string, unknown>, name, value: unknown) {
    const original = this[name];
    return original instanceof Date ? timeOf(name, original) : value;
  });
}

/** `JSON.stringify` would write an invalid date as `null`, and a job would then run at once. */
function timeOf(name: string, date: Date): string {
  if (Number.isNaN(date.getTime())) throw new SkepError(`${name} is an invalid Date`);
  return date.toISOString();
}
