// The rights on one document, and the calls that share a document or a collection.
import { call, may, session } from '../api.js';
import { titleOf } from '../parts.js';
import { ROLES, askAccess } from './sharing.js';

/** @import { Row } from '../lists.js' */

const RANKS = Object.keys(ROLES);
/** One page of the API. A further user can still be named by the address. */
const LISTED_MAX = 1_000;

/** Whether the caller has at least this role on a document. A user's grant decides before the scopes. @param {Row} stored @param {string} role */
export function mayOn(stored, role) {
  if (!session.value?.user) return may('documents:write');
  return RANKS.indexOf(stored.my_role) >= RANKS.indexOf(role);
}

/** An editor by a grant may not delete, and one by the role in the tenant may. @param {Row} stored */
export const mayDelete = (stored) =>
  mayOn(stored, 'owner') || (mayOn(stored, 'editor') && !stored.restricted && may('documents:write'));

/** @param {Row} stored @param {() => unknown} reload */
export async function share(stored, reload) {
  const path = { id: stored.id };
  const [access, hasMail] = await Promise.all([call('access', { path }), sendsMail()]);
  const find = async (/** @type {string} */ q) => (await call('people', { path, query: { q } })).data;
  const save = async (/** @type {object} */ change) => {
    const saved = await call('putAccess', { path, ...change });
    // Only the node knows whether a group or the collection still opens the document to the caller.
    const isHidden = await call('storedDocument', { path }).then(
      () => false,
      ({ status }) => [403, 404].includes(status),
    );
    if (isHidden) location.hash = '#/documents';
    else reload();
    return saved;
  };
  const link = new URL(`#/documents/${stored.id}`, location.href).href;
  askAccess({
    title: titleOf(stored),
    noun: 'document',
    collection: stored.collection,
    access,
    hasMail,
    link,
    find,
    save,
  });
}

/** @param {string} name */
export async function shareCollection(name) {
  const path = { name };
  const [access, hasMail, users, groups] = await Promise.all([
    call('collectionAccess', { path }),
    sendsMail(),
    listed('user'),
    listed('group'),
  ]);
  const find = async (/** @type {string} */ words) =>
    [...groups, ...users].filter((one) =>
      [one.email ?? one.name, one.display_name].some((text) => text?.toLowerCase().includes(words.toLowerCase())),
    );
  askAccess({
    title: name,
    noun: 'collection',
    access,
    hasMail,
    find,
    save: (change) => call('putCollectionAccess', { path, ...change }),
  });
}

const sendsMail = async () => Boolean((await call('signInOptions', { key: null })).mail);

/** @param {'user' | 'group'} kind @returns {Promise<Row[]>} */
async function listed(kind) {
  if (!may('keys:read')) return [];
  const { data } = await call(`${kind}s`, { query: { limit: LISTED_MAX } });
  return data.map((/** @type {Row} */ one) => ({ ...one, kind }));
}
