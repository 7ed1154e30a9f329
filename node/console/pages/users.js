// The people of a tenant. `#/users` lists its users; `…/VIEW` are the other views, `…/user/ID` is one user and
// `…/groups/NAME` one group.
import { call, may, session, signOut } from '../api.js';
import { List, write } from '../lists.js';
import { Blank, Choice, Field, Head, NewPassword, Select, ask, attempt, html, when } from '../parts.js';
import { Address, givableRoles, manage, textOf, word } from '../people/common.js';
import { Group, Groups, editGroup } from '../people/groups.js';
import { nameOf, userLink } from '../people/names.js';
import { Provider } from '../people/provider.js';
import { Roles, editRole } from '../people/roles.js';
import { Rules } from '../people/rules.js';
import { METHODS, Sessions } from '../people/sessions.js';
import { User, isMe, showInvitation } from '../people/user.js';
import { followRole } from '../session.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const COLUMNS = [
  ['User', (user) => html`${userLink(user)}${isMe(user) && html` <span class="tag">you</span>`}`, 'wrap'],
  ['Role', (user) => user.role, 'wrap'],
  ['Signs in by', (user) => METHODS[user.sign_in], 'words'],
  ['Created', (user) => when(user.created_at), 'words'],
  [
    '',
    (user) => [
      manage('Change role', () => changeRole(user), 'link', `Change role of ${nameOf(user)}`),
      manage('Delete', () => remove(user), 'link bad', `Delete ${nameOf(user)}`),
    ],
    'num',
  ],
];

const Users = () => html`<${List} route="users" query=${{ order: 'asc', limit: 100 }} columns=${COLUMNS}
  blank=${html`<${Blank} title="No users yet"><p>A user signs in with a mail address and a password, or through the identity provider.</p><//>`} />`;

/** @type {Record<string, { title: string, View: (props: object) => unknown, action?: [string, () => unknown] }>} */
const VIEWS = {
  '': { title: 'Users', View: Users, action: ['New user', create] },
  groups: { title: 'Groups', View: Groups, action: ['New group', () => editGroup()] },
  roles: { title: 'Roles', View: Roles, action: ['New role', () => editRole()] },
  provider: { title: 'Single sign-on', View: Provider },
  rules: { title: 'Rules', View: Rules },
  sessions: { title: 'Sessions', View: Sessions },
};

/** @param {{ rest: string[] }} props */
export default function People({ rest: [asked, name] }) {
  if (name) return html`<${asked === 'groups' ? Group : User} name=${name} />`;
  const views = Object.keys(VIEWS).filter((view) => view !== 'sessions' || !session.value.user || may('keys:write'));
  const view = views.includes(asked) ? asked : '';
  const { View, action } = VIEWS[view];
  return html`<${Head} title="Users" text="A new role, a deleted user and an ended session hold on every node as soon as the change is answered.">
      ${action && manage(...action, 'button main')}<//>
    <div class="row filters views"><${Choice} label="View" options=${views.map((key) => [key, VIEWS[key].title])} value=${view}
      pick=${(/** @type {string} */ key) => (location.hash = `#/users/${key}`)} /></div>
    <${View} />`;
}

async function create() {
  const [roles, { mail }] = await Promise.all([givableRoles(), call('signInOptions', { key: null })]);
  const ways = [
    ...(mail ? [['mail', 'Mail an invitation']] : []),
    ['link', 'Show me a link to pass on'],
    ['sso', 'Wait for single sign-on'],
  ];
  ask(
    'New user',
    html`<${Address} autofocus /><${Field} label="Display name (optional)" name="display_name" maxlength="200" autocomplete="off" />
    <${Select} label="Role" name="role" options=${roles} />
    <${NewPassword} label="Password" required=${false} />
    <${Select} label="If the password is empty" name="way" options=${ways} />`,
    {
      act: 'Create',
      done: async (/** @type {FormData} */ form) => {
        const password = form.get('password') || undefined;
        const way = password ? undefined : form.get('way');
        const body = {
          email: form.get('email'),
          display_name: textOf(form, 'display_name'),
          role: form.get('role'),
          password,
          send_invitation: way && way === 'mail',
        };
        const user = await write('createUser', { body }, `${body.email} is ${way === 'mail' ? 'invited' : 'created'}`);
        if (way === 'link') attempt(() => showInvitation(user));
      },
    },
  );
}

/** @param {Row} user */
async function changeRole(user) {
  const roles = [...new Set([...(await givableRoles()), user.role])];
  ask(
    `Role of ${nameOf(user)}`,
    html`<${Select} label="Role" name="role" value=${user.role} options=${roles} />
    ${isMe(user) && html`<p class="warm">This is your own role.</p>`}
    ${user.sign_in === 'sso' && html`<p class="quiet">The next single sign-on sets the role by the user's groups again.</p>`}`,
    {
      act: 'Change the role',
      command: (/** @type {FormData} */ form) => `skep user put ${word(user.name)} ${word(form.get('role'))}`,
      done: async (/** @type {FormData} */ form) => {
        // Without the version, the call would create a user that was deleted meanwhile.
        const headers = { 'If-Match': `"${user.version}"` };
        await write(
          'putUser',
          { path: { name: user.name }, headers, body: { role: form.get('role') } },
          `${nameOf(user)} is now ${form.get('role')}`,
        );
        if (isMe(user)) await followRole();
      },
    },
  );
}

/** @param {Row} user */
const remove = (user) =>
  ask(
    `Delete ${nameOf(user)}?`,
    html`<p>The sessions and grants of the user end. The documents stay. This cannot be undone.</p>
  ${isMe(user) && html`<p class="warm">This is your own user.</p>`}`,
    {
      act: 'Delete the user',
      grave: true,
      command: `skep user delete ${word(user.name)}`,
      done: async () => {
        await write('deleteUser', { path: { name: user.name } }, `${nameOf(user)} is deleted`);
        if (isMe(user)) signOut('You deleted your own user.');
      },
    },
  );
