// Usage and limits: what was used, what is left of each limit, and whether a request would pass.
import { call, may, session } from '../api.js';
import { Bar, Choice, Head, Loaded, PERIODS, datesOf, html, money, n, useData, useSettled, when } from '../parts.js';
import { useState } from '../vendor.js';

const NAMES = {
  rate: 'Requests a second',
  key_rate: 'Requests a second, this key',
  per_minute: 'Requests a minute',
  per_day: 'Requests a day',
  per_month: 'Documents a month',
  budget: 'Money a month',
  concurrency: 'Requests at the same time',
  max_documents: 'Documents in one request',
  stored_bytes: 'Stored bytes',
  max_backlog: 'Documents that wait in jobs',
};
const ROUTES = { scan: '/v1/scan', job: '/v1/jobs', check: '/v1/limits/check' };
/** Steps that feel alike from one document to many. */
const STEPS = [1, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000];
/** Limits whose windows are long enough for a forecast. */
const OF_A_MONTH = ['per_month', 'budget'];

const most = ({ burst, limit }) => burst ?? limit;
const amount = ({ policy }, value) => (policy === 'budget' ? money(value) : n(value));

export default function Usage() {
  const [period, setPeriod] = useState('current_month');
  const usage = useData((abort) => call('usage', { abort, query: { period } }), [period], 5_000);
  const limits = useData(async (abort) => (await call('limits', { abort })).data, [], 2_000);
  const { tenant } = session.value;
  return html`<${Head} title="Usage and limits" text=${`${tenant.name} is on the plan ${tenant.plan}. Figures are exact to the last request.`}>
      <${Choice} label="Period" options=${PERIODS} value=${period} pick=${setPeriod} /><//>
    <${Loaded} data=${usage}>${(value) => html`<${Month} usage=${value} limits=${limits.value ?? []} isNow=${period === 'current_month'} />`}<//>
    ${period !== 'ytd' && html`<${Days} isNow=${period === 'current_month'} />`}
    <div class="part columns limits"><section><h2>Limits</h2>
      <${Loaded} data=${limits}>${(all) => html`<${Limits} all=${all} />`}<//></section><${Explain} /></div>`;
}

function Month({ usage, limits, isNow }) {
  const {
    documents_scanned: documents,
    documents_cached: cached,
    quota_limit: quota,
    quota_remaining: left,
    cost,
  } = usage;
  const forecast = isNow ? endsFirst(limits) : null;
  return html`<section class="month"><div><p class="big">
    <strong>${n(documents)}</strong> ${isNow && quota !== null ? `of ${n(quota)} documents` : 'documents'}</p>
      ${isNow && quota !== null && html`<${Bar} label=${`${n(quota - left)} of ${n(quota)} documents are used`} parts=${[[(quota - left) / quota, left ? 'used' : 'over']]} />`}
      <p class="quiet">${isNow && (forecast ? html`At this rate <b class="warm">${NAMES[forecast.policy].toLowerCase()} ends first, on about ${when(forecast.at).split(',')[0]}.</b>` : quota === null ? 'The plan has no limit of documents.' : 'At this rate every monthly limit lasts.')}</p></div>
    <dl class="figures">${[
      ['Cost', money(cost.amount_minor)],
      ['From the cache', documents ? `${Math.round((cached / documents) * 100)} %` : '–'],
      ['Calls', n(usage.total_calls)],
      ['Words', n(usage.tokens_processed)],
    ].map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl></section>`;
}

/** The usage of each day of a month, and who caused it: API keys, or kinds of request. */
function Days({ isNow }) {
  const [by, setBy] = useState('key');
  const days = useData(
    async (abort) => {
      const now = await call('usageDays', { abort, query: { by } });
      return isNow ? now : call('usageDays', { abort, query: { by, month: before(now.month) } });
    },
    [by, isNow],
    10_000,
  );
  const keys = useData(
    async (abort) => (may('keys:read') ? (await call('keys', { abort, query: { limit: 1_000 } })).data : []),
    [],
  );
  const nameOf = ({ key_id: id, route }) => {
    if (by === 'route') return KINDS[route];
    return id === null ? 'Other keys' : (keys.value?.find((key) => key.key_id === id)?.name ?? `Key ${id}`);
  };
  return html`<section class="part"><div class="row"><h2>Days</h2><span class="push">
    <${Choice} label="Divide by" options=${[
      ['key', 'By key'],
      ['route', 'By kind'],
    ]} value=${by} pick=${setBy} /></span></div>
    <${Loaded} data=${days}>${({ month, data, counted_from: from }) => {
      const documents = sums(data, ({ date }) => date);
      const most = Math.max(1, ...Object.values(documents).map((one) => one.documents));
      const used = Object.entries(sums(data, nameOf)).sort(([, a], [, b]) => b.documents - a.documents);
      return html`<div class="bins days">${datesOf(month).map((date) => {
        const count = documents[date]?.documents ?? 0;
        return html`<span role="img" title=${`${date}: ${n(count)} documents`} aria-label=${`${date}: ${n(count)} documents`}>
          <i vars=${{ '--h': count && Math.max(0.04, count / most) }}></i></span>`;
      })}</div>
      <table class="list"><thead><tr><th>${by === 'key' ? 'Key' : 'Kind'}</th><th class="num">Documents</th>
        <th class="num">From the cache</th><th class="num">Calls</th><th class="num">Rejected</th><th class="num">Cost</th></tr></thead>
        <tbody>${used.map(
          ([name, one]) => html`<tr key=${name}><td>${name}</td><td class="num" data-label="Documents">${n(one.documents)}</td>
          <td class="num" data-label="From the cache">${n(one.cached)}</td><td class="num" data-label="Calls">${n(one.calls)}</td>
          <td class="num" data-label="Rejected">${n(one.refused)}</td>
          <td class="num" data-label="Cost">${money(one.cost_micros / 10_000)}</td></tr>`,
        )}
          ${used.length === 0 && html`<tr><td colspan="6">Nothing was used.</td></tr>`}</tbody></table>
      ${from.slice(0, 7) >= month && html`<p class="quiet small">Counted from ${when(from)}.</p>`}`;
    }}<//></section>`;
}

