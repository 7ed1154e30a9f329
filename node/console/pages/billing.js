// The money of a tenant: usage by meter, invoices, credits and payments. `#/billing/ID` is one invoice.
import { session } from '../api.js';
import { Meters } from '../billing/chart.js';
import { Invoice, Invoices, Upcoming } from '../billing/invoices.js';
import { Credits, Payments } from '../billing/payments.js';
import { useRoute } from '../lists.js';
import { Head, Loaded, html, money, when } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** @param {{ rest: string[] }} props */
export default function Billing({ rest: [id] }) {
  return id ? html`<${Invoice} id=${id} />` : html`<${Overview} />`;
}

function Overview() {
  const upcoming = useRoute('upcomingInvoice', {});
  const credits = useRoute('credits', {});
  return html`<${Head} title="Billing" text=${`The invoices of ${session.value.tenant.name}. Credits pay first when a period is closed.`} />
    <${Loaded} data=${upcoming}>${(/** @type {Row} */ invoice) => html`<dl class="figures">
        <div><dt>Upcoming invoice, since ${when(invoice.starts_at)}</dt><dd>${money(invoice.total.amount_minor)}</dd></div>
        <div><dt>Balance of credits</dt><dd>${credits.value ? money(credits.value.balance_minor) : '…'}</dd></div></dl>
      <${Meters} key=${invoice.id} id="upcoming" period=${invoice.period} /><${Upcoming} invoice=${invoice} />`}<//>
    <${Invoices} /><${Credits} credits=${credits} /><${Payments} />`;
}
