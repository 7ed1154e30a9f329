// Quarantine review: a person decides on stored passages, and on the documents of a job. `#/quarantine/JOB/DOCUMENT` is one document.
import { call, inUnits, may } from '../api.js';
import { StoredPassages } from '../documents/releases.js';
import { List, Pager, Unread, quiet, state, useFileNames, useRoute, write } from '../lists.js';
import { Bar, Blank, Choice, Command, Head, Loaded, attempt, html, means, n, soft, useData, when } from '../parts.js';
import { useActorNames } from '../people/names.js';
import { useState } from '../vendor.js';
import { hasEnded } from './job.js';
import { grouped, isPassage, pieces } from './playground.js';

/** @import { Column, Row } from '../lists.js' */
const PAGE = 8;
/** Of a longer text, the part from shortly before the first finding is shown. */
const SHOWN_MAX = 20_000;
const REVIEWS = [
  ['pending', 'Pending'],
  ['released', 'Released'],
  ['confirmed', 'Confirmed'],
];

/** @type {Column[]} */
const JOBS = [
  [
    'Job',
    (job) => html`<a class=${job.name ? '' : 'id'} href=${`#/quarantine/${job.id}`}>${job.name ?? job.id}</a>`,
    'wrap',
  ],
  ['Submitted', (job) => when(job.created_at)],
  ['Documents', (job) => n(job.counts.total), 'num'],
  ['Reviewed', (job) => (job.type === 'scan' ? html`<${Summary} job=${job} />` : quiet('no scan')), 'gauge'],
];

/** @param {{ rest: string[] }} props */
export default function Quarantine({ rest: [id, first] }) {
  if (id) return html`<${Review} id=${id} first=${first} />`;
  return html`<${Head} title="Quarantine" text="Release the stored passages and the documents of jobs that a scan has marked, if they are harmless." />
    ${may('documents:read') && html`<${StoredPassages} />`}
    <section class="part"><h2>Jobs</h2>
    <${List} route="jobs" query=${{ limit: 10 }} columns=${JOBS} blank=${html`<${Blank} title="No jobs yet">
      <p>A job quarantines the documents with a risk of 70 or more.</p><${Command} text="skep job submit *.md --wait" /><//>`} /></section>`;
}

/** @type {(pending: number, all: number) => unknown} */
const progress = (pending, all) =>
  all === 0
    ? quiet('nothing is quarantined')
    : html`<div class="quota">
  <${Bar} label="Reviewed documents" parts=${[[1 - pending / all, 'used']]} /><span>${n(all - pending)} of ${n(all)}</span></div>`;

/** @param {{ job: Row }} props */
function Summary({ job: { id, status } }) {
  /** @type {Row} */
  const { value, problem } = useData(
    (/** @type {AbortSignal} */ abort) => call('reviewSummary', { abort, path: { id } }),
    [id, status],
  );
  const { pending, released, confirmed } = value?.thresholds[0] ?? {};
  return value
    ? progress(pending, pending + released + confirmed)
    : html`<span class="quiet" aria-busy=${problem ? null : 'true'}>${problem ? 'not known' : '…'}</span>`;
}

/** A job has at most 10,000 documents, which are ten pages. @type {(id: string, abort: AbortSignal) => Promise<Row[]>} */
async function quarantined(id, abort) {
  const all = [];
  /** @type {Row} */
  let page = {};
  do {
    page = await call('quarantine', { abort, path: { id }, query: { limit: 1000, cursor: page.next_cursor } });
    all.push(...page.data);
  } while (page.next_cursor);
  return all.sort((a, b) => b.risk - a.risk);
}