const KINDS = { scan: 'Scans', job: 'Jobs', other: 'Other work' };
const FIGURES = ['documents', 'cached', 'calls', 'refused', 'cost_micros'];
/** The sums of all rows that have the same name. */
function sums(rows, nameOf) {
  const found = {};
  for (const row of rows) {
    const sum = (found[nameOf(row)] ??= Object.fromEntries(FIGURES.map((figure) => [figure, 0])));
    for (const figure of FIGURES) sum[figure] += row[figure];
  }
  return found;
}
/** The month before one such as `2026-11`. */
const before = (month) => new Date(Date.parse(`${month}-01`) - 1).toISOString().slice(0, 7);

/** The monthly limit that is used up before its month is over, at the rate of the month so far. */
function endsFirst(limits) {
  const ends = limits
    .filter(({ policy, used }) => OF_A_MONTH.includes(policy) && used > 0)
    .map((limit) => {
      const over = Date.parse(limit.reset_at);
      const began = new Date(over);
      began.setMonth(began.getMonth() - 1);
      const at = began.getTime() + ((Date.now() - began) / limit.used) * limit.limit;
      return { policy: limit.policy, at, isEarly: at < over };
    });
  return ends.filter(({ isEarly }) => isEarly).sort((a, b) => a.at - b.at)[0] ?? null;
}

const Limits = ({ all }) =>
  all.length === 0
    ? html`<p class="quiet">No limit is in force: requests are never rejected for their number.</p>`
    : html`<table class="list"><thead><tr><th>Limit</th><th>Used, and reserved</th><th class="num">Left</th>
      <th>Full again</th></tr></thead><tbody>${all.map(
        (limit) => html`<tr>
      <td>${NAMES[limit.policy]}${limit.shadow && html` <span class="tag">shadow mode</span>`}<br />
        <span class="id quiet">${limit.policy}</span></td>
      <td class="gauge">
        <${Bar} label=${`${amount(limit, limit.used)} used, ${amount(limit, limit.reserved)} reserved, ${amount(limit, limit.remaining)} left`}
        parts=${[
          [limit.used / most(limit), 'used'],
          [limit.reserved / most(limit), 'held'],
        ]} /></td>
      <td class="num" data-label="Left"><b>${amount(limit, limit.remaining)}</b><br />
        <span class="quiet small">of ${amount(limit, most(limit))}</span></td>
      <td class="quiet" data-label="Full again">${limit.used + limit.reserved ? when(limit.reset_at) : 'now'}</td></tr>`,
      )}</tbody></table>`;

/** Asks the API what its limits would say. Asking spends nothing. */
function Explain() {
  const [kind, setKind] = useState('scan');
  const [at, setAt] = useState(6);
  const asked = useSettled(at);
  const units = STEPS[at];
  const answer = useData(
    (abort) => call('explain', { abort, body: { route: ROUTES[kind], units: STEPS[asked] } }),
    [kind, asked],
    5_000,
  );
  const sizes = { scan: 1_000, job: 10_000 };
  const isTooLarge = STEPS[asked] > sizes[kind];
  return html`<section class="explain"><h2>Would it pass?</h2>
    <div class="row"><${Choice} label="Request" options=${[
      ['scan', 'A scan'],
      ['job', 'A job'],
    ]} value=${kind} pick=${setKind} /><span>of <output>${n(units)}</output> documents</span></div>
    <input type="range" min="0" max=${STEPS.length - 1} value=${at} aria-label="Documents" aria-valuetext=${n(units)} onInput=${(event) => setAt(Number(event.target.value))} />
    <${Loaded} data=${answer}>${({ allowed, rules }) => {
      const no = rules.find((rule) => !rule.allowed);
      return html`<div role="status" class=${`answer ${allowed && !isTooLarge ? '' : 'no'}`}>${
        isTooLarge
          ? html`<b>No.</b> A ${kind} has at most ${n(sizes[kind])} documents.`
          : allowed
            ? html`<b>Yes.</b> ${rules.length ? 'Every limit has room.' : 'No limit applies.'}`
            : html`<b>No.</b> ${NAMES[no.policy]}: ${amount(no, no.remaining)} left, ${amount(no, no.cost)} needed.${no.used + no.reserved > 0 && ` Full again: ${when(no.reset_at)}.`}`
      }</div>
      <ul class="rules">${rules.map(
        (rule) => html`<li class=${rule.allowed ? '' : 'bad'}><span aria-hidden="true">${rule.allowed ? '✓' : '✕'}</span>
        <span>${NAMES[rule.policy] ?? rule.policy}<span class="sr">${rule.allowed ? ' allows it' : ' rejects it'}</span></span>
          <span class="quiet">${amount(rule, rule.cost)} of ${amount(rule, rule.remaining)}</span></li>`,
      )}</ul>`;
    }}<//>
    <p class="quiet small">Asking spends nothing.</p></section>`;
}
