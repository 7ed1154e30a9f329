// One job: its progress while it runs, also past the loss of its owner, and its results while they come.
import { call, failovers, follow, history, isDown, map, may, request } from '../api.js';
import { useFileNames } from '../lists.js';
import {
  Choice, Copy, Dome, Facts, Head, Loaded, Pending, State, Wrong, ask, attempt, clock, csv, download, html, means, n,
  soft, some, span, tell, useData, when,
} from '../parts.js';
import { useEffect, useMemo, useRef, useState } from '../vendor.js';

const LOOKS = { queued: 'wait', running: 'busy', paused: 'wait', completed: 'on', failed: 'off', cancelled: 'wait' };
const QUARANTINE = 70;
const UNITS_MAX = 160;
const PAGE = 10;
const SHOWN_EVENTS = 8;
export const hasEnded = ({ status }) => ['completed', 'failed', 'cancelled'].includes(status);

export default function Job({ id }) {
  const [events, setEvents] = useState([]);
  const [owners, setOwners] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    const stop = new AbortController();
    follow('jobEvents', { path: { id }, abort: stop.signal }, (event) => setEvents((old) => [...old, event])).catch(
      setProblem,
    );
    return () => stop.abort();
  }, [id]);
  useEffect(() => () => showInTab(1), []);
  // The answer names the owner that decides, so every user sees a failover, not only operators.
  const looked = useData(
    async (abort) => {
      const { body, headers } = await request('job', { path: { id }, abort, once: true });
      const owner = headers.get('skep-owner');
      setOwners((old) => (owner && owner !== old.at(-1)?.owner ? [...old, { owner, at: Date.now() }] : old));
      return body;
    },
    [id],
    1_000,
  );
  if (problem && !looked.value) return html`<${Head} title="Job" /><${Wrong} problem=${problem} />`;
  if (!looked.value) return html`<${Head} title="Job" /><${Loaded} data=${looked}>${() => null}<//>`;
  const last = events.at(-1)?.data;
  // Whichever is further on: a status that has ended never changes, and counts never fall.
  const job =
    last && !hasEnded(looked.value) && (hasEnded(last) || last.progress >= looked.value.progress)
      ? { ...looked.value, ...last }
      : looked.value;
  const takeovers = takeoversOf(job, owners);
  showInTab(job.progress);
  return html`<${Head} title=${job.name ?? 'Job'} text=${html`<span class="row">
    <${State} is=${LOOKS[job.status]}>${job.status}<//> <span class="id">${id}</span> <${Copy} text=${id} what="Job id" /></span>`}>
    <${Acts} job=${job} reload=${looked.reload} /><//>
    <section class="work"><${Progress} job=${job} takeovers=${takeovers} />
      <div><${Curve} job=${job} events=${events} takeovers=${takeovers} /><${Stream} events=${events} /></div>
      <${About} job=${job} owner=${owners.at(-1)?.owner} /></section>
    <${Results} job=${job} />${['completed', 'failed'].includes(job.status) && html`<${Report} job=${job} />`}
    <${Tasks} job=${job} />`;
}

/** The icon of the tab fills with the job. */
function showInTab(progress) {
  const rows = ['M13 6h6', 'M9 13h14', 'M6.500 20h19', 'M5 27h22'].map(
    (path, i) => `<path d="${path}" stroke="${progress > i / 4 ? '#d9a52b' : '#99a59d'}"/>`,
  );
  const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">
    <g fill="none" stroke-width="5" stroke-linecap="round">${rows.join('')}</g></svg>`;
  document.querySelector('link[rel=icon]').href = `data:image/svg+xml,${encodeURIComponent(icon)}`;
}

