// The lists of the books, over all customers or for one, and their download as CSV.
import { call } from '../api.js';
import { paymentStatus, statusOf } from '../billing/words.js';
import { List, bad, quiet } from '../lists.js';
import { attempt, csv, day, download, html, money, when } from '../parts.js';

/** @import { Column, Row } from '../lists.js' */

const PAGE_MAX = 1_000;
/** A list over all customers asks every shard. */
export const BOOKS_MS = 30_000;

/** @type {(name: string, field: string) => Column} */
export const amountColumn = (name, field) => [name, (one) => money(one[field]), 'num'];

/** @type {Column} */
const CUSTOMER = [
  'Customer',
  (one) => html`<a class="name" href=${`#/books/${one.tenant_id}`}>${one.tenant_name}</a>`,
  'wrap',
];
/** By route. @type {Record<string, Column[]>} */
const COLUMNS = {
  bookInvoices: [
    [
      'Number',
      (one) =>
        html`<button type="button" class="link" title="Download" onClick=${() => attempt(() => saveInvoice(one))}>${one.number ?? one.period}</button>`,
      'wrap',
    ],
    ['Status', (one) => statusOf(one.overdue ? { status: 'overdue' } : one)],
    ['Due date', (one) => one.due_at && day(one.due_at), 'words'],
    ['Total', (one) => money(one.subtotal_minor + one.tax_minor), 'num'],
    amountColumn('Amount due', 'due_minor'),
  ],
  bookPayments: [
    ['Order', (one) => one.order_id, 'wrap'],
    ['Status', paymentStatus, 'words'],
    ['Source', (one) => one.source],
    ['Begun', (one) => when(one.created_at), 'words'],
    amountColumn('Amount', 'amount_minor'),
  ],
  bookCustomers: [
    ['Status', (one) => (one.deleted ? quiet('deleted') : bad(one.suspended && 'suspended'))],
    amountColumn('Revenue', 'revenue_minor'),
    amountColumn('Open', 'open_minor'),
    amountColumn('Overdue', 'overdue_minor'),
    amountColumn('Prepaid', 'prepaid_minor'),
  ],
  bookEntries: [
    ['Entry', (one) => one.type],
    ['Time', (one) => when(one.at), 'words'],
    ['Note', (one) => one.note, 'wrap'],
    amountColumn('Amount', 'amount_minor'),
  ],
};

/** @param {{ title: string, route: string, query?: Row, actions?: (row: Row) => unknown }} props */
export function BookList({ title, route, query, actions }) {
  const columns = [!query?.customer && CUSTOMER, ...COLUMNS[route], actions && ['', actions, 'num words']].filter(
    Boolean,
  );
  return html`<section class="part"><${Heading} title=${title} rows=${() => allRows(route, query)} />
    <${List} route=${route} query=${{ ...query, order: 'asc' }} columns=${columns} ms=${BOOKS_MS} blank=${quiet(`There are no ${title.toLowerCase()}.`)} /></section>`;
}

/** The file has the fields of the API, so its amounts are in the minor unit. @param {{ title: string, rows: () => Row[] | Promise<Row[]> }} props */
export function Heading({ title, rows }) {
  const save = async () => {
    const all = await rows();
    const fields = Object.keys(all[0] ?? {});
    download(
      `${title.toLowerCase().replaceAll(' ', '-')}.csv`,
      csv(
        fields,
        all.map((row) => fields.map((field) => row[field])),
      ),
      'text/csv',
    );
  };
  return html`<div class="row"><h2>${title}</h2>
    <button type="button" class="button push" aria-label=${`Download CSV: ${title}`} onClick=${() => attempt(save)}>Download CSV</button></div>`;
}

/** @param {string} route @param {object} [query] */
async function allRows(route, query) {
  const rows = [];
  /** @type {Row} */
  let page = {};
  do {
    page = await call(route, { query: { ...query, limit: PAGE_MAX, cursor: page.next_cursor } });
    rows.push(...page.data);
  } while (page.next_cursor);
  return rows;
}

/** @param {Row} invoice */
async function saveInvoice({ tenant_id: tenant, id, number }) {
  const page = await call('bookInvoice', {
    path: { id: tenant, invoice: id },
    raw: true,
    headers: { Accept: 'text/html' },
  });
  download(`invoice-${number ?? id}.html`, await page.blob());
}
