// The roles of a tenant: three fixed ones, and its own sets of scopes.
import { call, session } from '../api.js';
import { Table, quiet, useRoute, write } from '../lists.js';
import { SCOPES, withNarrower } from '../pages/keys.js';
import { Field, Loaded, Ticks, ask, html } from '../parts.js';
import { followRole } from '../session.js';
import { manage, word } from './common.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const COLUMNS = [
  ['Role', (role) => html`<b>${role.name}</b>`, 'wrap'],
  ['Scopes', (role) => role.scopes.join(', ') || quiet('none'), 'words most'],
  [
    '',
    (role) =>
      role.fixed
        ? quiet('fixed')
        : [
            manage('Change', () => editRole(role), 'link', `Change ${role.name}`),
            manage('Delete', () => remove(role), 'link bad', `Delete ${role.name}`),
          ],
    'num',
  ],
];

export const Roles = () =>
  html`<${Loaded} data=${useRoute('roles', {})}>${(/** @type {Row} */ { data }) => html`<${Table} columns=${COLUMNS} rows=${data} />`}<//>`;

/** Changes a role, or without one creates it. @param {Row} [role] */
export function editRole(role) {
  const nameOf = (/** @type {FormData} */ form) => role?.name ?? String(form.get('name')).trim();
  const options = withNarrower([...(session.value.scopes ?? SCOPES), ...(role?.scopes ?? [])]);
  ask(
    role ? `Change ${role.name}` : 'New role',
    html`${!role && html`<${Field} label="Name" name="name" required maxlength="200" autofocus />`}
    <${Ticks} label="Scopes" name="scopes" options=${options} chosen=${role?.scopes ?? ['jobs:read']} />
    <p class="quiet">A role with keys:write is that of an admin: it manages users, and sees all documents and sessions.</p>`,
    {
      act: role ? 'Change' : 'Create',
      command: (/** @type {FormData} */ form) =>
        `skep role put ${word(nameOf(form) || 'NAME')}${form.has('scopes') ? ` --scope ${form.getAll('scopes').join(',')}` : ''}`,
      done: async (/** @type {FormData} */ form) => {
        const name = nameOf(form);
        const isTaken = !role && (await call('roles')).data.some((/** @type {Row} */ other) => other.name === name);
        if (isTaken) throw new Error('There is a role of this name.');
        await write(
          'putRole',
          { path: { name }, body: { scopes: form.getAll('scopes') } },
          `The role ${name} is saved`,
        );
        await followRole();
      },
    },
  );
}

/** @param {Row} role */
const remove = ({ name }) =>
  ask(`Delete ${name}?`, html`<p>A role can be deleted once no user has it.</p>`, {
    act: 'Delete the role',
    grave: true,
    command: `skep role delete ${word(name)}`,
    done: () => write('deleteRole', { path: { name } }, `The role ${name} is deleted`),
  });
