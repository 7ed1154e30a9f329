// Pipelines: their steps, their runs, and one run as a graph with live counts.
import { price } from '../billing/words.js';
import { List, act, bad, quiet, state, useRoute, write } from '../lists.js';
import { Bar, Facts, Field, Head, Loaded, ask, currency, html, n, when } from '../parts.js';

/** @import { Column, Row } from '../lists.js' */
const STEPS = [
  { name: 'read', type: 'extract' },
  { name: 'scan', type: 'scan' },
  { name: 'store', type: 'store' },
];
const COUNTED = ['created', 'changed', 'unchanged', 'deleted', 'superseded', 'quarantined', 'failed', 'not_reached'];

/** @param {Row} [pipeline] */
const edit = (pipeline) =>
  ask(
    pipeline ? 'Change the pipeline' : 'New pipeline',
    html`
  <${Field} label="Name" name="name" defaultValue=${pipeline?.name} readonly=${Boolean(pipeline)} required autofocus />
  <label><span>The steps, as JSON</span><textarea class="field id wrap" name="steps" rows="12" required defaultValue=${JSON.stringify(pipeline?.steps ?? STEPS, null, 2)}></textarea></label>`,
    {
      act: 'Save',
      command: 'skep pipeline put NAME STEPS.json',
      done: (/** @type {Row} */ form) =>
        write(
          'putPipeline',
          {
            path: { name: form.get('name').trim() },
            headers: pipeline ? { 'If-Match': `"${pipeline.version}"` } : { 'If-None-Match': '*' },
            body: {
              steps: JSON.parse(form.get('steps')),
              overlap: pipeline?.overlap,
              time_limit_s: pipeline?.time_limit_s,
            },
          },
          'The pipeline is saved',
        ),
    },
  );

/** @param {Row} pipeline */
const start = ({ name }) =>
  ask(
    'Start a run',
    html`<label><span>URLs, one in each line, unless the pipeline needs none</span><textarea class="field id wrap" name="urls" rows="4"></textarea></label>`,
    {
      act: 'Start',
      command: 'skep pipeline run NAME --page URL',
      done: async (/** @type {Row} */ form) => {
        const urls = form.get('urls').split(/\s+/u).filter(Boolean);
        const { id } = await write('startRun', { path: { name }, body: urls.length > 0 ? { urls } : {} });
        location.hash = `#/pipelines/${id}`;
      },
    },
  );

/** @param {Row} pipeline */
const remove = ({ name }) =>
  ask(
    'Delete this pipeline?',
    html`<p><b>${name}</b> is deleted. Its runs stay, and its schedules can no longer start one.</p>`,
    {
      act: 'Delete the pipeline',
      grave: true,
      done: () => write('deletePipeline', { path: { name } }, 'The pipeline is deleted'),
    },
  );

/** @param {string} id @param {Row} rejected */
const release = (id, rejected) =>
  ask('Release this text?', html`<p>The next run stores it, unless it changes.</p>${passagesOf(rejected)}`, {
    act: 'Release the text',
    command: 'skep run release ID DOC',
    done: () => write('releaseRun', { path: { id }, body: { ids: [rejected.id] } }, 'The text is released'),
  });

/** @param {Row} rejected */
const passagesOf = ({ passages = [] }) =>
  passages.map(
    (/** @type {string} */ text) => html`<p class="small wrap"><q>${text.replace(/\p{Cf}/gu, '\ufffd')}</q></p>`,
  );

/** @param {Row} run */
const stateOf = (run) => state(run.queued ? 'queued' : run.status);

/** @param {Row} run */
const summaryOf = ({ summary }) =>
  COUNTED.filter((name) => summary[name] > 0)
    .map((name) => `${n(summary[name])} ${name.replace('_', ' ')}`)
    .join(', ') || quiet('none');

