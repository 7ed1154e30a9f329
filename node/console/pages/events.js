// Events: the feed of a tenant, newest first, and the positions of its readers.
import { EVENTS } from './webhooks.js';
import { List, quiet } from '../lists.js';
import { Head, Select, html, n, when } from '../parts.js';
import { useState } from '../vendor.js';

/** @import { Column, Row } from '../lists.js' */
/** @type {Record<string, string>} */
const PAGES = { job: 'jobs', document: 'documents', pipeline: 'pipelines' };

/** @param {Row} event */
function subject({ type, data }) {
  const page = type !== 'document.deleted' && data?.id && PAGES[type.split('.')[0]];
  return page
    ? html`<a class="id" href=${`#/${page}/${data.id}`}>${data.id}</a>`
    : html`<code>${JSON.stringify(data).slice(0, 200)}</code>`;
}

/** @type {Column[]} */
const EVENT = [
  ['Number', (one) => n(one.seq)],
  ['Time', (one) => when(one.timestamp)],
  ['Type', (one) => one.type],
  ['About', subject, 'wrap'],
];
/** @type {Column[]} */
const READER = [
  ['Reader', (one) => one.name, 'wrap'],
  ['Last event', (one) => n(one.seq), 'num'],
  ['Stored', (one) => when(one.updated_at)],
];

export default function Events() {
  const [types, setTypes] = useState('');
  const options = [['', 'All'], ...EVENTS.filter((type) => type !== 'audit.recorded').map((type) => [type, type])];
  return html`<${Head} title="Events" text="Every event has a number, so a reader can continue where it stopped." />
    <div class="row filters"><${Select} label="Type" options=${options} onChange=${(/** @type {Row} */ event) => setTypes(event.target.value)} /></div>
    <${List} key=${types} route="feed" query=${{ types }} ms=${1_000} columns=${EVENT} blank=${quiet('No events are kept.')} />
    <section class="part"><h2>Readers</h2>
      <${List} route="consumers" query=${{ order: 'asc' }} columns=${READER} blank=${quiet('No reader has stored its position.')} /></section>`;
}
