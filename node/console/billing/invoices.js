// Invoices: the upcoming one with its preview, the list, and one invoice with lines that open down to day and key.
import { call, may, session } from '../api.js';
import { List, Table, quiet, useRoute } from '../lists.js';
import { Facts, Field, Head, Loaded, ask, attempt, day, download, html, money, n, useData, when } from '../parts.js';
import { word } from '../people/common.js';
import { useState } from '../vendor.js';
import { Meters } from './chart.js';
import { partyLines } from './fields.js';
import { payButton } from './payments.js';
import { meterName, price, statusOf } from './words.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const COLUMNS = [
  ['Number', (one) => html`<a href=${`#/billing/${one.id}`}>${one.number ?? one.id}</a>`, 'wrap'],
  ['Period', (one) => one.period],
  ['Status', statusOf],
  ['Due date', (one) => one.due_at && day(one.due_at), 'words'],
  ['Total', (one) => money(one.total.amount_minor), 'num'],
  ['Amount due', (one) => money(one.due_minor), 'num'],
  ['', (one) => [payButton(one, 'link'), downloadButton(one, 'link')], 'num'],
];

export const Invoices = () => html`<section class="part"><h2>Invoices</h2>
  <${List} route="invoices" columns=${COLUMNS} blank=${quiet('No period has been closed with an invoice yet.')} /></section>`;

/** The draft, and beside it the same usage at the prices of another plan. @param {{ invoice: Row }} props */
export function Upcoming({ invoice }) {
  const [plan, setPlan] = useState('');
  return html`<div class="part columns"><section><div class="row filters"><h2>Upcoming invoice</h2>
      <button type="button" class="button push" onClick=${() => attempt(() => choosePlan(setPlan))}>Preview another plan</button></div>
      <${Lines} invoice=${invoice} /></section>
    ${plan && html`<${Preview} plan=${plan} invoice=${invoice} close=${() => setPlan('')} />`}</div>`;
}

/** Operators may also preview plans that are not on offer. @param {(plan: string) => void} done */
async function choosePlan(done) {
  /** @type {Row[]} */
  const plans = (await call(session.value.operator ? 'plans' : 'offers')).data;
  /** @param {FormData} form */
  const nameOf = (form) => String(form.get('plan')).trim();
  ask(
    'Preview another plan',
    html`<p>The usage of this period is shown at the prices of that plan. Your plan stays as it is.</p>
    <${Field} label="Name of the plan" name="plan" list="plans" pattern=".*\\S.*" maxlength="200" autocomplete="off" required autofocus />
    <datalist id="plans">${plans.map(({ name }) => html`<option value=${name} />`)}</datalist>`,
    {
      act: 'Preview',
      command: (/** @type {FormData} */ form) => `skep invoice upcoming --plan ${word(nameOf(form) || 'NAME')}`,
      done: async (/** @type {FormData} */ form) => {
        await call('upcomingInvoice', { query: { plan: nameOf(form) } }).catch((problem) => {
          throw problem.status === 404 ? new Error('No plan on offer has this name.') : problem;
        });
        done(nameOf(form));
      },
    },
  );
}

/** @param {{ plan: string, invoice: Row, close: () => void }} props */
function Preview({ plan, invoice, close }) {
  const preview = useRoute('upcomingInvoice', { query: { plan } });
  return html`<section><div class="row filters"><h2>Under the plan <bdi>${plan}</bdi></h2>
    <button type="button" class="button push" onClick=${close}>End the preview</button></div>
    <${Loaded} data=${preview}>${(/** @type {Row} */ other) => html`<${Lines} invoice=${other} isPreview />
      <p class="pages" role="status">${difference(subtotal(other) - subtotal(invoice))}</p>`}<//></section>`;
}

/** Credits would hide the difference between two plans. @param {Row} invoice */
const subtotal = (invoice) => invoice.total.amount_minor + invoice.credit_minor;
/** @param {number} minor */
const difference = (minor) =>
  minor === 0
    ? 'Both plans cost the same so far.'
    : `This is ${money(Math.abs(minor))} ${minor > 0 ? 'more' : 'less'} so far, before credits.`;