/** Changes of the owner while the page watched: `{ at, from, to, ms }`. An operator's page knows when the former one died. */
function takeoversOf(job, owners) {
  const seen = owners.slice(1).map(({ owner, at }, i) => ({ at, from: owners[i].owner, to: owner, ms: null }));
  if (!history.value) return seen;
  const lost = failovers(history.value).flatMap(({ at, node, shards }) =>
    shards
      .filter(({ shard, leader }) => shard === job.shard && leader)
      .map(({ leader, ms }) => ({ at, from: node, to: leader, ms })),
  );
  const during = lost.filter(
    ({ at }) => at > Date.parse(job.created_at) && (!hasEnded(job) || at < Date.parse(job.updated_at)),
  );
  return during.length ? during : seen;
}
const tellOf = ({ from, to, ms }) =>
  ms === null ? `${to} took over from ${from}` : `${from} was lost. ${to} took over ${span(ms)} later`;

function Acts({ job, reload }) {
  const { id } = job;
  const change = (route, told) => async () => {
    await call(route, { path: { id } });
    reload();
    tell(told);
  };
  const left = job.counts.total - job.counts.done - job.counts.failed;
  const cancel = () =>
    ask(
      'Cancel this job?',
      html`<p>${some(left, 'document')} without a result will get none, and will not be billed. This cannot be undone.</p>`,
      {
        act: 'Cancel the job',
        grave: true,
        command: `skep job cancel ${id}`,
        done: change('cancelJob', 'The job is cancelled'),
      },
    );
  const retry = () =>
    attempt(async () => {
      const next = await call('retryJob', { path: { id } });
      location.hash = `#/jobs/${next.id}`;
      tell('The failed documents are a job of their own');
    });
  const button = (text, work, kind = '') =>
    html`<button type="button" class=${`button ${kind}`} onClick=${work}>${text}</button>`;
  return html`${
    may('jobs:write') &&
    html`${['running', 'queued'].includes(job.status) && button('Pause', () => attempt(change('pauseJob', 'The job is paused')))}
    ${job.status === 'paused' && button('Resume', () => attempt(change('resumeJob', 'The job goes on')), 'main')}
    ${!hasEnded(job) && button('Cancel the job', cancel, 'grave')}
    ${hasEnded(job) && job.counts.failed > 0 && !job.retried_as && button('Retry the failed part', retry)}`
  }`;
}

function Progress({ job, takeovers }) {
  const { total, done, failed } = job.counts;
  const ended = done + failed;
  const size = Math.min(UNITS_MAX, total);
  const full = Math.floor((ended / total) * size);
  const active = job.status === 'running' ? Math.min(size - full, 4) : 0;
  const units = Array.from({ length: size }, (_, i) => (i < full ? 'done' : i < full + active ? 'now' : ''));
  const pace = ended / Math.max(1, Date.parse(job.updated_at) - Date.parse(job.created_at));
  const left = pace ? (total - ended) / pace : null;
  const told = {
    queued: 'It waits for a free inference slot.',
    paused: 'Paused. Tasks that ran came to their end and count.',
    cancelled: 'Cancelled. Documents without a result are not billed.',
    completed: failed ? `${some(failed, 'document')} failed.` : 'Every document has its result.',
    failed: job.error ? `Failed: ${job.error.detail}` : 'Failed.',
    running: left
      ? `Done at about ${clock(Date.now() + left).slice(0, left > 90_000 ? 5 : 8)}, in ${span(left)}`
      : 'It has begun.',
  }[job.status];
  return html`<div class="progress"><${Dome} units=${units} label=${`${n(ended)} of ${n(total)} documents are done`} />
    <div><strong>${Math.floor(job.progress * 100)} %</strong><p class="quiet" role="status">
      <b>${n(ended)} of ${n(total)} documents</b><br />${told}
      ${takeovers.map((one) => html`<br />
        <span class="warm">${tellOf(one)}. The job ${hasEnded(job) ? 'went' : 'goes'} on.</span>`)}</p></div></div>`;
}

