// The resources that a tenant took beside its money, on its page for operators, with credits and the closing of a period.
import { call, choose } from '../api.js';
import { Amount, amountOf } from '../billing/fields.js';
import { meterName } from '../billing/words.js';
import { useRoute, write } from '../lists.js';
import {
  Choice,
  Facts,
  Field,
  Loaded,
  PERIODS,
  ask,
  bytes,
  currency,
  html,
  money,
  n,
  span,
  tell,
  useData,
} from '../parts.js';
import { word } from '../people/common.js';
import { useState } from '../vendor.js';
import { button } from './settings.js';

/** @import { Row } from '../lists.js' */

/** @param {{ tenant: Row }} props */
export function Costs({ tenant }) {
  const [period, setPeriod] = useState('current_month');
  const costs = useRoute('costs', { path: { id: tenant.id }, query: { period } });
  return html`<section class="part"><div class="row"><h2>Costs and payments</h2>
      <span class="push"><${Choice} label="Period" options=${PERIODS} value=${period} pick=${setPeriod} /></span></div>
    <${Loaded} data=${costs}>${(/** @type {Row} */ all) =>
      html`<div class="columns"><${Facts} rows=${resources(all)} /><${Facts} rows=${[
        ['Price of the usage', money(all.usage_minor)],
        ['Invoiced, before credits', money(all.invoiced_minor)],
        ['Paid', money(all.paid_minor)],
      ]} /></div>`}<//>
    <p class="quiet small filters">Nodes report CPU time and bytes once a minute.</p>
    <div class="row">${currency.value && button('Give a credit', () => grant(tenant), 'button')}${button('Close the period', () => close(tenant), 'button')}
      <a href="#/billing" onClick=${() => choose(tenant)}>See its invoices</a><a href=${`#/books/${tenant.id}`}>Tax and corrections</a></div></section>`;
}

/** The money that a deletion leaves unsettled. @param {{ id: string }} props */
export function Unsettled({ id }) {
  /** @param {AbortSignal} abort */
  const load = async (abort) => {
    const options = { abort, tenant: id };
    const [account, draft, credits] = await Promise.all([
      call('account', options),
      call('upcomingInvoice', options),
      call('credits', options),
    ]);
    return [
      ['Open invoices', money(account.open_minor)],
      ['Not invoiced yet', money(draft.subtotal_minor + draft.tax_minor)],
      ['Balance of credits', `${money(credits.balance_minor)}, of which ${money(account.prepaid_minor)} is prepaid`],
    ];
  };
  return html`<${Loaded} data=${useData(load, [currency.value])}>${(
    /** @type {Row} */ rows,
  ) => html`<${Facts} rows=${rows} />
    <p>Its invoices, payments and balance stay in the books. The deletion refunds nothing.</p>`}<//>`;
}

/** @param {Row} costs */
const resources = (costs) => [
  ['CPU time', costs.cpu_ms < 1_000 ? `${costs.cpu_ms} ms` : span(costs.cpu_ms)],
  ['Bytes of requests', bytes(costs.request_bytes)],
  ['Bytes of responses', bytes(costs.response_bytes)],
  ...Object.entries(costs.meters).map(([meter, count]) => count > 0 && [meterName(meter), n(count)]),
];

/** @param {Row} tenant */
function grant({ id, name }) {
  /** @param {FormData} form */
  const bodyOf = (form) => ({
    amount_minor: amountOf(form),
    reason: String(form.get('reason')).trim(),
    expires_at: form.get('expires') ? `${form.get('expires')}T00:00:00Z` : undefined,
  });
  ask(
    `Credit for ${name}`,
    html`<p>It pays for open invoices, and then for later ones. It cannot be taken back.</p>
    <${Amount} label="Amount" min=${1} required autofocus />
    <${Field} label="Reason, which the tenant sees" name="reason" maxlength="200" required />
    <${Field} label="Expires at 00:00 UTC on (never, if empty)" name="expires" type="date" />`,
    {
      act: 'Give the credit',
      command: (/** @type {FormData} */ form) => {
        const { amount_minor: minor, reason, expires_at: end } = bodyOf(form);
        return `skep credit grant ${id} ${minor || 'AMOUNT'} --reason ${word(reason || 'TEXT')}${end ? ` --expires-at ${end}` : ''}`;
      },
      done: (/** @type {FormData} */ form) =>
        write(
          'grantCredit',
          { path: { id }, body: bodyOf(form) },
          `${name} has a credit of ${money(bodyOf(form).amount_minor)}`,
        ),
    },
  );
}

/** @param {Row} tenant */
const close = ({ id, name }) =>
  ask(
    `Close the period of ${name}?`,
    html`<p>The upcoming invoice becomes final, and credits pay for it.
  Tiers and limits go on until the month ends. This cannot be undone.</p>`,
    {
      act: 'Close the period',
      grave: true,
      command: `skep invoice close ${id}`,
      done: async () => {
        const { total, status } = await write('closePeriod', { path: { id }, body: {} });
        tell(`The invoice of ${money(total.amount_minor)} is ${status}`);
      },
    },
  );
