// The operator's books over all tenants. `#/books/ID` is one customer.
import { balances } from '../billing/words.js';
import { Customer } from '../books/customer.js';
import { BOOKS_MS, BookList, Heading, amountColumn } from '../books/lists.js';
import { Terms } from '../books/terms.js';
import { Table, quiet, useRoute } from '../lists.js';
import { Bar, Choice, Head, Loaded, html, money, n } from '../parts.js';
import { useState } from '../vendor.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Record<string, object>} */
const LISTS = {
  Overdue: { title: 'Overdue invoices', route: 'bookInvoices', query: { status: 'overdue' } },
  Invoices: { title: 'Invoices', route: 'bookInvoices' },
  Payments: { title: 'Payments', route: 'bookPayments' },
  Balances: { title: 'Balances', route: 'bookCustomers' },
};
const MONTHS_SHOWN = 13;

/** @param {{ rest: string[] }} props */
export default function Books({ rest: [id] }) {
  return id ? html`<${Customer} id=${id} />` : html`<${Overview} />`;
}

function Overview() {
  const summary = useRoute('books', {}, BOOKS_MS);
  const [list, setList] = useState('Overdue');
  return html`<${Head} title="Books" text="The invoices and payments of all tenants, also of deleted ones. Revenue is without tax, credits and refunds." />
    <${Loaded} data=${summary}>${(
      /** @type {Row} */ all,
    ) => html`<dl class="figures"><div><dt>Revenue</dt><dd>${money(all.revenue_minor)}</dd></div>${balances(all)}
      <div><dt>Customers suspended</dt><dd>${n(all.suspended)} of ${n(all.customers)}</dd></div></dl><${Months} ...${all} />`}<//>
    <div class="part"><${Choice} label="List" options=${Object.keys(LISTS).map((name) => [name, name])} value=${list} pick=${setList} /></div>
    <${BookList} key=${list} ...${LISTS[list]} /><${Terms} />`;
}

/** @param {{ months: Row[], currency: string }} props */
function Months({ months, currency }) {
  const shown = [...months].sort((a, b) => b.period.localeCompare(a.period)).slice(0, MONTHS_SHOWN);
  const most = Math.max(...shown.map((one) => one.revenue_minor));
  /** @type {Column[]} */
  const columns = [
    ['Month', (one) => one.period],
    [
      'Revenue',
      ({ revenue_minor: revenue }) =>
        html`<div class="quota"><${Bar} thin label="Share of the best month" parts=${[[revenue / most, 'used']]} />${money(revenue)}</div>`,
    ],
    amountColumn('Invoiced', 'invoiced_minor'),
    amountColumn('Open', 'open_minor'),
    amountColumn('Received', 'received_minor'),
    amountColumn('Returned', 'returned_minor'),
  ];
  return html`<section class="part"><${Heading} title="Revenue by month" rows=${() => months.map((one) => ({ ...one, currency }))} />
    ${shown.length > 0 ? html`<${Table} columns=${columns} rows=${shown} />` : quiet('No invoice has been closed yet.')}</section>`;
}