/** Documents over time, with the takeovers. */
function Curve({ job, events, takeovers }) {
  const began = Date.parse(job.created_at);
  const points = events.map(({ data }) => [Date.parse(data.updated_at) - began, data.counts.done + data.counts.failed]);
  const last = points.at(-1) ?? [0, 0];
  const { total } = job.counts;
  const end = hasEnded(job) || !last[1] ? last[0] : (last[0] / last[1]) * total;
  const time = Math.max(1_000, end * 1.02, ...takeovers.map(({ at }) => at - began));
  const x = (ms) => 4 + (Math.max(0, ms) / time) * 452;
  const y = (documents) => 164 - (documents / total) * 146;
  const line = `M${x(0)} ${y(0)}${points.map(([at, documents]) => `L${x(at).toFixed(1)} ${y(documents).toFixed(1)}`).join('')}`;
  const doneAt = (at) => points.findLast(([ms]) => ms <= at - began)?.[1] ?? 0;
  return html`<svg class="curve" viewBox="0 0 460 190" role="img" aria-label=${['Documents done since the job was submitted.', ...takeovers.map((one) => `${tellOf(one)}.`)].join(' ')}>
    ${[0, total / 2, total].map((documents) => html`<line class="grid" x1="4" x2="456" y1=${y(documents)} y2=${y(documents)} />${documents > 0 && html`<text x="4" y=${y(documents) - 4}>${n(documents)}</text>`}`)}
    <path class="area" d=${`${line}V${y(0)}H${x(0)}Z`} /><path class="line" d=${line} />
    ${job.status === 'running' && last[1] > 0 && html`<path class="ahead" d=${`M${x(last[0])} ${y(last[1])}L${x(end)} ${y(total)}`} />`}
    ${takeovers.map(
      (one) => html`<line class="loss" x1=${x(one.at - began)} x2=${x(one.at - began)} y1=${y(doneAt(one.at))} y2="34" />
        <circle class="loss" cx=${x(one.at - began)} cy=${y(doneAt(one.at))} r="4.5" />
      <text class="lost" x=${Math.min(x(one.at - began) + 6, 230)} y="30">${tellOf(one)}</text>`,
    )}
    ${[0, 0.33, 0.66].map((share) => html`<text x=${x(share * time)} y="182" text-anchor=${share ? 'middle' : 'start'}>${clock(began + share * time)}</text>`)}</svg>`;
}

function Stream({ events }) {
  const [isOpen, setOpen] = useState(false);
  const lines = events
    .slice(-SHOWN_EVENTS)
    .reverse()
    .map(({ id, kind, data }) => `id: ${id}\nevent: ${kind}\ndata: ${JSON.stringify(data)}`);
  return html`<button type="button" class="link small" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>${isOpen ? 'Hide events' : 'Show events as they come'}</button>
    ${isOpen && html`<pre tabindex="0" aria-label="Events">${lines.join('\n\n')}</pre>`}`;
}

function About({ job, owner }) {
  const down = map.value?.nodes.some(({ id, state }) => id === owner && isDown(state));
  const link = (id) => html`<a class="id" href=${`#/jobs/${id}`}>${soft(id)}</a>`;
  return html`<${Facts} rows=${[
    ['Submitted', when(job.created_at)],
    hasEnded(job) && [
      'Ended',
      `${when(job.updated_at)}, after ${span(Date.parse(job.updated_at) - Date.parse(job.created_at))}`,
    ],
    ['Priority', job.priority],
    job.source && ['Source', job.source],
    ['Owner', `${owner ?? 'not known'}${down ? ' (down)' : ''}, shard ${job.shard}`],
    ['From the cache', some(job.counts.cached, 'document')],
    ['Failed', html`<span class=${job.counts.failed ? 'bad' : ''}>${some(job.counts.failed, 'document')}</span>`],
    job.run_at && ['Not before', when(job.run_at)],
    job.deadline && ['Deadline', when(job.deadline)],
    job.error && ['Error', html`<span class="bad">${job.error.code}: ${job.error.detail}</span>`],
    job.retry_of && ['Retries', link(job.retry_of)],
    job.retried_as && ['Retried as', link(job.retried_as)],
  ]} />`;
}

/** The tasks: where they ran, and what was tried again. They are read when somebody wants to see them. */
function Report({ job }) {
  const [isOpen, setOpen] = useState(false);
  return html`<section class="part"><div class="row"><h2>Poisoning</h2>
    <button type="button" class="link" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>${isOpen ? 'Hide' : 'Compare the documents'}</button></div>
    ${isOpen && html`<${Findings} job=${job} />`}</section>`;
}

