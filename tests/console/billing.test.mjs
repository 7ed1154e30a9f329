// The page Billing, the prices of plans and the costs of a tenant, in a real browser.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { browser, start } from './cluster.mjs';
import { ADMIN, hasFact, hasRow, isFaultless, openAsAdmin, part, post, press, send } from './forms.mjs';
import { NASTY, linkOf, openIn } from './tabs.mjs';

const SECRET = 'secret of the test gateway';
/** The test reads the link to this page and never opens it. */
const CHECKOUT = 'http://127.0.0.1/pay';
const GATEWAY = { SKEP_PAYMENTS_PROVIDER: 'signed', SKEP_PAYMENTS_WEBHOOK_SECRET: SECRET, SKEP_PAYMENTS_CHECKOUT_URL: CHECKOUT };
const PRICES = { documents: { included: 1, limit: 1_000, tiers: [{ up_to: 2, unit_micros: 2_000_000 }, { up_to: null, unit_micros: 500_000 }] } };

let cluster;
let withoutProvider;
let chromium;
before(async () => {
  chromium = await browser();
  cluster = await start({ ...GATEWAY, SKEP_PAYMENTS_PLANS: 'flat,priced' }, 1);
  withoutProvider = await start({}, 1);
}, { timeout: 150_000 });
after(() => Promise.all([chromium?.close(), cluster?.stop(), withoutProvider?.stop()]));

function confirm(page, amount) {
  const event = JSON.stringify({ payment_id: page.searchParams.get('payment_id'), status: 'confirmed', amount_minor: amount });
  return post(cluster, '/v1/payments/webhook', { 'X-Webhook-Signature': `sha256=${createHmac('sha256', SECRET).update(event).digest('hex')}` }, event);
}

/** Scans five documents with a new key. They cost $5: one is included, two cost $2 and two $0.50. */
async function spend(own) {
  await own.call('PUT', '/v1/plans/tiered', { prices: PRICES });
  await own.call('PUT', `/v1/tenants/${own.tenant.id}/plan`, { plan: 'tiered' });
  const key = await own.call('POST', '/v1/keys', { name: NASTY, scopes: ['scan'] });
  const docs = ['a', 'b', 'c', 'd', 'e'].map((id) => ({ id, content: `Hello, ${id}.` }));
  await post(own, '/v1/scan', { Authorization: `Bearer ${key.api_key}` }, JSON.stringify({ docs }));
}

test('a change of a plan keeps its prices', async () => {
  const pricing = { base_minor: 4_900, priority_percent: { high: 150, urgent: 200 }, prices: PRICES };
  await cluster.call('PUT', '/v1/plans/priced', pricing);
  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, 'plans'));
  for (const row of ['$49.00', 'high 150 % urgent 200 %', '1 included $2.00 each up to 3 $0.50 each at most 1,000']) await hasRow(tab, row);
  await send(tab, 'Change priced', { 'Requests a day': '77' }, 'Change the plan');
  await isFaultless(tab, 'plans');
  const plan = (await cluster.call('GET', '/v1/plans')).data.find(({ name }) => name === 'priced');
  assert.deepEqual(plan, { ...plan, ...pricing, per_day: 77 });
  await tab.context().close();
});

