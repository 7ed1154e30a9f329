// The credits and the payments of a tenant, and the way to pay an open invoice.
import { List, Table, quiet, write } from '../lists.js';
import { Command, Loaded, ask, html, money, when } from '../parts.js';
import { manage } from '../people/common.js';
import { statusOf } from './words.js';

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
  ['Order', (one) => (one.invoice ? html`<a href=${`#/billing/${one.invoice}`}>${one.order_id}</a>` : one.order_id), 'wrap'],
  ['Status', statusOf],
  ['Begun', (one) => when(one.created_at), 'words'],
  ['Amount', (one) => money(one.amount_minor), 'num'],
  ['', (one) => one.status === 'pending' && pageLink(one), 'num'],
];

/** @param {{ credits: Row }} props */
export const Credits = ({ credits }) => html`<section class="part"><h2>Credits</h2><${Loaded} data=${credits}>${(/** @type {Row} */ { data, has_more: hasMore }) => html`
  ${data.length > 0 ? html`<${Table} columns=${CREDITS} rows=${data} />` : quiet('There is no credit.')}
  ${hasMore && html`<p class="quiet pages">The list leaves out older credits. The balance counts them too.</p>`}`}<//></section>`;

export const Payments = () => html`<section class="part"><h2>Payments</h2>
  <${List} route="payments" columns=${PAYMENTS} blank=${quiet('There is no payment.')} /></section>`;

/** @type {(invoice: Row, kind: string) => unknown} */
export const payButton = (invoice, kind) => invoice.status === 'open' && manage('Pay', () => pay(invoice), kind);

/** @param {Row} invoice */
function pay({ id, period, total }) {
  const order = `invoice ${period}`;
  ask(`Pay the invoice ${period}`, html`<p>This begins a payment of <b>${money(total.amount_minor)}</b>. The invoice is paid when the payment provider confirms it.
    A second payment for the same invoice becomes a credit.</p>`, {
    act: 'Begin the payment',
    command: `skep payment create ${total.amount_minor} --order-id '${order}' --invoice ${id}`,
    done: async () => {
      const payment = await write('createPayment', { body: { ...total, order_id: order, invoice: id } });
      setTimeout(() => showPayment(payment));
    },
  });
}

/** @param {Row} payment */
const showPayment = (payment) => ask('The payment has begun', html`<p>Pay ${money(payment.amount_minor)} by ${when(payment.expires_at)}.</p>
  ${payment.url
    ? html`<p>${pageLink(payment, 'button main')}</p>`
    : html`<p>The provider of this cluster has no page for payments. Give it this id:</p><${Command} text=${payment.id} what="Payment id" />`}`);

/** The address comes from the provider, so only that of a web page becomes a link. @type {(payment: Row, kind?: string) => unknown} */
const pageLink = ({ url }, kind) => /^https?:/u.test(url) && html`<a class=${kind} href=${url} target="_blank" rel="noreferrer">Open the payment page</a>`;