/** The page of one invoice. @param {{ id: string }} props */
export function Invoice({ id }) {
  const invoice = useRoute('invoice', { path: { id } });
  const one = invoice.value;
  return html`<${Head} title=${`Invoice ${one?.number ?? one?.period ?? ''}`} text=${one && html`<span class="row">${statusOf(one)} <span class="id wrap">${id}</span></span>`}>
      ${one && [payButton(one, 'button main'), downloadButton(one, 'button')]}<a class="button" href="#/billing">All invoices</a><//>
    <${Loaded} data=${invoice}>${() => html`<div class="columns"><${Lines} invoice=${one} />
      <${Facts} rows=${facts(one)} /></div>
      <${Meters} id=${id} period=${one.period} />`}<//>`;
}

/** @param {Row} one */
const facts = (one) => [
  one.seller.name && ['Seller', partyLines(one.seller)],
  one.buyer.name && ['Buyer', partyLines(one.buyer)],
  one.plan && ['Plan', one.plan],
  ['From', when(one.starts_at)],
  ['To', when(one.ends_at)],
  one.due_at && ['Due date', day(one.due_at)],
  one.paid_at && ['Paid', when(one.paid_at)],
  one.refunded_minor > 0 && ['Refunded', money(one.refunded_minor)],
  ['Amount due', money(one.due_minor)],
];

/** A link could not send the key, so the console fetches the page. @type {(invoice: Row, kind: string) => unknown} */
function downloadButton({ id, period }, kind) {
  const save = async () => {
    const page = await call('invoice', { path: { id }, raw: true, headers: { Accept: 'text/html' } });
    download(`invoice-${period}-${id}.html`, await page.blob());
  };
  return html`<button type="button" class=${kind} onClick=${() => attempt(save)}>Download</button>`;
}

/** The lines of a preview stay closed, because the API has the days only at the real prices. @param {{ invoice: Row, isPreview?: boolean }} props */
function Lines({ invoice: { id, lines, tax_percent: rate, tax_minor: tax, credit_minor: credit, total }, isPreview }) {
  return html`<table class="invoice"><thead><tr><th>Line</th><th class="num">Quantity</th><th class="num">Amount</th></tr></thead>
    <tbody>${lines.map((/** @type {Row} */ line, /** @type {number} */ at) => html`<${Line} key=${`${id} ${line.meter}`} line=${line} path=${!isPreview && { id, line: at }} />`)}
      ${lines.length === 0 && html`<tr><td colspan="3" class="quiet">Nothing with a price was used.</td></tr>`}
      ${rate > 0 && html`<tr><td colspan="2">Tax, ${rate} %</td><td class="num">${money(tax)}</td></tr>`}
      ${credit > 0 && html`<tr><td colspan="2">Credits</td><td class="num">−${money(credit)}</td></tr>`}
      <tr><td colspan="2"><b>Total</b></td><td class="num"><b>${money(total.amount_minor)}</b></td></tr></tbody></table>`;
}

/** @param {{ line: Row, path: object | false }} props */
function Line({ line: { meter, quantity, amount_minor: amount }, path }) {
  const [isOpen, setOpen] = useState(false);
  const name = meterName(meter);
  return html`<tr><td>${path ? html`<button type="button" class="link" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>${name}</button>` : name}</td>
    <td class="num">${n(quantity)}</td><td class="num">${money(amount)}</td></tr>
    ${isOpen && html`<tr><td colspan="3" class="opened"><${LineDays} path=${path} /></td></tr>`}`;
}

/** @param {{ path: object }} props */
function LineDays({ path }) {
  const days = useRoute('lineUsage', { path });
  /** @type {Row} */
  const keys = useData(async (/** @type {AbortSignal} */ abort) =>
    may('keys:read') ? (await call('keys', { abort, query: { limit: 1_000 } })).data : [],
  );
  /** @param {number} id */
  const keyName = (id) => keys.value?.find((/** @type {Row} */ key) => key.key_id === id)?.name ?? `Key ${id}`;
  /** @type {Column[]} */
  const columns = [
    ['Day', (row) => row.date],
    ['Key', ({ key_id: id }) => (id === null ? quiet('no single key') : keyName(id)), 'wrap'],
    ['Quantity', (row) => n(row.quantity), 'num'],
    ['Amount', (row) => price(row.amount_micros), 'num'],
  ];
  return html`<${Loaded} data=${days}>${(/** @type {Row} */ { data }) => html`<${Table} columns=${columns} rows=${data} />`}<//>`;
}