/** @type {Column[]} */
const PIPELINE = [
  ['Pipeline', (one) => one.name, 'wrap'],
  ['Steps', (one) => one.steps.map((/** @type {Row} */ step) => step.name).join(', '), 'wrap'],
  [
    '',
    (one) =>
      html`<span class="row">${act('Run', () => start(one), 'link')}${act('Change', () => edit(one), 'link')}${act('Delete', () => remove(one), 'link bad')}</span>`,
  ],
];
/** @type {Column[]} */
const RUN = [
  ['Run of', (one) => html`<a href=${`#/pipelines/${one.id}`}>${one.pipeline}</a>`, 'wrap'],
  ['Status', stateOf],
  ['Documents', summaryOf, 'wrap'],
  ['Started', (one) => when(one.created_at)],
  ['Ended', (one) => one.ended_at && when(one.ended_at)],
];
/** @type {(id: string) => Column[]} */
const rejectedColumns = (id) => [
  ['Document', (one) => one.file ?? one.id, 'wrap'],
  ['Step', (one) => one.step, 'wrap'],
  ['Status', (one) => state(one.status.replace('_', ' '))],
  ['Reason', (one) => html`${one.reason}${passagesOf(one)}`, 'wrap'],
  ['', (one) => one.sha256 && act('Release', () => release(id, one), 'link')],
];

/** The steps in columns: each stands to the right of all that it needs. @param {Row[]} steps */
function columnsOf(steps) {
  /** @type {(name: string) => number} */
  const depth = (name) => Math.max(-1, ...steps.find((step) => step.name === name).needs.map(depth)) + 1;
  /** @type {Row[][]} */
  const columns = [];
  for (const step of steps) (columns[depth(step.name)] ??= []).push(step);
  return columns;
}

/** @param {Row} step */
function stepOf({
  name,
  type,
  needs,
  status,
  counts: { total, done, failed, quarantined, partly_read: partly },
  error,
  recall,
  job_id: job,
}) {
  const counted = `${n(done)} of ${n(total)} done`;
  return html`<div class="step" role="group" aria-label=${`Step ${name}`}>
    <b>${job ? html`<a href=${`#/jobs/${job}`}>${name}</a>` : name}</b>
    <span class="small quiet">${type}${needs.length > 0 && `, after ${needs.join(' and ')}`}</span>
    ${state(status)}
    ${
      total > 0 &&
      html`<${Bar} thin label=${counted} parts=${[
        [done / total, 'used'],
        [failed / total, 'over'],
      ]} />
      <span>${counted}${quarantined > 0 && `, ${n(quarantined)} quarantined`}${partly > 0 && `, ${n(partly)} partly read`}${failed > 0 && bad(`, ${n(failed)} failed`)}</span>`
    }
    ${recall !== null && html`<span>Recall ${recall.toFixed(2)}</span>`}${bad(error)}</div>`;
}

/** @param {{ id: string }} props */
function Run({ id }) {
  const path = { id };
  const data = useRoute('run', { path }, 1_000);
  const run = data.value;
  return html`<${Head} title=${run?.pipeline ?? 'Run'} text=${run && html`<span class="row">${stateOf(run)} <span class="id">run ${id}</span></span>`}>
    ${run?.status === 'failed' && act('Retry', () => write('retryRun', { path, body: {} }, 'The failed steps are repeated'), 'button main')}
    ${['running', 'failed'].includes(run?.status) && act('Cancel', () => write('cancelRun', { path, body: {} }, 'The run is cancelled'), 'button grave')}<//>
    <${Loaded} data=${data}>${() => html`<ol class="graph">${columnsOf(run.steps).map((steps) => html`<li>${steps.map(stepOf)}</li>`)}</ol>
      ${run.error && html`<p>${bad(run.error)}</p>`}
      <${Facts} rows=${[
        ['Documents', summaryOf(run)],
        ['Cost', currency.value ? price(run.summary.cost_micros) : `${n(run.summary.cost_micros)} micros`],
        ['Started', when(run.created_at)],
        run.ended_at
          ? ['Ended', when(run.ended_at)]
          : ['Expected end', run.estimated_end_at ? when(run.estimated_end_at) : quiet('unknown')],
      ]} />
      <section class="part"><h2>Rejected documents</h2>
        <${List} key=${run.status} route="rejected" path=${path} query=${{ order: 'asc' }} columns=${rejectedColumns(id)} blank=${quiet('No step has rejected one.')} /></section>`}<//>`;
}

/** @param {{ rest: string[] }} props */
export default function Pipelines({ rest: [id] }) {
  if (id) return html`<${Run} id=${id} />`;
  return html`<${Head} title="Pipelines" text="A pipeline carries documents from step to step, such as from a crawl through a scan into the store.">${act('New pipeline', () => edit(), 'button main')}<//>
    <${List} route="pipelines" query=${{ order: 'asc' }} columns=${PIPELINE} blank=${quiet('There are no pipelines yet.')} />
    <section class="part"><h2>Runs</h2><${List} route="runs" columns=${RUN} blank=${quiet('No pipeline has run yet.')} /></section>`;
}
