// The list of sessions, and the way to end one.
import { may, session } from '../api.js';
import { List, quiet, write } from '../lists.js';
import { ask, html, when } from '../parts.js';
import { program } from './agents.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Record<string, string>} */
export const METHODS = {
  password: 'password',
  sso: 'single sign-on',
  invited: 'invited',
  none: 'only tokens of a key',
};

/** The sessions of one user, or all that the caller may see. @param {{ user?: string }} props */
export function Sessions({ user }) {
  const mayEnd = (/** @type {Row} */ one) => may('keys:write') || one.user === session.value?.user?.name;
  /** @type {Column[]} */
  const columns = [
    [
      'Program',
      (one) =>
        html`<span title=${one.user_agent}>${program(one.user_agent) || quiet('unknown')}</span>${one.current && html` <span class="tag">this session</span>`}`,
      'words',
    ],
    ['From', (one) => one.address],
    ['Signed in', (one) => `${when(one.created_at)}, by ${METHODS[one.method]}`, 'words'],
    ['Refreshed', (one) => when(one.updated_at), 'words'],
    [
      '',
      (one) => mayEnd(one) && html`<button type="button" class="link bad" onClick=${() => end(one)}>End</button>`,
      'num',
    ],
  ];
  if (!user) columns.unshift(['User', (one) => html`<b>${one.user_display_name ?? one.user}</b>`, 'wrap']);
  return html`<${List} route="sessions" query=${{ user }} columns=${columns} blank=${quiet('There is no session.')} />`;
}

/** @param {Row} one */
const end = ({ id, current }) =>
  ask(
    'End this session?',
    html`<p>Its browser or program is signed out at once.</p>
  ${current && html`<p class="warm">This is the session that you use now.</p>`}`,
    {
      act: 'End the session',
      grave: true,
      command: `skep session delete ${id}`,
      done: () =>
        current ? session.value.tokens.end() : write('deleteSession', { path: { id } }, 'The session is ended'),
    },
  );
