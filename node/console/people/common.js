// Parts that the pages of users, roles, the identity provider and sessions share.
import { call, may, session } from '../api.js';
import { attempt, html } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** A button for callers that may manage users. `name` is for a button whose row says what it acts on. @type {(text: string, work: () => unknown, kind?: string, name?: string) => unknown} */
export const manage = (text, work, kind = 'button', name = undefined) =>
  may('keys:write') && html`<button type="button" class=${kind} aria-label=${name} onClick=${() => attempt(work)}>${text}</button>`;

/** The names of the roles that the caller may give: those within its own scopes, the smallest first. @returns {Promise<string[]>} */
export async function givableRoles() {
  /** @type {Row[]} */
  const roles = (await call('roles')).data;
  const givable = roles.filter(({ scopes }) => session.value.operator || scopes.every(may));
  return givable.sort((a, b) => b.fixed - a.fixed || a.scopes.length - b.scopes.length).map(({ name }) => name);
}

/** A text as one word of a shell. @param {unknown} text */
export const word = (text) => (/^\w[\w@.:,-]*$/u.test(String(text)) ? text : `'${String(text).replaceAll("'", `'\\''`)}'`);