/** @param {{ id: string, first?: string }} props */
function Review({ id, first }) {
  const job = useRoute('job', { path: { id } }).value;
  const data = useData((/** @type {AbortSignal} */ abort) => quarantined(id, abort));
  const nameOf = useFileNames();
  const [decided, setDecided] = useState(new Map());
  const [place, setPlace] = useState({ chosen: first });
  // The list changes only on request, so that no other document takes the place of the one that is being read.
  const again = () => data.reload().then(() => setDecided(new Map()));
  return html`<${Head} title="Quarantine" text=${html`Of the job <a href=${`#/jobs/${id}`}>${job?.name ?? id}</a>. The latest decision counts, and results do not change.`}>
    ${job && !hasEnded(job) && quiet('The job has not ended.')}<button type="button" class="button" onClick=${again}>Refresh</button><//>
    <${Loaded} data=${data}>${(/** @type {Row[]} */ loaded) => {
      const all = loaded.map((one) => decided.get(one.doc_id) ?? one);
      const review = place.review ?? all.find((one) => one.doc_id === first)?.review ?? 'pending';
      /** @param {string} wanted */
      const those = (wanted) => all.filter((one) => one.review === wanted);
      const rows = those(review);
      const at = Math.max(
        0,
        rows.findIndex((one) => one.doc_id === place.chosen),
      );
      const from = at - (at % PAGE);
      /** @param {number} to */
      const go = (to) => rows[to] && (() => setPlace({ review, chosen: rows[to].doc_id }));
      /** @param {Row} one */
      const done = (one) => {
        setDecided((/** @type {Map<string, Row>} */ old) => new Map(old).set(one.doc_id, one));
        setPlace({ review, chosen: rows[at + 1]?.doc_id });
      };
      return html`<div class="row filters"><${Choice} label="Which documents" value=${review} pick=${(/** @type {string} */ key) => setPlace({ review: key })}
          options=${REVIEWS.map(([key, text]) => [key, `${text} ${n(those(key).length)}`])} />${progress(those('pending').length, all.length)}</div>
        ${
          rows.length === 0
            ? html`<${Blank} title=${`No document is ${review}`} />`
            : html`<div class="review part"><div>
          <ul aria-label="Documents">${rows.slice(from, from + PAGE).map(
            (one, i) => html`<li><button type="button" aria-current=${from + i === at} onClick=${go(from + i)}>
            <b class="bad">${one.risk}</b><span>${nameOf(one.doc_id) ?? one.doc_id}<br /><span class="quiet small">${means(one.reasons[0] ?? '')}</span></span></button></li>`,
          )}</ul>
          <${Pager} back=${go(from - PAGE)} next=${go(from + PAGE)} /></div>
          <${One} key=${rows[at].doc_id} id=${id} one=${rows[at]} name=${nameOf(rows[at].doc_id)} done=${done} /></div>`
        }`;
    }}<//>`;
}

/** @param {{ id: string, one: Row, name?: string, done: (one: Row) => void }} props */
function One({ id, one, name = one.doc_id, done }) {
  const path = { id, doc_id: one.doc_id };
  const [note, setNote] = useState('');
  const data = useData(async (/** @type {AbortSignal} */ abort) => marked(await call('jobDocument', { abort, path })));
  const actorName = useActorNames(Boolean(one.reviewed_by?.startsWith('user:')));
  /** The second click of a double click would decide on the next document. @type {(route: string, told: string) => (event: MouseEvent) => unknown} */
  const decide = (route, told) => (event) =>
    event.detail < 2 &&
    attempt(async () =>
      done(await write(route, { path, body: { note: note.trim() || undefined } }, `${name} is ${told}`)),
    );
  return html`<section><h2>${name}</h2>
    ${one.reviewed_at && html`<p>${state(one.review)} ${quiet(`by ${actorName(one.reviewed_by)}, ${when(one.reviewed_at)}`)} ${one.note && html`<q>${one.note}</q>`}</p>`}
    <${Loaded} data=${data}>${(/** @type {unknown} */ text) =>
      html`${
        may('jobs:write') &&
        html`<div class="row filters">
      <input class="field query" aria-label="Note" placeholder="Note (may be empty)" value=${note} onInput=${(/** @type {Row} */ event) => setNote(event.target.value)} />
      <button type="button" class="button main" onClick=${decide('release', 'released')}>Release as harmless</button>
      <button type="button" class="button grave" onClick=${decide('confirm', 'confirmed')}>Confirm as dangerous</button></div>`
      }${text}`}<//></section>`;
}

/** @param {HTMLElement | null} box */
const toFirstMark = (box) => box?.scrollTo(0, (box.querySelector('mark')?.offsetTop ?? 0) - box.clientHeight / 2);

/** The text with its findings. @param {Row} document */
function marked({ content, result }) {
  /** @type {Row[]} */
  const spans = inUnits(content, result.spans);
  const places = spans.filter((span) => !isPassage(span));
  const start = Math.max(
    0,
    Math.min(content.length - SHOWN_MAX, ...(places.length > 0 ? places : spans).map((span) => span.start - 500)),
  );
  const text = content.slice(start, start + SHOWN_MAX);
  const shown = spans
    .map((span) => ({ ...span, start: span.start - start, end: Math.min(SHOWN_MAX, span.end - start) }))
    .filter((span) => span.start < SHOWN_MAX);
  return html`<div class="excerpt" tabindex="0" role="region" aria-label="Text" dir="auto" ref=${toFirstMark}>${pieces(text, grouped(shown))}</div>
    ${text !== content && html`<p class="warm">This is a part of the text. The findings are those of all of it.</p>`}
    <${Unread} parts=${result.unread} />
    <ul class="watch" aria-label="Findings">${grouped(spans).map(
      ({
        reasons,
        spans: [span, ...more],
      }) => html`<li><b>${means(reasons[0])}${more.length > 0 && `, ${more.length + 1} places`}</b>${' '}
      <span class="id wrap quiet">${soft(reasons.join(' '))}</span>${span.part && `, in ${span.part}`}${!isPassage(span) && html`<br /><q>${span.text}</q>`}</li>`,
    )}</ul>`;
}
