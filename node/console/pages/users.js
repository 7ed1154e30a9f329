// The people of a tenant. `#/users` lists its users; `…/roles`, `…/provider` and `…/sessions` are the other views.
import { call, may, session, signOut } from '../api.js';
import { List, useRoute, write } from '../lists.js';
import { Blank, Choice, Field, Head, NewPassword, Select, ask, html, when } from '../parts.js';
import { givableRoles, manage, word } from '../people/common.js';
import { Provider } from '../people/provider.js';
import { Roles, editRole } from '../people/roles.js';
import { METHODS, Sessions } from '../people/sessions.js';
import { followRole } from '../session.js';

/** @import { Column, Row } from '../lists.js' */

const nameOf = (/** @type {Row} */ user) => user.email ?? user.name;
const isMe = (/** @type {Row} */ user) => user.name === session.value?.user?.name;

/** @type {Column[]} */
const COLUMNS = [
  ['User', (user) => html`<b>${nameOf(user)}</b>${isMe(user) && html` <span class="tag">you</span>`}`, 'wrap'],
  ['Role', (user) => user.role, 'wrap'],
  ['Signs in by', (user) => METHODS[user.sign_in], 'words'],
  ['Created', (user) => when(user.created_at), 'words'],
  ['', (user) => [
    manage('Change role', () => changeRole(user), 'link', `Change role of ${nameOf(user)}`),
    manage('Delete', () => remove(user), 'link bad', `Delete ${nameOf(user)}`),
  ], 'num'],
];

const Users = () => html`<${List} route="users" query=${{ order: 'asc', limit: 100 }} columns=${COLUMNS}
  blank=${html`<${Blank} title="No users yet"><p>A user signs in with a mail address and a password, or through the identity provider.</p><//>`} />`;

/** A session names its user by the name, which people do not know. */
function AllSessions() {
  const users = useRoute('users', { query: { limit: 1_000 } });
  const names = new Map(users.value?.data.map((/** @type {Row} */ user) => [user.name, nameOf(user)]));
  return html`<${Sessions} nameOf=${(/** @type {string} */ name) => names.get(name) ?? name} />`;
}

/** @type {Record<string, { title: string, View: () => unknown, action?: [string, () => unknown] }>} */
const VIEWS = {
  '': { title: 'Users', View: Users, action: ['New user', create] },
  roles: { title: 'Roles', View: Roles, action: ['New role', () => editRole()] },
  provider: { title: 'Single sign-on', View: Provider },
  sessions: { title: 'Sessions', View: AllSessions },
};

/** @param {{ rest: string[] }} props */
export default function People({ rest: [asked] }) {
  const views = Object.keys(VIEWS).filter((view) => view !== 'sessions' || !session.value.user || may('keys:write'));
  const view = views.includes(asked) ? asked : '';
  const { View, action } = VIEWS[view];
  return html`<${Head} title="Users" text="A new role, a deleted user and an ended session hold on every node as soon as the change is answered.">
      ${action && manage(...action, 'button main')}<//>
    <div class="row filters"><${Choice} label="View" options=${views.map((key) => [key, VIEWS[key].title])} value=${view}
      pick=${(/** @type {string} */ key) => (location.hash = `#/users/${key}`)} /></div>
    <${View} />`;
}

async function create() {
  const [roles, { mail }] = await Promise.all([givableRoles(), call('signInOptions', { key: null })]);
  ask('New user', html`<${Field} label="Mail address" name="email" inputmode="email" autocapitalize="none" spellcheck=${false} required autofocus autocomplete="off" />
    <${Select} label="Role" name="role" options=${roles} />
    <${NewPassword} label="Password" required=${!mail} />
    <p class="quiet">${mail ? 'Leave the password empty to send an invitation, with which the user chooses one.' : 'This cluster sends no mail, so it cannot invite users.'}</p>`, {
    act: 'Create',
    done: (/** @type {FormData} */ form) => {
      const body = { email: form.get('email'), role: form.get('role'), password: form.get('password') || undefined };
      return write('createUser', { body }, `${body.email} is ${body.password ? 'created' : 'invited'}`);
    },
  });
}

/** @param {Row} user */
async function changeRole(user) {
  const roles = [...new Set([...(await givableRoles()), user.role])];
  ask(`Role of ${nameOf(user)}`, html`<${Select} label="Role" name="role" value=${user.role} options=${roles} />
    ${isMe(user) && html`<p class="warm">This is your own role.</p>`}
    ${user.sign_in === 'sso' && html`<p class="quiet">The next single sign-on sets the role by the user's groups again.</p>`}`, {
    act: 'Change the role',
    command: (/** @type {FormData} */ form) => `skep user put ${word(user.name)} ${word(form.get('role'))}`,
    done: async (/** @type {FormData} */ form) => {
      // Without the version, the call would create a user that was deleted meanwhile.
      const headers = { 'If-Match': `"${user.version}"` };
      await write('putUser', { path: { name: user.name }, headers, body: { role: form.get('role') } }, `${nameOf(user)} is now ${form.get('role')}`);
      if (isMe(user)) await followRole();
    },
  });
}

/** @param {Row} user */
const remove = (user) => ask(`Delete ${nameOf(user)}?`, html`<p>The sessions and grants of the user end. The documents stay. This cannot be undone.</p>
  ${isMe(user) && html`<p class="warm">This is your own user.</p>`}`, {
  act: 'Delete the user',
  grave: true,
  command: `skep user delete ${word(user.name)}`,
  done: async () => {
    await write('deleteUser', { path: { name: user.name } }, `${nameOf(user)} is deleted`);
    if (isMe(user)) signOut('You deleted your own user.');
  },
});
