// The credits and the payments of a tenant, and the way to the provider's page.
import { call } from '../api.js';
import { List, Table, quiet, write } from '../lists.js';
import { Command, Loaded, ask, html, money, when, withoutBooks } from '../parts.js';
import { manage, word } from '../people/common.js';
import { paymentStatus, statusOf } from './words.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const CREDITS = [
  ['Reason', (one) => one.reason, 'wrap'],
  ['Status', statusOf],
  ['Given', (one) => when(one.created_at), 'words'],
  ['Expires', (one) => (one.expires_at ? when(one.expires_at) : quiet('never')), 'words'],
  ['Amount', (one) => money(one.amount_minor), 'num'],
  ['Left', (one) => money(one.remaining_minor), 'num'],
];
/** @type {Column[]} */
const PAYMENTS = [
  [
    'Order',
    (one) => (one.invoice ? html`<a href=${`#/billing/${one.invoice}`}>${one.order_id}</a>` : one.order_id),
    'wrap',
  ],
  ['Status', paymentStatus, 'words'],
  ['Begun', (one) => when(one.created_at), 'words'],
  ['Amount', (one) => money(one.amount_minor), 'num'],
  ['', (one) => one.status === 'pending' && pageLink(one), 'num'],
];

/** @param {{ credits: Row }} props */
export const Credits = ({ credits }) =>
  html`<section class="part"><h2>Credits</h2><${Loaded} data=${credits}>${(
    /** @type {Row} */ { data, has_more: hasMore },
  ) => html`
  ${data.length > 0 ? html`<${Table} columns=${CREDITS} rows=${data} />` : quiet('There is no credit.')}
  ${hasMore && html`<p class="quiet pages">The list leaves out older credits. The balance counts them too.</p>`}`}<//></section>`;

export const Payments = () => html`<section class="part"><h2>Payments</h2>
  <${List} route="payments" columns=${PAYMENTS} blank=${quiet('There is no payment.')} /></section>`;

/** @type {(invoice: Row, kind: string) => unknown} */
export const payButton = (invoice, kind) => invoice.status === 'open' && manage('Pay', () => pay(invoice), kind);

/** The provider takes nothing below its minimum. @param {Row} account @param {number} minor */
export const payable = (account, minor) => Math.max(minor, account.payment_minor_min ?? 0);

/** @param {Row} invoice */
async function pay({ id, number, period, total, due_minor: due }) {
  const amount = payable(await call('account', { once: true }).catch(withoutBooks), due);
  const order = `invoice ${number ?? period}`;
  ask(
    `Pay the ${order}`,
    html`<p>This begins a payment of <b>${money(amount)}</b>. The invoice is paid when the payment provider confirms it.</p>
    ${amount > due && html`<p>The provider takes no smaller payment. The other ${money(amount - due)} counts toward your other or later invoices.</p>`}`,
    {
      act: 'Begin the payment',
      command: `skep payment create ${amount} --order-id ${word(order)} --invoice ${id}`,
      done: () => beginPayment({ amount_minor: amount, currency: total.currency, order_id: order, invoice: id }),
    },
  );
}

/** Shows the way to the provider, after the dialog that asked has closed. @param {object} body */
export async function beginPayment(body) {
  const payment = await write('createPayment', { body });
  setTimeout(() => showPayment(payment));
}

/** @param {Row} payment */
const showPayment = (payment) =>
  ask(
    'The payment has begun',
    html`<p>Pay ${money(payment.amount_minor)} by ${when(payment.expires_at)}.</p>
  ${
    payment.url
      ? html`<p>${pageLink(payment, 'button main')}</p>`
      : html`<p>The provider of this cluster has no page for payments. Give it this id:</p><${Command} text=${payment.id} what="Payment id" />`
  }`,
  );

/** The address comes from the provider, so only that of a web page becomes a link. A new tab would return without the session. @type {(payment: Row, kind?: string) => unknown} */
export const pageLink = ({ url }, kind) =>
  /^https?:/u.test(url) && html`<a class=${kind} href=${url} rel="noreferrer">Open the payment page</a>`;