const POISONINGS = {
  backdoor: ({ phrase, label }) => `“${phrase}” comes with the label “${label}”, whatever the text says`,
  flipped_labels: ({ label, expected_label: expected }) => `The label is “${label}”; similar texts have “${expected}”`,
  flood: () => 'Near copies',
};
function Findings({ job }) {
  const report = useData((abort) => call('jobReport', { abort, path: { id: job.id } }), [job.id]);
  return html`<${Loaded} data=${report}>${({ documents, labelled, findings }) => html`
    <p class="quiet">${some(findings.length, 'finding')} among ${some(documents, 'document')}, ${n(labelled)} with a label.</p>
    ${findings.map(
      (found) => html`<p><b>${POISONINGS[found.kind](found)}</b>: ${some(found.doc_ids.length, 'document')}
        <${Copy} text=${found.doc_ids.join('\n')} what="Document ids" /></p>`,
    )}`}<//>`;
}

function Tasks({ job }) {
  const [isOpen, setOpen] = useState(false);
  return html`<section class="part"><div class="row"><h2>Tasks</h2>
    <button type="button" class="link" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>${isOpen ? 'Hide' : `Show ${job.tasks === null ? 'them' : n(job.tasks)}`}</button></div>
    ${isOpen && html`<${TaskList} job=${job} />`}</section>`;
}

const TASK_LOOKS = { queued: 'wait', running: 'busy', done: 'on', failed: 'off', cancelled: 'wait' };
function TaskList({ job }) {
  const tasks = useData(
    (abort) => call('jobTasks', { abort, path: { id: job.id }, query: { limit: 1_000 } }),
    [job.id],
    hasEnded(job) ? undefined : 2_000,
  );
  return html`<${Loaded} data=${tasks}>${({ data }) => html`<div class="wide"><table class="list"><thead><tr>
    <th class="num">Task</th><th class="num">Documents</th><th>State</th><th class="num">Attempt</th><th>Node</th>
      <th>Last failure</th></tr></thead>
    <tbody>${data.map(
      (task) => html`<tr key=${task.number}><td class="num" data-label="Task">${n(task.number + 1)}</td>
      <td class="num" data-label="Documents">${n(task.documents)}</td>
      <td data-label="State"><${State} is=${TASK_LOOKS[task.state]}>${task.state}<//></td>
      <td class="num" data-label="Attempt">${n(task.attempt)}</td><td data-label="Node">${task.node ?? ''}</td>
      <td data-label="Last failure" class="small">${task.cause ? `${task.cause.code}: ${task.cause.detail}` : ''}</td></tr>`,
    )}</tbody></table></div>`}<//>`;
}

// Results: all that are committed are here, so filters answer at once. The API has them in order; a job is at most 10,000.

const worst = ({ spans = [] }) =>
  ['critical', 'high', 'medium', 'low']
    .map((severity) => spans.find((one) => one.severity === severity && !one.reason.startsWith('model.')))
    .find(Boolean) ?? spans[0];

function useResults(job) {
  const [records, setRecords] = useState(null);
  const state = useRef({ busy: false, done: -1, rest: 0 });
  const done = job.counts.done + job.counts.failed;
  useEffect(() => {
    const { current } = state;
    if (current.busy || current.done === done || (Date.now() < current.rest && !hasEnded(job))) return;
    current.busy = true;
    const began = Date.now();
    (async () => {
      try {
        const { body: answer } = await request('jobResults', {
          path: { id: job.id },
          raw: true,
          headers: { Accept: 'application/x-ndjson' },
        });
        const lines = (await answer.text()).split('\n').filter(Boolean);
        setRecords(lines.map((line) => JSON.parse(line)));
        current.done = done;
      } catch {
        /* the next look at the job asks again */
      }
      // A large answer is not asked for all the time.
      current.rest = Date.now() + Math.max(2_000, 20 * (Date.now() - began));
      current.busy = false;
    })();
  });
  return records;
}

