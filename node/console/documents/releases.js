// The stored passages that a scan has marked, their release, and the collections of which nothing is withheld.
import { may, session } from '../api.js';
import { Pager, Table, quiet, useRoute, write } from '../lists.js';
import { Loaded, ask, attempt, html } from '../parts.js';
import { manage, word } from '../people/common.js';
import { useState } from '../vendor.js';
import { COLLECTIONS_MAX, CollectionField } from './collections.js';
import { Passage, placeOf } from './hits.js';

/** @import { Column, Row } from '../lists.js' */
const PAGE = 10;

const isAdminOrKey = () => !session.value?.user || may('keys:write');

export const StoredPassages = () => html`<${Marked} />${isAdminOrKey() && html`<${Trusted} />`}`;

function Marked() {
  const [cursors, setCursors] = useState([]);
  // No polling: a new passage must not take the place of the one that is being read, and the audit may record each read.
  const page = useRoute('markedPassages', { query: { order: 'desc', limit: PAGE, cursor: cursors.at(-1) } }, 0);
  const mayRelease = isAdminOrKey() && may('documents:write');
  /** The second click of a double click would undo the first. @param {Row} hit */
  const passage = (hit) =>
    html`<${Passage} key=${placeOf(hit)} hit=${hit}>${
      mayRelease &&
      html`<button type="button" class="button push"
    onClick=${(/** @type {MouseEvent} */ event) => event.detail < 2 && attempt(() => toggleRelease(hit))}>${hit.quarantined ? 'Release' : 'Undo the release'}</button>`
    }<//>`;
  return html`<section class="part"><div class="row between"><h2>Stored passages</h2>
      <button type="button" class="button" onClick=${page.reload}>Refresh</button></div>
    <${Loaded} data=${page}>${(
      /** @type {Row} */ { data, notice, next_cursor: next },
    ) => html`${notice && html`<p class="remarks" role="status">${notice.detail}</p>`}
      ${data.length > 0 ? html`<div class="found whole">${data.map(passage)}</div>` : !notice && quiet('No stored passage is marked.')}
      <${Pager} back=${cursors.length > 0 && (() => setCursors(cursors.slice(0, -1)))} next=${next && (() => setCursors([...cursors, next]))} />`}<//></section>`;
}

/** @param {Row} hit */
const toggleRelease = ({ document_id: id, version, start, end, quarantined }) =>
  write(
    'releasePassage',
    { path: { id }, body: { version, start, end, released: quarantined } },
    `The passage is ${quarantined ? 'released' : 'withheld again'}`,
  );

/** @type {Column[]} */
const COLUMNS = [
  ['Collection', ({ name }) => html`<b>${name}</b>`, 'wrap'],
  ['', ({ name }) => manage('Stop trusting', () => setTrust(name, false), 'link', `Stop trusting ${name}`), 'num'],
];

function Trusted() {
  const rules = useRoute('collections', { query: { order: 'asc', limit: COLLECTIONS_MAX } });
  const rows = rules.value?.data.filter((/** @type {Row} */ one) => one.trusted);
  return html`<section class="part"><div class="row between"><h2>Trusted collections</h2>${manage('Trust a collection', trust)}</div>
    <${Loaded} data=${rules}>${() => (rows.length > 0 ? html`<${Table} columns=${COLUMNS} rows=${rows} />` : quiet('No collection is trusted.'))}<//></section>`;
}

/** @param {FormData} form */
const nameOf = (form) => String(form.get('collection')).trim();

const trust = () =>
  ask(
    'Trust a collection?',
    html`<${CollectionField} label="Collection" required autofocus />
  <p class="warm">Answers then quote all its documents, and send them to a language model, even if a scan finds an attack. This includes each document that anybody adds later.</p>`,
    {
      act: 'Trust the collection',
      grave: true,
      command: (/** @type {FormData} */ form) => `skep collection trust ${word(nameOf(form) || 'NAME')} true`,
      done: (/** @type {FormData} */ form) => setTrust(nameOf(form), true),
    },
  );

/** @param {string} name @param {boolean} trusted */
const setTrust = (name, trusted) =>
  write(
    'putCollection',
    { path: { name }, body: { trusted } },
    `The collection is ${trusted ? 'trusted' : 'no longer trusted'}`,
  );
