// Incidents, worst first, each with its chart or its lines. `#/incidents/SOURCE` begins with those of one source.
import { Chart } from '../analyses/chart.js';
import { inWords } from '../analyses/words.js';
import { call } from '../api.js';
import { Pager, act, quiet, write } from '../lists.js';
import {
  Blank,
  Choice,
  Command,
  Field,
  Head,
  Loaded,
  State,
  ask,
  html,
  n,
  some,
  useData,
  useSettled,
  when,
} from '../parts.js';
import { useState } from '../vendor.js';

/** @import { Row } from '../lists.js' */
const PAGE = 10;
/** The API lists by age, so the page sorts the newest incidents of each status. */
const READ_MAX = 1000;
const RELOAD_MS = 30_000;
/** The statuses of each filter, the more urgent one first. @type {Record<string, string[]>} */
const FILTERS = {
  Current: ['open', 'acknowledged'],
  Open: ['open'],
  Acknowledged: ['acknowledged'],
  Expected: ['expected'],
  Closed: ['closed'],
};
/** @type {Record<string, string>} */
const LOOKS = { open: 'off', acknowledged: 'busy', expected: 'on', closed: 'wait' };
const CHANGES = [
  {
    label: 'Acknowledge',
    from: ['open'],
    to: 'acknowledged',
    effect: 'It keeps collecting findings. A graver reason opens it again.',
  },
  {
    label: 'Mark as expected',
    from: ['open', 'acknowledged', 'closed'],
    to: 'expected',
    effect: 'It takes later findings of the same kind without an event, until you close it.',
  },
  {
    label: 'Close',
    from: ['open', 'acknowledged', 'expected'],
    to: 'closed',
    effect: 'The next finding opens a new incident.',
  },
];

/** @param {{ rest: string[] }} props */
export default function Incidents({ rest: [first = ''] }) {
  const [filter, setFilter] = useState('Current');
  const [typed, setTyped] = useState(first);
  const source = useSettled(typed.trim());
  return html`<${Head} title="Incidents" text=${html`The findings of <a href="#/analyses">analyses</a> by address or number, worst first.`} />
    <div class="row filters views">
      <${Choice} label="Status" options=${Object.keys(FILTERS).map((name) => [name, name])} value=${filter} pick=${setFilter} />
      <input class="field query" aria-label="Source" placeholder="Whole name of a source" value=${typed}
        onInput=${(/** @type {Row} */ event) => setTyped(event.target.value)} /></div>
    <${Ranking} key=${`${filter}/${source}`} filter=${filter} source=${source} />`;
}

/** @param {{ filter: string, source: string }} props */
function Ranking({ filter, source }) {
  const [page, setPage] = useState(0);
  const data = useData((/** @type {AbortSignal} */ abort) => worstFirst(FILTERS[filter], source, abort), [], RELOAD_MS);
  return html`<${Loaded} data=${data}>${(/** @type {{ all: Row[], hasMore: boolean }} */ { all, hasMore }) => {
    if (all.length === 0) {
      return html`<${Blank} title=${`No ${filter.toLowerCase()} incidents`}>
        <p>A threat in a log or an anomaly in measurements opens one. To send a file:</p><${Command} text="skep analysis send SOURCE FILE" /><//>`;
    }
    const last = Math.ceil(all.length / PAGE) - 1;
    const shown = Math.min(page, last);
    return html`${hasMore && html`<p class="warm">Only the newest ${n(READ_MAX)} of a status are listed. Name a source to see older ones.</p>`}
      ${all.slice(shown * PAGE, (shown + 1) * PAGE).map((one) => html`<${Incident} key=${one.id} one=${one} reload=${data.reload} />`)}
      <${Pager} back=${shown > 0 && (() => setPage(shown - 1))} next=${shown < last && (() => setPage(shown + 1))} />`;
  }}<//>`;
}

/** @type {(statuses: string[], source: string, abort: AbortSignal) => Promise<{ all: Row[], hasMore: boolean }>} */
async function worstFirst(statuses, source, abort) {
  // An incident whose status changes between two requests is in both answers.
  const byId = new Map();
  let hasMore = false;
  for (const status of statuses) {
    /** @type {Row} */
    let page = { has_more: true };
    for (let read = 0; page.has_more && read < READ_MAX; read += page.data.length) {
      page = await call('incidents', {
        abort,
        query: { status, source, order: 'desc', limit: READ_MAX - read, cursor: page.next_cursor },
      });
      for (const one of page.data) byId.set(one.id, one);
    }
    hasMore ||= page.has_more;
  }
  const rank = (/** @type {Row} */ one) => statuses.indexOf(one.status);
  const all = [...byId.values()].sort((a, b) => rank(a) - rank(b) || b.score - a.score || b.findings - a.findings);
  return { all, hasMore };
}

/** @param {{ one: Row, reload: () => void }} props */
function Incident({ one, reload }) {
  const changes = CHANGES.filter(({ from }) => from.includes(one.status));
  const times = [...new Set([when(one.first_at), when(one.last_at)])].join(' to ');
  return html`<article class="part incident">
    <div class="row"><h2>${subjectOf(one)}</h2><${State} is=${LOOKS[one.status]}>${one.status}<//>
      <div class="row push">${changes.map((change) => act(change.label, () => askToChange(one, change, reload)))}</div></div>
    <p><b>${one.type === 'silence' ? 'The source stopped sending' : one.reasons.map(inWords).join('. ')}.</b></p>
    <p>${quiet(`Score ${one.score.toFixed(2)}, ${some(one.findings, 'finding')}, ${times}, in `)}
      <a href=${`#/analyses/${encodeURIComponent(one.source)}`}>${one.source}</a></p>
    ${one.note && html`<p><q>${one.note}</q></p>`}
    ${one.points.length > 0 && html`<${Chart} name=${one.subject} points=${one.points} />`}
    ${
      one.lines.length > 0 &&
      html`<ul class="evidence" aria-label="Lines">${one.lines.map(
        (/** @type {Row} */ { at, text }) => html`<li>${quiet(when(at))}<code>${text}</code></li>`,
      )}</ul>`
    }</article>`;
}

/** @param {Row} incident */
function subjectOf({ type, subject }) {
  if (type === 'threat' && subject === 'unknown') return 'Unknown address';
  if (type === 'threat' && subject === 'others') return 'Other addresses';
  return subject;
}

/** @type {(one: Row, change: typeof CHANGES[number], reload: () => void) => void} */
function askToChange(one, { label, to, effect }, reload) {
  const body = html`<p class="incident"><b>${subjectOf(one)}</b> in ${one.source}. ${effect}</p>
    <${Field} label="Note (may be empty)" name="note" maxlength="500" defaultValue=${one.note ?? ''} />`;
  ask(label, body, {
    act: label,
    done: async (/** @type {Row} */ form) => {
      const note = form.get('note').trim() || undefined;
      await write('changeIncident', { path: { id: one.id }, body: { status: to, note } }, `The incident is ${to}`);
      reload();
    },
  });
}