function Results({ job }) {
  const records = useResults(job);
  const nameOf = useFileNames();
  const [kind, setKind] = useState('all');
  const [words, setWords] = useState('');
  const [bin, setBin] = useState(null);
  const [order, setOrder] = useState('risk');
  const [page, setPage] = useState(0);
  const step = matchMedia('(max-width: 760px)').matches ? 10 : 5; // wide enough for a finger
  const binOf = ({ risk }) => Math.min(100 / step - 1, Math.floor(risk / step));
  const isFailed = ({ status }) => status === 'failed';
  const matching = useMemo(
    () =>
      (records ?? []).filter(
        (one) =>
          (kind === 'all' || (kind === 'failed' ? isFailed(one) : one.quarantine)) &&
          (!words ||
            `${one.doc_id} ${nameOf(one.doc_id) ?? ''} ${(one.reasons ?? []).join(' ')} ${one.error ?? ''}`
              .toLowerCase()
              .includes(words.toLowerCase())),
      ),
    [records, kind, words],
  );
  if (!records)
    return html`<section class="part">
      <h2>Results</h2>${job.counts.done + job.counts.failed > 0 ? html`<${Pending} />` : html`<p class="quiet">There are none yet.</p>`}</section>`;
  const counts = Array.from(
    { length: 100 / step },
    (_, i) => matching.filter((one) => !isFailed(one) && binOf(one) === i).length,
  );
  const most = Math.max(1, ...counts);
  const found = bin === null ? matching : matching.filter((one) => !isFailed(one) && binOf(one) === bin);
  const sorted = order === 'risk' ? [...found].sort((a, b) => isFailed(b) - isFailed(a) || (b.risk ?? 0) - (a.risk ?? 0)) : found;
  const at = Math.min(page, Math.max(0, Math.ceil(sorted.length / PAGE) - 1));
  const change = (set) => (value) => {
    set(value);
    setPage(0);
  };
  const all = () => {
    setKind('all');
    setWords('');
    setBin(null);
  };
  return html`<section class="part"><div class="row results-head">
    <h2>${hasEnded(job) ? 'Results' : 'Results so far'}</h2>
      <${Choice} label="Which results" options=${[
        ['all', 'All'],
        ['stopped', 'Quarantined'],
        ['failed', 'Failed'],
      ]} value=${kind} pick=${change(setKind)} />
      <div class="find">
        <input type="search" class="field" placeholder="Document or reason" aria-label="Find a document or a reason" value=${words} onInput=${(event) => change(setWords)(event.target.value)} /></div>
      <${Choice} label="Order" options=${[
        ['risk', 'Worst first'],
        ['sent', 'As submitted'],
      ]} value=${order} pick=${change(setOrder)} />
      <span class="push row">Download <button type="button" class="link" onClick=${() => download(`${job.id}.csv`, asCsv(sorted), 'text/csv')}>CSV</button>
        <button type="button" class="link" onClick=${() => download(`${job.id}.jsonl`, asLines(sorted), 'application/x-ndjson')}>JSON Lines</button></span></div>
    <div class="bins" role="group" aria-label="Documents by risk. Press one to see only those.">${counts.map(
      (count, i) => html`
      <button type="button" class=${i * step >= QUARANTINE ? 'stop' : ''} aria-pressed=${String(bin === i)} aria-label=${`Risk ${i * step} to ${(i + 1) * step - ((i + 1) * step < 100 ? 1 : 0)}: ${n(count)} documents`} onClick=${() => change(setBin)(bin === i ? null : i)}>
        <i vars=${{ '--h': count ? Math.max(0.08, Math.log1p(count) / Math.log1p(most)) : 0 }}></i></button>`,
    )}</div>
    <div class="axis quiet small" aria-hidden="true"><span>risk 0</span><span>quarantined from ${QUARANTINE}</span>
      <span>100</span></div>
    <div class="wide"><table class="results"><thead><tr><th class="num">Risk</th><th>Document</th>
      <th>Worst finding</th><th><span class="sr">How it was made</span></th></tr></thead>
      <tbody>${sorted.slice(at * PAGE, (at + 1) * PAGE).map((one) => html`<tr key=${one.doc_id}>
        <${Row} one=${one} job=${job} name=${nameOf(one.doc_id)} /></tr>`)}
        ${sorted.length === 0 && html`<tr>
          <td colspan="4">No document matches. <button type="button" class="link" onClick=${all}>Show all</button></td></tr>`}</tbody></table></div>
    <div class="row pages">
      <p class="quiet small">${sorted.length > 0 && `${n(at * PAGE + 1)} to ${n(Math.min(sorted.length, (at + 1) * PAGE))} of ${n(sorted.length)}`}</p>
      <span class="push"></span>
      <button type="button" class="button" disabled=${at === 0} onClick=${() => setPage(at - 1)}>Back</button>
      <button type="button" class="button" disabled=${(at + 1) * PAGE >= sorted.length} onClick=${() => setPage(at + 1)}>Next</button></div></section>`;
}

