// The page of one user: names, help with signing in, the suspension, and leaving.
import { call, session, signOut } from '../api.js';
import { useRoute, write } from '../lists.js';
import { Facts, Field, Head, Loaded, ask, html, n, secret, when } from '../parts.js';
import { followRole } from '../session.js';
import { Address, manage, textOf } from './common.js';
import { groupLink } from './groups.js';
import { fullNameOf, nameOf } from './names.js';
import { METHODS } from './sessions.js';

/** @import { Row } from '../lists.js' */

export const isMe = (/** @type {Row} */ user) => user.name === session.value?.user?.name;
const ownWarning = (/** @type {Row} */ user) => isMe(user) && html`<p class="warm">This is your own user.</p>`;

/** @param {{ name: string }} props */
export function User({ name }) {
  const data = useRoute('user', { path: { name } });
  return html`<${Head} title=${data.value ? nameOf(data.value) : 'User'} text=${html`<span class="id wrap">user ${name}</span>`} />
    <${Loaded} data=${data}>${(/** @type {Row} */ user) =>
      html`<${Facts} rows=${[
        ['Status', user.suspended ? 'suspended' : 'active'],
        user.email && ['Mail address', `${user.email}, ${user.email_verified ? 'verified' : 'not verified'}`],
        user.pending_email && ['Link mailed to', user.pending_email],
        ['Role', user.role],
        ['Groups', user.groups.length > 0 ? html`<span class="row">${user.groups.map(groupLink)}</span>` : 'none'],
        ['Signs in by', `${METHODS[user.sign_in]}${user.second_factor ? ', with a second factor' : ''}`],
      ]} /><p class="row pages">${actionsOf(user)}</p>`}<//>`;
}

/** @param {Row} user */
function actionsOf(user) {
  /** @type {(body: object, told: string) => Promise<Row>} */
  const change = (body, told) => write('changeUser', { path: { name: user.name }, body }, `${nameOf(user)} ${told}`);
  /** Each of these ends the sessions of the user. @type {(act: string, effect: string, body: object, told: string) => unknown} */
  const confirmed = (act, effect, body, told) =>
    manage(act, () =>
      ask(`${act}: ${nameOf(user)}`, html`<p>${effect}</p>${ownWarning(user)}`, {
        act,
        grave: true,
        done: () => change(body, told).then(() => isMe(user) && signOut(`Your user ${told}.`)),
      }),
    );
  return [
    manage('Change', () => edit(user)),
    ['invited', 'password'].includes(user.sign_in) &&
      !user.suspended &&
      manage('Link for a password', () => showInvitation(user)),
    user.sign_in === 'password' && manage('Unlock', () => change({ unlock: true }, 'is unlocked')),
    user.second_factor &&
      confirmed(
        'Reset the second factor',
        'The app, the recovery codes and the sessions of the user stop working.',
        { reset_second_factor: true },
        'has no second factor',
      ),
    user.sign_in === 'sso' &&
      confirmed(
        'Unlink single sign-on',
        'The sessions end, and the user is free for a password or another provider.',
        { unlink_sso: true },
        'is unlinked',
      ),
    user.suspended
      ? manage('Resume', () => change({ suspended: false }, 'can sign in again'))
      : confirmed(
          'Suspend',
          'No session, token or API key of the user works until you resume the user.',
          { suspended: true },
          'is suspended',
        ),
    manage('Leave', () => askSuccessor(user), 'button grave'),
  ];
}

/** @param {Row} user */
export async function showInvitation(user) {
  const { url, expires_at: end } = await call('createInvitation', { path: { name: user.name }, body: {} });
  secret(
    `Link for ${nameOf(user)}`,
    `Whoever has this link chooses the user's password. It works once, until ${when(end)}.`,
    url,
  );
}

/** @param {Row} user */
const edit = (user) =>
  ask(
    `Change ${nameOf(user)}`,
    html`<${Field} label="Display name" name="display_name" maxlength="200" autofocus defaultValue=${user.display_name ?? ''} />
  ${user.sign_in !== 'sso' && html`<${Address} required=${Boolean(user.email)} defaultValue=${user.email ?? ''} /><p class="quiet">A new address ends the sessions of the user.</p>`}`,
    {
      act: 'Save',
      done: async (/** @type {FormData} */ form) => {
        const email = textOf(form, 'email');
        const body = {
          display_name: textOf(form, 'display_name') ?? null,
          email: email === user.email ? undefined : email,
        };
        await write('changeUser', { path: { name: user.name }, body }, 'The user is saved');
        // The change stands also if it has ended this session.
        if (isMe(user)) await followRole().catch(() => {});
      },
    },
  );

/** @param {Row} user */
const askSuccessor = (user) =>
  ask(`${nameOf(user)} leaves`, html`<${Address} label="Mail address or id of the successor" autofocus />`, {
    act: 'Preview',
    done: async (/** @type {FormData} */ form) => {
      const preview = await call('handOver', {
        path: { name: user.name },
        body: { to: textOf(form, 'email'), dry_run: true },
      });
      setTimeout(() => confirmHandover(preview));
    },
  });

/** @param {Row} preview */
const confirmHandover = ({
  user,
  to,
  handed_over: kinds,
  closed_collections: closed,
  revoked_keys: keys,
  keys_without_maker: others,
}) =>
  ask(
    `Hand over to ${nameOf(to)}?`,
    html`
  <p>This suspends <b><bdi>${fullNameOf(user)}</bdi></b>, and gives all that the user owns to <b><bdi>${fullNameOf(to)}</bdi></b>. Only the suspension can be undone.</p>
  <${Facts} rows=${[
    ...Object.entries(kinds).map(([kind, { count }]) => [kind[0].toUpperCase() + kind.slice(1), n(count)]),
    [
      'Keys to revoke',
      keys.length === 0
        ? 'none'
        : html`<ul>${keys.map(
            (/** @type {Row} */ key) =>
              html`<li><bdi>${key.name}</bdi>, ${key.last_used_at ? `last used ${when(key.last_used_at)}` : 'not used yet'}</li>`,
          )}</ul>`,
    ],
  ]} />
  ${closed.length > 0 && html`<p class="warm">The successor also needs a grant on these collections: <bdi>${closed.join(', ')}</bdi>.</p>`}
  ${others > 0 && html`<p class="quiet">Keys without a known maker keep working. The tenant has ${n(others)}.</p>`}${ownWarning(user)}`,
    {
      act: 'Suspend and hand over',
      grave: true,
      done: async () => {
        await write('handOver', { path: { name: user.name }, body: { to: to.name } }, `${nameOf(user)} has left`);
        if (isMe(user)) signOut('You have left the tenant.');
      },
    },
  );
