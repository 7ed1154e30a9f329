// Tenants: what each uses, and what an operator can do with them. `#/tenants/ID` is one tenant.
import { call, choose, session } from '../api.js';
import {
  Bar, Blank, Choice, Command, Copy, Facts, Field, Head, Loaded, Select, State, ask, attempt, csv, day, download, html,
  listOf, minorUnits, money, n, secret, some, tell, useData, useSettled, when,
} from '../parts.js';
import { Costs, Unsettled } from '../tenants/costs.js';
import { Config, Flags } from '../tenants/settings.js';
import { useState } from '../vendor.js';
import { AddressField, KeyTable, create as createKey } from './keys.js';
import { DEFAULTS, LIMITS, LimitFields, limitsOf, shown } from './plans.js';

/** Choices that are statuses. */
const STATUSES = ['trial', 'suspended'];
const LOOKS = { active: 'on', trial: 'on', suspended: 'off', expired: 'wait' };
const NEAR = 0.9;
const SHOWN = 50;
const LIST_MAX = 1_000;

export default function Tenants({ rest: [id] }) {
  return id ? html`<${One} id=${id} />` : html`<${List} />`;
}

/** What the columns are sorted by in the API. */
const SORTS = { name: 'name', plan: 'plan', status: 'status', used: 'documents', created_at: 'created_at' };
const isNear = ({ usage: { quota_limit: quota, quota_remaining: left } }) => quota && 1 - left / quota > NEAR;

/** The first tenants of a list, at least `most` if there are so many, with their usage. */
async function first(query, matches, most, abort) {
  const found = [];
  let cursor;
  do {
    const page = await call('tenants', { abort, query: { ...query, include: 'usage', cursor } });
    found.push(...page.data.filter(matches));
    cursor = page.next_cursor;
  } while (cursor && found.length < most);
  return { found, hasMore: Boolean(cursor) };
}

function Quota({ usage }) {
  if (!usage) return html`<div class="quota"><span></span><span class="quiet">…</span></div>`;
  const { quota_limit: quota, quota_remaining: left, documents_scanned: documents } = usage;
  const used = quota === null ? documents : quota - left;
  return html`<div class="quota">${
    quota === null
      ? html`<span class="quiet small">no limit</span>`
      : html`<${Bar} thin label=${`${n(used)} of ${n(quota)} documents`} parts=${[[used / Math.max(1, quota), left ? 'used' : 'over']]} />`
  }<span class=${quota !== null && used / quota > NEAR ? 'warm' : ''}>${n(used)}</span></div>`;
}

