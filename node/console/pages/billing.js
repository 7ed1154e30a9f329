// The money of a tenant: its account and plan, usage by meter, invoices, credits and payments. `#/billing/ID` is one invoice.
import { session } from '../api.js';
import { Details, Standing } from '../billing/account.js';
import { Meters } from '../billing/chart.js';
import { Invoice, Invoices, Upcoming } from '../billing/invoices.js';
import { Offers } from '../billing/offers.js';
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
  const account = useRoute('account', {});
  const draft = upcoming.value;
  return html`<${Head} title="Billing" text=${`The plan and the invoices of ${session.value.tenant.name}.`} />
    <${Loaded} data=${account}>${() => html`<${Standing} account=${account.value} draft=${draft} />`}<//>
    <${Loaded} data=${upcoming}>${() => html`<dl class="figures">
      <div><dt>To pay</dt><dd>${account.value ? money(account.value.open_minor) : '…'}</dd></div>
      <div><dt>Upcoming invoice, since ${when(draft.starts_at)}</dt><dd>${money(draft.total.amount_minor)}</dd></div>
      <div><dt>Balance of credits</dt><dd>${credits.value ? money(credits.value.balance_minor) : '…'}</dd></div></dl>`}<//>
    <${Invoices} />${account.value && html`<${Offers} account=${account.value} /><${Details} account=${account.value} />`}
    ${draft && html`<${Meters} key=${draft.id} id="upcoming" period=${draft.period} /><${Upcoming} invoice=${draft} />`}
    <${Credits} credits=${credits} /><${Payments} />`;
}
