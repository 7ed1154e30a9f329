// One customer of a cluster that collects yen, from its first invoice to its deletion. Each test goes on from the last.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { browser, start, until } from './cluster.mjs';
import { ADMIN, hasFact, hasRow, isFaultless, openAsAdmin, part, post, press, send } from './forms.mjs';
import { startStripe } from './stripe.mjs';
import { NASTY, linkOf, openIn } from './tabs.mjs';

const LARGE = { base_minor: 49_900, prices: { documents: { included: 100, tiers: [{ up_to: null, unit_micros: 15_000 }] } } };

let cluster;
let chromium;
let stripe;
let operator;
let tab;
before(async () => {
  stripe = await startStripe();
  chromium = await browser();
  cluster = await start({ ...stripe.settings, SKEP_PAYMENTS_PLANS: 'small,large', SKEP_ENGINE_DELAY_MS: '0' }, 1);
  operator = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, 'books'));
}, { timeout: 150_000 });
after(() => Promise.all([chromium?.close(), cluster?.stop()]));

const sees = (within, text) => within.getByText(text).waitFor();
const visit = (page) => operator.goto(`${cluster.nodes[0].http}/console/#/${page}`);
const closePeriod = () => cluster.call('POST', `/v1/tenants/${cluster.tenant.id}/invoices`, {});

function scan(...ids) {
  const docs = ids.map((id) => ({ id, content: `Hello, ${id}.` }));
  return post(cluster, '/v1/scan', { Authorization: `Bearer ${cluster.tenant.api_key}` }, JSON.stringify({ docs }));
}

async function completeAtStripe() {
  await tab.getByRole('dialog').getByRole('link', { name: 'Open the payment page' }).click();
  await stripe.complete(cluster);
  await tab.getByRole('link', { name: 'Return' }).click();
}

test('an operator sets the terms and a price in yen, and finds an overdue invoice', async () => {
  await send(operator, 'Change the currency', { Code: 'JPY' }, 'Save');
  await send(operator, 'Change the seller', { Name: NASTY, Postal: '1 Example Street\nExample City' }, 'Save');
  await press(operator, 'Change the collection');
  await operator.getByLabel('Charge, remind').check();
  for (const label of ['Days to pay', 'Days of grace']) await operator.getByLabel(label).fill('0');
  await operator.keyboard.press('Enter');
  await hasFact(operator, 'Collection', 'automatic');
  for (const [name, plan] of Object.entries({ metered: {}, small: { base_minor: 9_900 }, large: LARGE })) await cluster.call('PUT', `/v1/plans/${name}`, plan);
  await visit('plans');
  await send(operator, 'Change metered', { 'Price of a document, in JPY': '38' }, 'Change the plan');
  await sees(operator, 'Plan metered is changed');
  await cluster.call('PUT', `/v1/tenants/${cluster.tenant.id}/plan`, { plan: 'metered' });
  await cluster.call('POST', '/v1/users', ADMIN);
  for (const id of ['a', 'b']) await scan(id).then(closePeriod);
  await until('the suspension', async () => (await cluster.call('GET', '/v1/account'))?.status === 'unpaid');
  await visit('books');
  await hasRow(part(operator, 'Overdue invoices'), /overdue.*¥38 ¥38$/u);
  const [file] = await Promise.all([operator.waitForEvent('download'), press(operator, 'Download CSV: Overdue invoices')]);
  assert.match(await readFile(await file.path(), 'utf8'), /^.*"due_minor".*(?:\r\n.*"JPY".*,38.*){2}$/u);
  await isFaultless(operator, 'books');
});

test('the admin of a suspended tenant signs in and pays an invoice below the minimum', async () => {
  tab = await openAsAdmin(chromium, cluster);
  await sees(tab, 'Your account is suspended for unpaid invoices.');
  await sees(tab, '¥1.5 each');
  await isFaultless(tab, 'billing-suspended');
  await tab.getByRole('button', { name: 'Pay', exact: true }).last().press('Enter');
  await sees(tab, 'The other ¥12 counts');
  await tab.getByRole('button', { name: 'Begin the payment' }).press('Enter');
  await completeAtStripe();
  await sees(tab, 'You are on the plan metered.');
  await hasFact(tab, 'To pay', '¥26');
});

test('a tenant buys, downgrades, cancels and keeps a plan, and sets its details', async () => {
  await send(tab, 'Buy large', {}, 'Go on');
  await completeAtStripe();
  await hasFact(tab, 'Payment method', 'visa 4242');
  await scan(...Array.from({ length: 98 }, (_, i) => `c${i}`));
  await cluster.call('PUT', '/v1/plans/large', { ...LARGE, base_minor: 59_900 });
  await send(tab, 'Change to small', {}, 'Change the plan');
  for (const text of ['Your plan changes to small', 'your prices from', '¥59,900 a month']) await sees(tab, text);
  // A plan that is bought on the first day costs its whole fee anyway.
  if (new Date().getUTCDate() > 1) await sees(tab, 'Leaving adds ¥');
  await send(tab, 'Change the address', { Name: NASTY }, 'Save');
  await send(tab, 'Cap the spending', { Usage: '5000' }, 'Save');
  await send(tab, 'Cancel the plan', {}, 'End the plan');
  await sees(tab, 'You have cancelled.');
  await isFaultless(tab, 'billing-leaving');
  await press(tab, 'Keep large');
  await sees(tab, 'You stay on large');
  await send(tab, 'Remove the payment method', {}, 'Remove');
  await hasFact(tab, 'Payment method', 'none');
  const account = await cluster.call('GET', '/v1/account');
  assert.deepEqual([account.cancels_at, account.next_plan, account.spending_cap_minor, account.buyer.name], [null, null, 5_000, NASTY]);
  await tab.context().close();
});

test('an operator corrects the books of a customer, which outlive its tenant', async () => {
  const { tenant_id: id, name } = await cluster.call('GET', '/v1/account');
  await visit(`books/${id}`);
  await send(operator, 'Change tax and address', { 'Tax rate': '8.1' }, 'Save');
  await hasFact(operator, 'Tax', '8.1 %');
  await send(operator, /^Credit: /u, { Amount: '6', Reason: NASTY }, 'Credit');
  await hasFact(operator, 'Open', '¥20');
  await isFaultless(operator, 'books/ID');
  await send(operator, /^Book a payment: /u, { Amount: '120', Reason: 'transfer' }, 'Book a payment');
  await send(operator, 'Refund: transfer', { Amount: '30', Reason: 'too much' }, 'Refund');
  await send(operator, /^Void: .*1$/u, { Reason: 'a mistake' }, 'Void');
  await hasFact(operator, 'Prepaid', '¥108');
  await visit(`tenants/${id}`);
  await press(operator, 'Delete');
  await hasFact(operator, 'Balance of credits', '¥108 is prepaid');
  await operator.getByLabel('to confirm').fill(name);
  await operator.keyboard.press('Enter');
  await sees(operator, `${name} is deleted`);
  await visit('books');
  await press(operator, 'Balances');
  await hasRow(operator, `${name} deleted`);
});