function List() {
  const [kind, setKind] = useState('all');
  const [words, setWords] = useState('');
  const [by, setBy] = useState(['created_at', -1]);
  const [most, setMost] = useState(SHOWN);
  const [chosen, setChosen] = useState([]);
  const [key, way] = by;
  const wanted = useSettled(words.trim());
  const query = {
    query: wanted,
    status: STATUSES.includes(kind) ? kind : undefined,
    sort: SORTS[key],
    order: way > 0 ? 'asc' : 'desc',
  };
  const matches = (one) => kind !== 'near' || isNear(one);
  const tenants = useData(
    (abort) => first({ ...query, limit: kind === 'near' ? LIST_MAX : Math.min(most, LIST_MAX) }, matches, most, abort),
    [JSON.stringify(query), kind, most],
    10_000,
  );
  const { found = [], hasMore } = tenants.value ?? {};
  const isAll = kind === 'all' && !wanted;
  const heading = (name, text, type = '') =>
    html`<th class=${type} aria-sort=${key === name ? (way > 0 ? 'ascending' : 'descending') : 'none'}>
      <button type="button" onClick=${() => setBy([name, key === name ? -way : 1])}>${text}${key === name ? (way > 0 ? ' ↑' : ' ↓') : ''}</button></th>`;
  const tick = (one) => (event) =>
    setChosen(event.target.checked ? [...chosen, one] : chosen.filter(({ id }) => id !== one.id));
  const done = () => {
    setChosen([]);
    tenants.reload();
  };
  const save = () =>
    attempt(async () => {
      const { found: all } = await first({ ...query, limit: LIST_MAX }, matches, Infinity);
      download(
        'tenants.csv',
        csv(
          ['id', 'name', 'plan', 'status', 'documents this month', `${minorUnits()} this month`, 'shard', 'created'],
          all.map((one) => [
            one.id,
            one.name,
            one.plan,
            one.status,
            one.usage.documents_scanned,
            one.usage.cost.amount_minor,
            one.shard,
            one.created_at,
          ]),
        ),
        'text/csv',
      );
    });
  return html`<${Head} title="Tenants" text=${tenants.value && isAll && !hasMore && `${some(found.length, 'tenant')}.`}>
    <button type="button" class="button" onClick=${save}>Download CSV</button>
    <button type="button" data-needs="tenants" class="button main" onClick=${() => create(tenants.reload)}>New tenant</button><//>
    <div class="row filters"><${Choice} label="Which tenants" options=${[
      ['all', 'All'],
      ['near', 'Near their limit'],
      ['trial', 'Trial'],
      ['suspended', 'Suspended'],
    ]} value=${kind} pick=${setKind} />
      <div class="find">
        <input type="search" class="field" placeholder="Name, domain or id" aria-label="Find a tenant" value=${words} onInput=${(event) => setWords(event.target.value)} /></div>
      ${chosen.length > 0 && html`<b>${chosen.length} chosen</b>
        <button type="button" data-needs="tenants" class="button grave" onClick=${() => suspend(chosen, done)}>Suspend</button>
        <button type="button" class="button" onClick=${() => setChosen([])}>Choose none</button>`}</div>
    <${Loaded} data=${tenants}>${() =>
      found.length === 0 && isAll
        ? html`<${Blank} title="No tenants yet">
          <p>A tenant has its own keys, limits and bill, and sees nothing of the others.</p>
          <${Command} text="skep tenant create acme --plan starter" /><//>`
        : html`
      <div class="wide"><table class="list"><thead><tr><th>
        <span class="sr">Choose</span></th>${heading('name', 'Tenant')}${heading('plan', 'Plan')}${heading('status', 'Status')}${heading('used', 'Documents this month')}<th class="num">Shard</th>${heading('created_at', 'Created')}</tr></thead>
        <tbody>${found.map(
          (one) => html`<tr key=${one.id}><td class="tick">
            <input type="checkbox" aria-label=${`Choose ${one.name}`} checked=${chosen.some(({ id }) => id === one.id)} onChange=${tick(one)} /></td>
          <td><a class="name" href=${`#/tenants/${one.id}`}>${one.name}</a></td><td data-label="Plan">${one.plan}</td>
            <td data-label="Status"><${State} is=${LOOKS[one.status]}>${one.status}<//></td>
          <td data-label="Documents"><${Quota} usage=${one.usage} /></td>
            <td data-label="Shard" class="num">${one.shard}</td>
            <td data-label="Created">${day(one.created_at)}</td></tr>`,
        )}
          ${
            found.length === 0 &&
            html`<tr><td colspan="7">No tenant matches. <button type="button" class="link" onClick=${() => {
              setWords('');
              setKind('all');
            }}>Show all</button></td></tr>`
          }</tbody></table></div>
      ${hasMore && html`<p class="pages">
        <button type="button" class="button" onClick=${() => setMost(most + SHOWN)}>Show more</button></p>`}`}<//>`;
}

const names = (tenants) => tenants.map(({ name }) => name).join(', ');
const suspend = (tenants, done) =>
  ask(
    `Suspend ${tenants.length > 1 ? `${tenants.length} tenants` : tenants[0].name}?`,
    html`<p>Every node rejects the keys of ${names(tenants)} as soon as this is answered. Running jobs wait. Nothing is deleted.</p>`,
    {
      act: 'Suspend',
      grave: true,
      command:
        tenants.length > 1
          ? `for id in ${tenants.map(({ id }) => id).join(' ')}; do skep tenant suspend $id; done`
          : `skep tenant suspend ${tenants[0].id}`,
      done: async () => {
        for (const { id } of tenants) await call('suspend', { path: { id } });
        done();
        tell(`Suspended: ${names(tenants)}`);
      },
    },
  );

