// Parts that the pages of users, roles, the identity provider and sessions share.
import { call, may, session } from '../api.js';
import { Field, attempt, html } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** A button for callers that may manage users. `name` is for a button whose row says what it acts on. @type {(text: string, work: () => unknown, kind?: string, name?: string) => unknown} */
export const manage = (text, work, kind = 'button', name = undefined) =>
  may('keys:write') &&
  html`<button type="button" class=${kind} aria-label=${name} onClick=${() => attempt(work)}>${text}</button>`;

/** The names of the roles that the caller may give: those within its own scopes, the smallest first. @returns {Promise<string[]>} */
export async function givableRoles() {
  /** @type {Row[]} */
  const roles = (await call('roles')).data;
  const givable = roles.filter(({ scopes }) => session.value.operator || scopes.every(may));
  return givable.sort((a, b) => b.fixed - a.fixed || a.scopes.length - b.scopes.length).map(({ name }) => name);
}

/** A text as one word of a shell. @param {unknown} text */
export const word = (text) =>
  /^\w[\w@.:,-]*$/u.test(String(text)) ? text : `'${String(text).replaceAll("'", `'\\''`)}'`;

/** A trimmed field; undefined if it is empty or absent. @param {FormData} form @param {string} name */
export const textOf = (form, name) => String(form.get(name) ?? '').trim() || undefined;

// With `type="email"`, a browser would refuse some addresses and rewrite others.
export const Address = (/** @type {object} */ props) =>
  html`<${Field} label="Mail address" name="email" inputmode="email" autocapitalize="none" spellcheck=${false} autocomplete="off" required ...${props} />`;

/** @param {{ label: string, name: string, isOn?: boolean }} props */
export const Tick = ({ label, name, isOn }) =>
  html`<label class="row tick"><input type="checkbox" name=${name} defaultChecked=${isOn} />${label}</label>`;
