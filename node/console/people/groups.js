// The groups of a tenant, and the members of one.
import { call } from '../api.js';
import { List, quiet, useRoute, write } from '../lists.js';
import { Blank, Field, Head, Loaded, ask, html, listOf, some, tell } from '../parts.js';
import { manage, textOf } from './common.js';
import { nameOf, userLink } from './names.js';

/** @import { Column, Row } from '../lists.js' */

const BY_NAME = { order: 'asc', limit: 100 };

export const groupLink = (/** @type {string} */ name) =>
  html`<a class="name" href=${`#/users/groups/${encodeURIComponent(name)}`}><bdi>${name}</bdi></a>`;
const sourceOf = (/** @type {Row} */ group) =>
  group.provider_group ? html`from the provider's group <bdi>${group.provider_group}</bdi>` : 'kept in skep';

/** @type {Column[]} */
const COLUMNS = [
  ['Group', (group) => groupLink(group.name), 'wrap'],
  ['Members', sourceOf, 'wrap'],
  [
    '',
    (group) => [
      manage('Change', () => editGroup(group), 'link', `Change ${group.name}`),
      manage('Delete', () => remove(group), 'link bad', `Delete ${group.name}`),
    ],
    'num',
  ],
];

export const Groups = () => html`<${List} route="groups" query=${BY_NAME} columns=${COLUMNS}
  blank=${html`<${Blank} title="No groups yet"><p>A role on a document or a collection can be given to all members of a group.</p><//>`} />`;

/** @param {{ name: string }} props */
export function Group({ name }) {
  const path = { name };
  const data = useRoute('group', { path });
  const group = data.value;
  const takeOut = (/** @type {Row} */ user) =>
    write('changeMembers', { path, body: { remove: [user.name] } }, `${nameOf(user)} is removed`);
  /** @type {Column[]} */
  const columns = [
    ['Member', userLink, 'wrap'],
    ['Role', (user) => user.role, 'wrap'],
    ['', (user) => manage('Remove', () => takeOut(user), 'link bad', `Remove ${nameOf(user)}`), 'num'],
  ];
  return html`<${Head} title=${name} text=${group && html`The members are ${sourceOf(group)}.`}>
      ${group && !group.provider_group && manage('Add members', () => addMembers(name), 'button main')}<//>
    <${Loaded} data=${data}>${() => html`<${List} route="members" path=${path} query=${BY_NAME} columns=${columns} blank=${quiet('The group has no member.')} />`}<//>`;
}

/** Changes a group, or without one creates it. @param {Row} [group] */
export const editGroup = (group) =>
  ask(
    group ? `Change ${group.name}` : 'New group',
    html`${!group && html`<${Field} label="Name" name="name" required maxlength="200" autofocus />`}
  <${Field} label="Group at the identity provider (optional)" name="provider_group" maxlength="256" defaultValue=${group?.provider_group ?? ''} />
  <p class="quiet">With such a group, the provider decides who is a member.</p>`,
    {
      act: group ? 'Change' : 'Create',
      done: async (/** @type {FormData} */ form) => {
        const name = group?.name ?? textOf(form, 'name');
        const isTaken =
          !group &&
          (await call('groups', { query: { limit: 1_000 } })).data.some(
            (/** @type {Row} */ other) => other.name === name,
          );
        if (isTaken) throw new Error('There is a group of this name.');
        const headers = group && { 'If-Match': `"${group.version}"` };
        await write(
          'putGroup',
          { path: { name }, headers, body: { provider_group: textOf(form, 'provider_group') ?? null } },
          `The group ${name} is saved`,
        );
      },
    },
  );

/** @param {string} name */
const addMembers = (name) =>
  ask(
    `Add members to ${name}`,
    html`<${Field} label="Mail addresses, separated by commas" name="users" required autofocus autocomplete="off" />`,
    {
      act: 'Add',
      done: async (/** @type {FormData} */ form) => {
        const { added } = await write('changeMembers', { path: { name }, body: { add: listOf(form.get('users')) } });
        tell(`${some(added, 'member')} added`);
      },
    },
  );

/** @param {Row} group */
const remove = ({ name }) =>
  ask(
    `Delete ${name}?`,
    html`<p>Its grants end at once, and a new group of this name does not get them. The users stay.</p>`,
    {
      act: 'Delete the group',
      grave: true,
      done: () => write('deleteGroup', { path: { name } }, `The group ${name} is deleted`),
    },
  );
