// Plans side by side: limits, prices and features, and the way to change one with all its tenants.
import { call } from '../api.js';
import { Amount, amountOf } from '../billing/fields.js';
import { METERS, price, steps } from '../billing/words.js';
import { Field, Head, Loaded, Ticks, ask, bytes, html, listOf, minorUnits, money, n, soft, some, tell, useData } from '../parts.js';

/** Limits of a plan or of one tenant; null is unlimited. */
export const LIMITS = {
  rate: 'Requests a second',
  burst: 'Requests in a burst',
  key_rate: 'Requests a second, one key',
  key_burst: 'Requests in a burst, one key',
  user_rate: 'Requests a second, one user',
  user_burst: 'Requests in a burst, one user',
  per_minute: 'Requests a minute',
  per_day: 'Requests a day',
  per_month: 'Documents a month',
  get budget() {
    return `Budget a month, in ${minorUnits()}`;
  },
  concurrency: 'Requests at the same time',
  max_documents: 'Documents in one request',
  max_bytes: 'Bytes in one request',
  max_backlog: 'Documents that wait in jobs',
  max_running: 'Tasks that run at the same time',
  weight: 'Weight beside other tenants',
  max_stored_bytes: 'Bytes that a tenant stores',
  retention_days: 'Days for which finished jobs are kept',
  events_retention_days: 'Days for which events are kept',
  questions_retention_days: 'Days for which questions are kept',
};
/** Limits that have a value even if none is set. */
export const DEFAULTS = { events_retention_days: 7, questions_retention_days: 30 };
const POLICIES = ['rate', 'key_rate', 'per_minute', 'per_day', 'per_month', 'concurrency', 'budget', 'user_rate'];
/** Parts of the API that a plan can close. */
export const FEATURES = ['jobs', 'documents', 'answers', 'extract', 'analyses', 'webhooks', 'pipelines'];
const OTHERS = {
  base_minor: 'Base fee a month',
  unit_price_micros: 'Price of a document',
  cached_price_micros: 'Price from the cache',
  priority_percent: 'Price of jobs by priority',
  trial_days: 'Trial, in days',
  features: 'Features',
  disabled_features: 'Closed features',
  shadow: 'In shadow mode',
  models: 'Models',
};

/** A limit in words. */
export const shown = (value) =>
  value === null || value === undefined ? html`<span class="quiet">unlimited</span>` : n(value);
const other = (name, value) => {
  if (name.endsWith('_micros')) return price(value);
  if (name === 'base_minor' && value) return money(value);
  if (name === 'priority_percent' && value) return Object.entries(value).map(([priority, percent]) => html`<div>${priority} ${n(percent)} %</div>`);
  if (Array.isArray(value)) return value.length > 0 ? soft(value.join(', ')) : html`<span class="quiet">none</span>`;
  return value ?? html`<span class="quiet">${name === 'models' ? 'all' : 'none'}</span>`;
};

export default function Plans() {
  const plans = useData(async (abort) => (await call('plans', { abort })).data, [], 10_000);
  const tenants = useData(async (abort) => (await call('tenants', { abort, query: { limit: 1000 } })).data, []);
  const on = (plan) => (tenants.value ?? []).filter((tenant) => tenant.plan === plan.name).length;
  return html`<${Head} title="Plans" text="Limits, prices and features. New limits are in force at once. Paying customers get new prices after a notice.">
    <button type="button" data-needs="tenants" class="button main" onClick=${() => create(plans)}>New plan</button><//>
    <${Loaded} data=${plans}>${(all) => html`<div class="wide" tabindex="0" role="region" aria-label="Plans side by side"><table class="plans"><thead>
      <tr><th>Limit</th>${all.map((plan) => html`<th class="num"><b>${plan.name}</b></th>`)}</tr></thead>
      <tbody><tr><th scope="row">Tenants</th>${all.map((plan) => html`<td class="num">${tenants.value ? n(on(plan)) : '…'}</td>`)}</tr>
        ${Object.entries(LIMITS).map(([name, label]) => html`<tr>
          <th scope="row">${label}</th>${all.map((plan) => html`<td class="num">${name.endsWith('_bytes') && plan[name] ? html`<span title=${n(plan[name])}>${bytes(plan[name])}</span>` : shown(plan[name] ?? DEFAULTS[name])}</td>`)}</tr>`)}
        ${Object.entries(OTHERS).map(([name, label]) => html`<tr>
          <th scope="row">${label}</th>${all.map((plan) => html`<td class="num">${other(name, plan[name])}</td>`)}</tr>`)}
        ${Object.entries(METERS).filter(([meter]) => all.some((plan) => plan.prices?.[meter])).map(([meter, label]) => html`<tr>
          <th scope="row">${label}: price</th>${all.map((plan) => html`<td class="num">${plan.prices?.[meter] ? steps(plan.prices[meter]) : html`<span class="quiet">not set</span>`}</td>`)}</tr>`)}
        <tr><th scope="row"><span class="sr">Actions</span></th>${all.map((plan) => html`<td class="num">
          <button type="button" data-needs="tenants" class="link" aria-label=${`Change ${plan.name}`} onClick=${() => change(plan, on(plan), plans)}>Change</button></td>`)}</tr></tbody></table></div>`}<//>`;
}