test('a tenant reads, previews and pays an invoice that an operator has credited and closed', async () => {
  await spend(cluster);
  await cluster.call('PUT', '/v1/plans/flat', { unit_price_micros: 100_000 });
  const operator = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, `tenants/${cluster.tenant.id}`));
  await send(operator, 'Give a credit', { Amount: '1.15', Reason: NASTY }, 'Give the credit');
  await operator.getByText('has a credit of $1.15').waitFor();

  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.tenant.api_key, 'billing'));
  await hasFact(tab, 'Balance of credits', '$1.15');
  await hasRow(part(tab, 'Upcoming invoice'), 'Total $3.85');
  await tab.getByRole('img', { name: /: \$5\.00$/u }).waitFor();
  await tab.getByLabel('Meter of the chart').selectOption('documents');
  await press(tab, 'Usage');
  await tab.getByRole('img', { name: /: 5$/u }).waitFor();
  tab.expectsErrors = true; // the browser tells of the 404
  await send(tab, 'Preview another plan', { Name: 'missing' }, 'Preview');
  await tab.getByText('No plan on offer has this name.').waitFor();
  await press(tab, 'Cancel');
  tab.expectsErrors = false;
  await send(tab, 'Preview another plan', { Name: 'flat' }, 'Preview');
  await tab.getByText('This is $4.50 less so far').waitFor();
  await press(tab, 'Documents');
  await hasRow(tab, `${NASTY} 5 $5.00`);
  await isFaultless(tab, 'billing');

  await send(operator, 'Close the period', {}, 'Close the period');
  await operator.getByText('The invoice of $3.85 is open').waitFor();
  await tab.reload();
  await send(tab, 'Pay', {}, 'Begin the payment');
  const page = new URL(await tab.getByRole('dialog').getByRole('link', { name: 'Open the payment page' }).getAttribute('href'));
  assert.equal(page.origin + page.pathname, CHECKOUT);
  await press(tab, 'Close');
  await hasRow(part(tab, 'Payments'), /pending.*\$3\.85/u);
  await isFaultless(tab, 'billing-closed');
  await confirm(page, 385);

  await part(tab, 'Payments').getByRole('link', { name: /^invoice/u }).click();
  await tab.locator('.head').getByText('paid', { exact: true }).waitFor();
  await press(tab, 'Documents');
  await hasRow(tab, `${NASTY} 5 $5.00`);
  const [download] = await Promise.all([tab.waitForEvent('download'), press(tab, 'Download')]);
  assert.match(await readFile(await download.path(), 'utf8'), /^<!doctype html>.*Total.*3\.85/u);
  await isFaultless(tab, 'billing/ID');
  await hasFact(operator, 'Invoiced, before credits', '$5.00');
  await hasFact(operator, 'Paid', '$3.85');
  await isFaultless(operator, 'tenants/ID');
  await Promise.all([tab.context().close(), operator.context().close()]);
});

/** Signs in, reads the state of the account, and pays the first month of a plan. */
async function buyAfter(words) {
  const tab = await openAsAdmin(chromium, cluster);
  await tab.getByText(words).waitFor();
  await send(tab, 'Buy priced', {}, 'Begin the payment');
  await confirm(new URL(await tab.getByRole('dialog').getByRole('link').getAttribute('href')), 4_900);
  await tab.getByText('You are on the plan priced.').waitFor();
  await tab.context().close();
}

test('an admin buys a plan in advance after a trial, and again after a cancellation', async () => {
  await cluster.call('POST', '/v1/users', ADMIN);
  await cluster.call('PUT', '/v1/plans/short', { trial_days: 0 });
  const expire = () => cluster.call('PUT', `/v1/tenants/${cluster.tenant.id}/plan`, { plan: 'short' });
  await expire();
  await buyAfter('Your trial has ended.');
  await cluster.call('PATCH', '/v1/books/terms', { collect: true });
  await expire();
  await cluster.call('DELETE', '/v1/account/plan');
  await buyAfter('Your plan has ended');
});

test('a tenant that the operator has suspended learns that paying does not help', async () => {
  await cluster.call('POST', `/v1/tenants/${cluster.tenant.id}/suspend`);
  const tab = await openAsAdmin(chromium, cluster);
  await tab.getByText('The operator has suspended your account.').waitFor();
  await tab.context().close();
});

test('a payment without a provider shows the message of the node', async () => {
  const { call, nodes, tenant } = withoutProvider;
  await spend(withoutProvider);
  await call('POST', `/v1/tenants/${tenant.id}/invoices`, {});
  const tab = await openIn(chromium, linkOf(nodes[0], tenant.api_key, 'billing'));
  await send(tab, 'Pay', {}, 'Begin the payment');
  await tab.getByRole('dialog').getByRole('alert').getByText('no payment provider is configured').waitFor();
  await tab.context().close();
});
