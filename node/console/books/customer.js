// One customer of the books, also a deleted one: its tax, its invoices and payments, and their corrections.
import { call } from '../api.js';
import { Amount, amountOf, partyFields, partyLines, partyOf } from '../billing/fields.js';
import { balances, moment, statusOf } from '../billing/words.js';
import { quiet, useRoute, write } from '../lists.js';
import { Facts, Field, Head, Loaded, ask, html } from '../parts.js';
import { Tick, textOf } from '../people/common.js';
import { button } from '../tenants/settings.js';
import { BookList } from './lists.js';

/** @import { Row } from '../lists.js' */

const CORRECTIONS = {
  void: {
    act: 'Void',
    text: 'The invoice is no longer owed. Money and credits that have paid it go back to the balance.',
  },
  credit: { act: 'Credit', text: 'The customer owes this much less for the invoice.' },
  payment: {
    act: 'Book a payment',
    text: 'For money that has come without the provider, such as a bank transfer. It pays open invoices, and the rest is prepaid.',
  },
  refund: {
    act: 'Refund',
    text: 'Stripe sends back money that has come through it. Any other refund is only booked, and you send the money yourself.',
  },
};

/** @param {{ id: string }} props */
export function Customer({ id }) {
  const data = useRoute('customer', { path: { id } });
  const one = data.value;
  const query = { customer: id };
  return html`<${Head} title=${one?.name ?? 'Customer'} text=${one && html`<span class="row">${statusOf(one)} <span class="id wrap">${id}</span></span>`}>
      ${one && [button('Change tax and address', () => change(one), 'button'), button('Book a payment', () => correct('payment', { tenant: id, name: one.name }), 'button')]}
      ${one?.plan && html`<a class="button" href=${`#/tenants/${id}`}>Tenant</a>`}<//>
    <${Loaded} data=${data}>${() => html`<dl class="figures">${balances(one)}</dl><${Facts} rows=${facts(one)} />
      <${BookList} title="Invoices" route="bookInvoices" query=${query} actions=${invoiceActions} />
      <${BookList} title="Payments" route="bookPayments" query=${query} actions=${paymentActions} />
      <${BookList} title="Entries" route="bookEntries" query=${query} />`}<//>`;
}

/** @param {Row} one */
const facts = (one) => [
  one.plan && ['Plan', `${one.plan.name}${one.next_plan ? `, then ${one.next_plan}` : ''}`],
  one.cancels_at && ['End of the plan', moment(one.cancels_at)],
  ['Collection', one.collect ? 'automatic' : 'off'],
  ['Payment method', one.payment_method ?? quiet('none')],
  one.next_charge_at && ['Next charge', moment(one.next_charge_at)],
  one.suspends_at && ['Suspension', moment(one.suspends_at)],
  ['Buyer', partyLines(one.buyer)],
  ['Tax', `${one.tax_percent} % ${one.tax_note}`],
];

/** @param {Row} customer */
async function change(customer) {
  // While the terms collect nothing, the account does not show an exemption, so the form must leave it as it is.
  const { collect } = await call('terms');
  ask(
    `Next invoices of ${customer.name}`,
    html`${partyFields(customer.buyer)}<div class="fields">
    <${Field} label="Tax rate, in %" name="tax_percent" type="number" min="0" max="100" step="0.0001" defaultValue=${String(customer.tax_percent)} required />
    <${Field} label="Note beside the tax" name="tax_note" maxlength="200" defaultValue=${customer.tax_note} /></div>
    ${collect && html`<${Tick} label="Charge, remind and suspend this customer" name="collect" isOn=${customer.collect} />`}`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) => {
        const tax = { tax_percent: Number(form.get('tax_percent')), tax_note: form.get('tax_note') };
        const body = { buyer: partyOf(form), ...tax, collect: collect ? form.has('collect') : undefined };
        return write('changeCustomer', { path: { id: customer.tenant_id }, body }, 'The customer is saved');
      },
    },
  );
}

/** @param {Row} one */
function invoiceActions(one) {
  const target = { tenant: one.tenant_id, name: one.number ?? one.period, invoice: one.id, left: one.due_minor };
  return [
    one.status === 'open' && [action('payment', target), action('credit', target)],
    one.status !== 'void' && action('void', target),
  ];
}

/** @param {Row} one */
function paymentActions(one) {
  const left = one.amount_minor - one.refunded_minor - one.lost_minor;
  return (
    one.status === 'confirmed' &&
    left > 0 &&
    action('refund', { tenant: one.tenant_id, name: one.order_id, payment: one.id, left })
  );
}

/** @typedef {{ tenant: string, name: string, invoice?: string, payment?: string, left?: number }} Target */

/** @param {keyof CORRECTIONS} type @param {Target} target */
const action = (type, target) =>
  button(CORRECTIONS[type].act, () => correct(type, target), 'link', `${CORRECTIONS[type].act}: ${target.name}`);

/** @param {keyof CORRECTIONS} type @param {Target} target */
function correct(type, { tenant, name, invoice, payment, left }) {
  const { act, text } = CORRECTIONS[type];
  const hasAmount = type !== 'void';
  ask(
    `${act}: ${name}`,
    html`<p>${text} The entry stays in the books.</p>
    ${hasAmount && html`<${Amount} label="Amount" amount=${left} min=${1} max=${type === 'payment' ? undefined : left} required />`}
    <${Field} label="Reason, which the customer sees" name="reason" maxlength="200" required />`,
    {
      act,
      grave: type !== 'payment',
      done: (/** @type {FormData} */ form) => {
        const body = {
          type,
          invoice,
          payment,
          amount_minor: hasAmount ? amountOf(form) : undefined,
          reason: textOf(form, 'reason'),
        };
        return write('correct', { path: { id: tenant }, body }, 'The entry is booked');
      },
    },
  );
}