/** Fields for all limits. `base` shows what an empty field means. */
export const LimitFields = ({ limits, base }) =>
  html`<div class="fields">${Object.entries(LIMITS).map(
    ([name, label]) => html`
  <${Field} label=${label} name=${name} inputmode="numeric" pattern="[0-9]+|unlimited" defaultValue=${limits[name] ?? ''} placeholder=${base ? `${base[name] ?? DEFAULTS[name] ?? 'unlimited'}, as the plan` : DEFAULTS[name] ?? 'unlimited'} />`,
  )}</div>`;

/** The limits of a form: what is empty is left out. */
export const limitsOf = (form) =>
  Object.fromEntries(
    Object.keys(LIMITS)
      .map((name) => [name, form.get(name).trim()])
      .filter(([, text]) => text)
      .map(([name, text]) => [name, text === 'unlimited' ? null : Number(text)]),
  );

const create = (plans) =>
  ask(
    'New plan',
    html`<${Field} label="Name" name="name" required maxlength="200" autofocus />
      <p class="quiet">It begins without limits and prices. Change it afterwards.</p>`,
    {
      act: 'Create',
      command: 'skep plan set NAME',
      done: async (form) => {
        const name = form.get('name').trim();
        if (plans.value?.some((plan) => plan.name === name)) throw new Error('There is a plan of this name.');
        await call('putPlan', { path: { name }, body: {} });
        plans.reload();
        tell(`Plan ${name} is there`);
      },
    },
  );

function change(plan, tenants, plans) {
  const words = (value) => (value ?? []).join(', ');
  ask(
    `Change ${plan.name}`,
    html`<p>${some(tenants, 'tenant')} on this plan. The new limits are in force on every node when this is answered.</p>
      <${LimitFields} limits=${plan} />
    <div class="fields">
      <${Amount} label="Base fee a month" name="base_minor" amount=${plan.base_minor} />
      <${Amount} label="Price of a document" name="unit_price_micros" amount=${plan.unit_price_micros} />
      <${Amount} label="Price from the cache" name="cached_price_micros" amount=${plan.cached_price_micros} />
      <${Field} label="Features, separated by commas" name="features" defaultValue=${words(plan.features)} />
        <${Field} label="Trial, in days" name="trial_days" type="number" min="0" defaultValue=${plan.trial_days ?? ''} /></div>
    ${(plan.prices || plan.priority_percent) && html`<p class="quiet">The prices of meters and of priorities stay as they are. The command below changes them.</p>`}
    <${Ticks} label="Closed features: tenants can only read and delete there" name="disabled_features" options=${FEATURES} chosen=${plan.disabled_features ?? []} />
    <${Ticks} label="Shadow mode: these limits count and never reject" name="shadow" options=${POLICIES} chosen=${plan.shadow} />`,
    {
      act: 'Change the plan',
      command: `skep plan set '${plan.name.replaceAll("'", `'\\''`)}' --file -`,
      done: async (form) => {
        const number = (name) => (form.get(name) === '' ? null : Number(form.get(name)));
        // The call replaces the whole plan, so what has no field here is sent as it was.
        const body = {
          ...limitsOf(form),
          shadow: form.getAll('shadow'),
          unit_price_micros: amountOf(form, 'unit_price_micros') ?? 0,
          cached_price_micros: amountOf(form, 'cached_price_micros') ?? 0,
          features: listOf(form.get('features')),
          disabled_features: form.getAll('disabled_features'),
          trial_days: number('trial_days'),
          base_minor: amountOf(form, 'base_minor') ?? undefined,
          priority_percent: plan.priority_percent,
          prices: plan.prices,
          models: plan.models,
          default_model: plan.default_model,
        };
        await call('putPlan', { path: { name: plan.name }, body, headers: { 'If-Match': `"${plan.version}"` } });
        plans.reload();
        tell(`Plan ${plan.name} is changed`);
      },
    },
  );
}