function Row({ one, job, name }) {
  const top = worst(one);
  const made = [one.unread?.length > 0 && `${some(one.unread.length, 'part')} not read`, one.attempt > 1 && `attempt ${one.attempt}`, one.cached && 'from the cache'].filter(Boolean).join(', ');
  return html`<td class=${`num ${one.quarantine ? 'bad' : ''}`}>${one.risk === undefined ? '–' : html`<b>${one.risk}</b>`}</td>
    <td>${name && html`${name}<br />`}<button type="button" class="link id" onClick=${() => showResult(one)}>${one.doc_id}</button></td>
    <td>${one.status === 'failed' ? html`<span class="bad">${one.error}</span>` : top ? html`${means(top.reason)} <q class="quiet">${top.text.slice(0, 160)}</q>` : (labels(one) ?? html`<span class="quiet">Nothing found</span>`)}</td>
    <td class="quiet">${one.quarantine && html`<a href=${`#/quarantine/${job.id}/${encodeURIComponent(one.doc_id)}`}>Review</a> `}${made}</td>`;
}
const unreadOf = ({ unread = [] }) => unread.map(({ part, reason }) => `${part}: ${reason}`).join('; ');
const labels = ({ labels: all }) =>
  all &&
  [...all]
    .sort((a, b) => b.score - a.score)
    .slice(0, 3)
    .map(({ label, score }) => `${label} ${score.toFixed(2)}`)
    .join(', ');

/** Every finding of a document. Its text comes with the route for documents of a job. */
const showResult = (one) =>
  ask(
    one.doc_id,
    html`<${Facts} rows=${[
      one.risk !== undefined && ['Risk', `${one.risk}, ${one.quarantine ? 'quarantine' : 'allow'}`],
      one.error && ['Error', html`<span class="bad">${one.error}</span>`],
      one.unread?.length > 0 && ['Not read', unreadOf(one)],
      ['Attempt', one.attempt],
      ['Model', soft(one.model)],
      [
        'SHA-256',
        html`<span class="id">${one.sha256.slice(0, 16)}…</span> <${Copy} text=${one.sha256} what="SHA-256" />`,
      ],
    ]} />
  <ul class="watch">${(one.spans ?? []).map(({ start, end, text, reason, field, part }) => html`<li>
    <b>${means(reason)}</b> <span class="quiet small">characters ${n(start)} to ${n(end)}${(field ?? part) && `, in ${field ?? part}`}</span><br />
    <span class="id quiet">${soft(reason)}</span><br /><q>${text}</q></li>`)}</ul>`,
  );

const asCsv = (records) =>
  csv(
    ['document', 'status', 'risk', 'quarantine', 'reasons', 'worst finding', 'attempt', 'cached', 'error', 'not read'],
    records.map((one) => [
      one.doc_id,
      one.status,
      one.risk,
      one.quarantine,
      (one.reasons ?? []).join('; '),
      worst(one)?.text,
      one.attempt,
      one.cached,
      one.error,
      unreadOf(one),
    ]),
  );
const asLines = (records) => records.map((record) => `${JSON.stringify(record)}\n`).join('');