async function create(reload) {
  const plans = await call('plans').then(
    ({ data }) => data.map(({ name }) => name),
    () => ['trial'],
  );
  /** @type {string[]} */
  const regions = await call('regions').then(
    ({ data }) => data.map(({ name }) => name),
    () => [],
  );
  ask(
    'New tenant',
    html`<${Field} label="Name" name="name" required maxlength="200" autofocus />
      <${Select} name="plan" label="Plan" value=${plans.includes('starter') ? 'starter' : plans[0]} options=${plans} />
      ${regions.length > 0 && html`<${Select} name="region" label="Region, which cannot be changed later" options=${[['', 'None'], ...regions.map((name) => [name, name])]} />`}
    <${Field} label="Time zone, in which its days and months begin (UTC, if empty)" name="zone" placeholder="Europe/Berlin" />`,
    {
      act: 'Create',
      command: (form) => `skep tenant create NAME --plan ${form.get('plan')}${form.get('region') ? ` --region ${form.get('region')}` : ''}`,
      done: async (form) => {
        const region = form.get('region');
        const zone = form.get('zone').trim();
        const made = await call('createTenant', {
          body: { name: form.get('name').trim(), plan: form.get('plan'), ...(zone && { time_zone: zone }), ...(region && { region }) },
        });
        reload();
        if (!session.value.tenant) choose(made);
        setTimeout(() =>
          secret(`${made.name} is ready`, 'This is its first key. Store it now. It is shown only once.', made.api_key),
        );
      },
    },
  );
}

// One tenant.

function One({ id }) {
  const tenant = useData((abort) => call('tenant', { abort, path: { id } }), [id], 5_000);
  const plans = useData(async (abort) => (await call('plans', { abort })).data, []);
  const usage = useData((abort) => call('usage', { abort, tenant: id }), [id], 5_000);
  const queue = useData((abort) => call('queue', { abort, tenant: id }), [id], 5_000);
  const keys = useData((abort) => call('keys', { abort, tenant: id, query: { limit: 1000 } }), [id], 10_000);
  return html`<${Loaded} data=${tenant}>${(one) => {
    const plan = plans.value?.find(({ name }) => name === one.plan);
    // The API does not say which limits are overrides; a limit that differs from the plan's is one.
    const own = plan
      ? Object.fromEntries(
          Object.keys(LIMITS)
            .filter((name) => one.limits[name] !== plan[name])
            .map((name) => [name, one.limits[name]]),
        )
      : {};
    const change = (route, told) => async () => {
      await call(route, { path: { id } });
      tenant.reload();
      tell(told);
    };
    return html`<${Head} title=${one.name} text=${html`<span class="row">
      <${State} is=${LOOKS[one.status]}>${one.status}<//> <span class="id">${id}</span> <${Copy} text=${id} what="Tenant id" /></span>`}>
        <button type="button" class="button main" onClick=${() => {
          choose(one);
          location.hash = '#/usage';
        }}>See what it sees</button>
        ${
          one.status === 'suspended'
            ? html`<button type="button" data-needs="tenants" class="button" onClick=${() => ask(`Resume ${one.name}`, html`<p>Its keys work again on every node, and its jobs go on.</p>`, { act: 'Resume', command: `skep tenant resume ${id}`, done: change('resume', `${one.name} is active again`) })}>Resume</button>`
            : html`<button type="button" data-needs="tenants" class="button grave" onClick=${() => suspend([one], tenant.reload)}>Suspend</button>`
        }
        <button type="button" data-needs="tenants" class="button grave" onClick=${() => remove(one)}>Delete</button><//>
      <div class="columns"><section><h2>This month</h2><${Quota} usage=${usage.value} /><${Facts} rows=${[
        ['Cost', usage.value ? money(usage.value.cost.amount_minor) : '…'],
        ['Waiting', queue.value ? some(queue.value.documents_waiting, 'document') : '…'],
        ['Shard', one.shard],
        ['Created', when(one.created_at)],
        one.trial_ends_at && ['Trial ends', when(one.trial_ends_at)],
        ['Time zone', one.time_zone ?? 'UTC'],
        ['Model', one.model ?? 'as the plan says'],
        ['Domain', one.domain ?? 'none'],
        one.region && ['Region', one.region],
        ['Allowed addresses', one.ip_allow?.join(', ') || 'all'],
      ]} />
          <p><button type="button" data-needs="tenants" class="link" onClick=${() => rename(one, tenant.reload)}>Change name, time zone, domain or addresses</button></p></section>
        <section><div class="row"><h2>Limits</h2>
          <button type="button" data-needs="tenants" class="button push" disabled=${!plan} onClick=${() => setPlan(one, plans.value, own, tenant.reload)}>Change plan or limits</button></div>
          <p class="quiet">Plan ${one.plan}. ${Object.keys(own).length ? 'Bold limits are overrides. The others come from the plan.' : 'All limits come from the plan.'}</p>
          <${Facts} rows=${Object.entries(LIMITS).map(([name, label]) => [label, name in own ? html`<b>${shown(one.limits[name] ?? DEFAULTS[name])}</b>` : shown(one.limits[name] ?? DEFAULTS[name])])} /></section></div>
      <${Costs} tenant=${one} />
      <section class="part"><div class="row"><h2>Keys</h2>
        <button type="button" data-needs="tenants" class="button push" onClick=${() => createKey(keys.reload, id)}>New key</button></div>
        <${Loaded} data=${keys}>${({ data }) => html`<${KeyTable} keys=${data} reload=${keys.reload} tenant=${id} />`}<//></section>
      <div class="columns part"><${Flags} id=${id} /><${Config} id=${id} /></div>`;
  }}<//>`;
}

