// Analyses: the sources of a tenant and their findings. `#/analyses/SOURCE` draws the numbers of one against their baselines.
import { Chart, figure } from '../analyses/chart.js';
import { inWords } from '../analyses/words.js';
import { call } from '../api.js';
import { List, Table, act, bad, quiet, state, useRoute, write } from '../lists.js';
import {
  Blank,
  Choice,
  Command,
  Field,
  Head,
  Loaded,
  Select,
  ask,
  html,
  n,
  some,
  tell,
  useData,
  when,
} from '../parts.js';
import { useState } from '../vendor.js';

/** @import { Column, Row } from '../lists.js' */
const FINDING = 0.5;
const POINTS_MAX = 300;
/** The API lists the analyses of all sources together; a chart reads at most so many pages of them. */
const PAGES_MAX = 5;
/** @param {string} name */
const link = (name) => html`<a href=${`#/analyses/${encodeURIComponent(name)}`}>${name}</a>`;

/** @type {Column[]} */
const SOURCES = [
  ['Source', (one) => link(one.name), 'wrap'],
  ['Status', (one) => state(one.status)],
  ['Measurements', (one) => n(one.measurements), 'num'],
  ['Findings', (one) => (one.findings ? bad(n(one.findings)) : quiet('0')), 'num'],
  ['Last', (one) => when(one.last_at), 'num'],
];
/** @type {Column[]} */
const ANALYSES = [
  ['Measured', (one) => when(one.at)],
  ['Verdict', (one) => (one.score < FINDING ? one.verdict : bad(one.verdict))],
  ['Score', (one) => one.score.toFixed(2), 'num'],
  ['Heaviest indicator', ({ indicators: [top] }) => top && indicator(top), 'wrap'],
  ['Ignored', (one) => omissions(one.ignored), 'wrap'],
];

/** @param {Row} one */
function indicator({ name, value, expected, weight, basis }) {
  if (basis === 'rule') return html`${inWords(name)} ${value > 1 && quiet(`(${value})`)}`;
  const comparison = basis !== 'stuck' && quiet(`instead of ${figure(expected)}`);
  return html`${weight >= FINDING && `${inWords(basis)}: `}${name} ${figure(value)} ${comparison}`;
}

/** @param {Row[]} ignored */
const omissions = (ignored = []) => ignored.map(({ field, reason }) => `${field}: ${reason}`).join('; ') || null;

/** @param {{ rest: string[] }} props */
export default function Analyses({ rest: [name] }) {
  const [verdict, setVerdict] = useState('anomaly');
  if (name) return html`<${Source} name=${name} />`;
  return html`<${Head} title="Analyses" text="Each source learns the usual range of its numbers. A score from 0.5 is a finding.">
    ${act('Analyse', () => analyse(''), 'button main')}<//>
    <${List} route="sources" query=${{ order: 'asc', limit: 10 }} columns=${SOURCES} blank=${html`<${Blank} title="No sources yet">
      <p>A source, such as a host, begins with its first measurement.</p><${Command} text="skep analysis run anomaly SOURCE FILE" /><//>`} />
    <section class="part"><div class="row results-head"><h2>Last 7 days</h2>
      <${Choice} label="Which analyses" options=${[
        ['anomaly', 'Anomalies'],
        ['threat', 'Threats'],
        ['', 'All'],
      ]} value=${verdict} pick=${setVerdict} /></div>
      <${List} key=${verdict} route="analyses" query=${{ verdict, limit: 10 }} columns=${[['Source', (/** @type {Row} */ one) => link(one.source), 'wrap'], ...ANALYSES]} blank=${quiet('There are none.')} /></section>`;
}

/** @type {(source: string, then?: () => void) => void} */
const analyse = (source, then) =>
  ask(
    'Analyse',
    html`<div class="fields"><${Field} label="Source" name="source" defaultValue=${source} required />
    <${Select} label="Look for" name="type" options=${[
      ['anomaly', 'an anomaly in numbers'],
      ['threat', 'a threat in an event'],
    ]} /></div>
  <${Field} label="Data, as JSON" name="data" defaultValue='{"cpu": 31.5}' required />`,
    {
      act: 'Analyse',
      command: 'skep analysis run TYPE SOURCE FILE',
      done: async (/** @type {Row} */ form) => {
        const { verdict, score, ignored } = await write('analyse', {
          body: { ...Object.fromEntries(form), data: JSON.parse(form.get('data')) },
        });
        then?.();
        tell(
          `The verdict is ${verdict}, with a score of ${score.toFixed(2)}${ignored ? `. Ignored ${omissions(ignored)}` : ''}`,
        );
      },
    },
  );

/** The newest analyses of a source, oldest first. @type {(name: string, abort: AbortSignal) => Promise<Row[]>} */
async function recent(name, abort) {
  const found = [];
  /** @type {Row} */
  let page = { has_more: true };
  for (let read = 0; page.has_more && read < PAGES_MAX && found.length < POINTS_MAX; read += 1) {
    page = await call('analyses', { abort, query: { order: 'desc', limit: 1000, cursor: page.next_cursor } });
    found.push(...page.data.filter((/** @type {Row} */ one) => one.source === name));
  }
  return found
    .slice(0, POINTS_MAX)
    .reverse()
    .sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
}

/** @param {{ name: string }} props */
function Source({ name }) {
  const source = useRoute('source', { path: { name } });
  const one = source.value;
  const data = useData((/** @type {AbortSignal} */ abort) => recent(name, abort), [], 30_000);
  return html`<${Head} title=${name} text=${one && html`${state(one.status)}, ${some(one.measurements, 'measurement')} since ${when(one.first_at)}, ${some(one.findings, 'finding')}`}>
    <a class="button" href=${`#/incidents/${encodeURIComponent(name)}`}>Incidents</a>${act('Analyse', () => analyse(name, data.reload))}<//>
    <${Loaded} data=${one ? data : source}>${(/** @type {Row[]} */ all) => {
      const findings = all.filter(({ score }) => score >= FINDING).reverse();
      return html`${one.baselines.map((/** @type {Row} */ baseline) => html`<${Baseline} baseline=${baseline} all=${all} />`)}
        <section class="part"><h2>Findings</h2>${findings.length > 0 ? html`<${Table} columns=${ANALYSES} rows=${findings} />` : quiet(`There are none in the last ${n(all.length)} analyses.`)}</section>`;
    }}<//>`;
}

/** @param {{ baseline: Row, all: Row[] }} props */
function Baseline({ baseline: { name, mean, deviation }, all }) {
  const points = all.flatMap(({ at, indicators }) =>
    indicators
      .filter((/** @type {Row} */ one) => one.name === name && one.basis !== 'rule')
      .map((/** @type {Row} */ one) => ({ ...one, at, finding: one.weight >= FINDING })),
  );
  const head = html`<h2>${name}</h2>${quiet(`usually ${figure(mean)}, with a deviation of ${figure(deviation)}`)}`;
  if (points.length === 0)
    return html`<section class="part"><div class="row">${head}</div>${quiet('Values are drawn once the source has learnt: after 100 measurements or 3 days.')}</section>`;
  const band = [mean - 2 * deviation, mean + 2 * deviation];
  return html`<section class="part"><${Chart} name=${name} points=${points} band=${band}>${head}<//></section>`;
}
