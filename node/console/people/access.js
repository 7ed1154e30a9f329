// The rights on one document, and the dialog that shares it.
import { call, may, session } from '../api.js';
import { ask, html, tell } from '../parts.js';
import { Pairs, pairsOf } from './pairs.js';

/** @import { Row } from '../lists.js' */

/** The lowest first. */
const ROLES = ['viewer', 'editor', 'owner'];

/** Whether the caller has at least this role on a document. A user's grant decides before the scopes. @param {Row} stored @param {string} role */
export function mayOn(stored, role) {
  if (!session.value?.user) return may('documents:write');
  return ROLES.indexOf(stored.my_role) >= ROLES.indexOf(role);
}

/** An editor by a grant may not delete, and one by the role in the tenant may. @param {Row} stored */
export const mayDelete = (stored) => mayOn(stored, 'owner') || (mayOn(stored, 'editor') && !stored.restricted && may('documents:write'));

/** @param {Row} stored @param {() => unknown} reload */
export async function share({ id, title }, reload) {
  const path = { id };
  const access = await call('access', { path });
  /** @type {Row[]} */
  const grants = access.grants;
  ask(`Share ${title || id}`, html`<label class="row"><input type="checkbox" name="restricted" defaultChecked=${access.restricted} />Restricted</label>
    <p class="quiet">Only the users below, admins and API keys find a restricted document. A role here decides before the user's role in the tenant.</p>
    <${Pairs} label="Users with a role on this document" noun="Mail address" add="Add a user" roles=${ROLES}
      pairs=${grants.map(({ user, email, role }) => ({ name: email ?? user, role }))} />`, {
    act: 'Save',
    done: async (/** @type {FormData} */ form) => {
      const body = { restricted: form.has('restricted'), grants: pairsOf(form).map(({ name, role }) => ({ user: name, role })) };
      const saved = await call('putAccess', { path, body, headers: { 'If-Match': `"${access.version}"` } });
      tell('The access is saved');
      const { user } = session.value;
      const isKept = !user || !body.restricted || may('keys:write') || saved.grants.some((/** @type {Row} */ grant) => grant.user === user.name);
      if (isKept) reload();
      else location.hash = '#/documents';
    },
  });
}