const rename = (one, reload) =>
  ask(
    `Change ${one.name}`,
    html`<${Field} label="Name" name="name" required maxlength="200" defaultValue=${one.name} />
      <${Field} label="Time zone (UTC, if empty)" name="zone" defaultValue=${one.time_zone ?? ''} />
      <${Field} label="Domain, which leads to its single sign-on (none, if empty)" name="domain" placeholder="example.com" defaultValue=${one.domain ?? ''} />
      <${AddressField} addresses=${one.ip_allow} />`,
    {
      act: 'Change',
      command: `skep tenant update ${one.id} --name NAME --time-zone ZONE`,
      done: async (form) => {
        const domain = form.get('domain').trim() || null;
        const addresses = listOf(form.get('addresses'));
        await call('changeTenant', {
          path: { id: one.id },
          headers: { 'If-Match': `"${one.version}"` },
          body: {
            name: form.get('name').trim(),
            time_zone: form.get('zone').trim() || null,
            // An older tenant may have a domain that the API no longer accepts.
            ...(domain !== (one.domain ?? null) && { domain }),
            ...(addresses.join() !== (one.ip_allow ?? []).join() && { ip_allow: addresses }),
          },
        });
        reload();
        tell('The tenant is changed');
      },
    },
  );

const setPlan = (one, plans, own, reload) =>
  ask(
    `Plan and limits of ${one.name}`,
    html`<${Select} name="plan" label="Plan" value=${one.plan} options=${plans.map(({ name }) => name)} />
  <p class="quiet">A value here overrides that of the plan. An empty field keeps that of the plan.</p>
  <${LimitFields} limits=${Object.fromEntries(Object.entries(own).map(([name, value]) => [name, value ?? 'unlimited']))} base=${plans.find(({ name }) => name === one.plan)} />`,
    {
      act: 'Change',
      command: (form) =>
        `skep tenant plan ${one.id} ${form.get('plan')}${Object.entries(limitsOf(form))
          .map(([name, value]) => ` --${name.replaceAll('_', '-')} ${value ?? 'unlimited'}`)
          .join('')}`,
      done: async (form) => {
        const shadow =
          one.limits.shadow.join() === plans.find(({ name }) => name === one.plan).shadow.join()
            ? {}
            : { shadow: one.limits.shadow };
        await call('setPlan', {
          path: { id: one.id },
          headers: { 'If-Match': `"${one.version}"` },
          body: { plan: form.get('plan'), overrides: { ...limitsOf(form), ...shadow } },
        });
        reload();
        tell(`${one.name} is on ${form.get('plan')}`);
      },
    },
  );

const remove = (one) =>
  ask(
    `Delete ${one.name}?`,
    html`<p>Its keys, jobs, results and audit are deleted. This cannot be undone.</p><${Unsettled} id=${one.id} />
      <${Field} label=${`Write ${one.name} to confirm`} name="name" required autocomplete="off" />`,
    {
      act: `Delete ${one.name}`,
      grave: true,
      command: `skep tenant delete ${one.id}`,
      done: async (form) => {
        if (form.get('name').trim() !== one.name) throw new Error('The name is not the same.');
        await call('deleteTenant', { path: { id: one.id } });
        if (session.value.tenant?.id === one.id)
          session.value = {
            ...session.value,
            tenant: (await call('tenants', { query: { limit: 1 } })).data[0] ?? null,
          };
        location.hash = '#/tenants';
        tell(`${one.name} is deleted`);
      },
    },
  );
