// The names that people read, in place of those by which the API refers to users.
import { call, may } from '../api.js';
import { html, useData } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** One page of the API. Further users are shown by their ids. */
const USERS_MAX = 1_000;

export const nameOf = (/** @type {Row} */ user) => user.display_name ?? user.email ?? user.name;
/** Two users may have the same display name. @param {Row} user */
export const fullNameOf = (user) =>
  user.display_name && user.email ? `${user.display_name} (${user.email})` : nameOf(user);

/** A user in a list, with a link to its page. @param {Row} user */
export const userLink = (
  user,
) => html`<a class="name" href=${`#/users/user/${encodeURIComponent(user.name)}`}><bdi>${nameOf(user)}</bdi></a>
  ${user.display_name && html` <bdi class="small quiet">${user.email}</bdi>`}${user.suspended && html` <span class="tag">suspended</span>`}`;

/** Names an actor such as `user:ID`, if the caller may list users. @type {(isNeeded: boolean, tenant?: string) => (actor: string) => string} */
export function useActorNames(isNeeded, tenant) {
  /** @type {Row} */
  const { value } = useData(
    async (/** @type {AbortSignal} */ abort) =>
      isNeeded && may('keys:read') ? (await call('users', { abort, tenant, query: { limit: USERS_MAX } })).data : [],
    [isNeeded, tenant],
  );
  const names = new Map(value?.map((/** @type {Row} */ user) => [`user:${user.name}`, fullNameOf(user)]));
  return (actor) => names.get(actor) ?? actor;
}
