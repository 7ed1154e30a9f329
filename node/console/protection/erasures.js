// The erasures of a tenant: their list with the certificates, and the two steps that begin one.
import { call, may, session, signOut } from '../api.js';
import { List, act, quiet, state, write } from '../lists.js';
import { Field, ask, attempt, download, html, some, when } from '../parts.js';
import { manage, word } from '../people/common.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const COLUMNS = [
  ['Erasure', (one) => html`<span class="id">${one.id}</span>`, 'wrap'],
  [
    'Status',
    (one) =>
      html`${state(one.status)}${one.waiting_for.length > 0 && html`<br />${quiet(`waits for ${one.waiting_for.join(', ').replace('legal_hold', 'a legal hold')}`)}`}`,
    'words',
  ],
  ['User', (one) => one.user, 'wrap'],
  ['Documents', (one) => one.documents.length, 'num'],
  ['Began', (one) => when(one.created_at), 'words'],
  [
    '',
    (one) =>
      one.status === 'completed' &&
      html`<button type="button" class="link" aria-label=${`Certificate of ${one.id}`}
    onClick=${() => attempt(() => saveCertificate(one.id))}>Certificate</button>`,
    'num',
  ],
];

export const Erasures = () => html`<section class="part"><div class="row between"><h2>Erasures</h2>
  <div class="row">${act('Erase documents', askDocuments)}${may('documents:write') && manage('Erase a user', askUser)}</div></div>
  <${List} route="erasures" columns=${COLUMNS} blank=${quiet('There is no erasure.')} /></section>`;

/** A list has no certificates. @param {string} id */
async function saveCertificate(id) {
  const { certificate } = await call('erasure', { path: { id } });
  download(`${id}.json`, `${JSON.stringify(certificate, null, 2)}\n`, 'application/json');
}

const askDocuments = () =>
  ask(
    'Erase documents',
    html`<label><span>Ids of documents, also of deleted ones</span>
  <textarea class="field id wrap" name="ids" rows="4" spellcheck=${false} required autofocus></textarea></label>
  <p class="quiet">Separate up to 500 ids with spaces, commas or lines. The id of a document is in the address of its page.</p>`,
    {
      act: 'Continue',
      done: (/** @type {FormData} */ form) => {
        const documents = [...new Set(String(form.get('ids')).match(/[^\s,]+/gu))];
        if (documents.length === 0) throw new Error('Enter the id of a document.');
        confirmErasure(
          some(documents.length, 'document'),
          html`<p>All versions and files are erased, with the turns of conversations that quote them.</p>`,
          { documents },
        );
      },
    },
  );

const askUser = () =>
  ask(
    'Erase a user',
    html`<${Field} label="Mail address or name of the user" name="user" maxlength="254" autocapitalize="none"
  spellcheck=${false} autocomplete="off" required autofocus /><p class="quiet">A user who was deleted before is found too.</p>`,
    {
      act: 'Continue',
      done: async (/** @type {FormData} */ form) => {
        const typed = String(form.get('user')).trim();
        const user = may('keys:read') ? await findUser(typed) : { name: typed };
        confirmErasure(
          user?.email ?? typed,
          html`<p>The user is erased with the sessions, conversations and uploads, and with every document that the user owns, also if others own it too.</p>
      ${!user && html`<p class="warm">No user has this address or name. Only the remains of a deleted user who had it are erased.</p>`}
      ${isMe(user?.name) && html`<p class="warm">This is your own user.</p>`}`,
          { user: user?.name ?? typed },
        );
      },
    },
  );

const isMe = (/** @type {string | undefined} */ name) => name !== undefined && name === session.value?.user?.name;

/** The user with this name, or else with this address. @param {string} typed @returns {Promise<Row | undefined>} */
async function findUser(typed) {
  let found;
  let cursor;
  do {
    /** @type {{ data: Row[], next_cursor?: string }} */
    const page = await call('users', { query: { limit: 1_000, cursor } });
    const named = page.data.find(({ name }) => name === typed);
    if (named) return named;
    found ??= page.data.find(({ email }) => email?.toLowerCase() === typed.toLowerCase());
    cursor = page.next_cursor;
  } while (cursor);
  return found;
}

/** Asks after the first dialog has closed. @type {(subject: string, effect: unknown, body: { documents?: string[], user?: string }) => void} */
function confirmErasure(subject, effect, body) {
  setTimeout(() =>
    ask(
      `Erase ${subject}?`,
      html`${effect}<p>Jobs keep the texts that were sent to them, and backups keep the data until they are pruned. <b>This cannot be undone.</b></p>`,
      {
        act: 'Erase',
        grave: true,
        command: `skep erasure create ${body.documents?.map(word).join(' ') ?? `--user ${word(body.user)}`}`,
        done: async () => {
          await write('createErasure', { body }, 'The erasure is running');
          if (isMe(body.user)) signOut('You erased your own user.');
        },
      },
    ),
  );
}
