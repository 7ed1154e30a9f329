// The pages Encryption and Data protection, in a real browser, against a node without a root key.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { after, before, test } from 'node:test';
import { axe, browser, start } from './cluster.mjs';
import { faultsOf } from './faults.mjs';
import { NASTY, linkOf, openIn } from './tabs.mjs';

let cluster;
let chromium;
before(async () => {
  [cluster, chromium] = await Promise.all([start({}, 1), browser()]);
}, { timeout: 90_000 });
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
const rowOf = (tab, text) => tab.getByRole('row').filter({ hasText: text });

/** Opens a dialog, fills its fields by their labels, and sends it. */
async function send(tab, button, fields, act) {
  await press(tab, button);
  for (const [label, value] of Object.entries(fields)) await tab.getByRole('dialog').getByLabel(label).fill(value);
  await press(tab.getByRole('dialog'), act);
}

async function downloaded(tab, work) {
  const [download] = await Promise.all([tab.waitForEvent('download'), work()]);
  return download.path();
}

async function isFaultless(tab, page) {
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, page), []);
  assert.equal(await tab.locator('img').count(), 0);
  tab.isClean();
  await tab.context().close();
}

test('an operator is warned of the missing root key, and rotates keys and certificates', async () => {
  await cluster.call('POST', '/v1/tenants', { name: NASTY, plan: 'starter' });
  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, 'encryption'));
  await tab.getByRole('alert').getByText('No root key is set on n1').waitFor();
  await rowOf(tab, 'n1').getByText('0 B', { exact: true }).waitFor();
  await send(tab, 'Wrap all keys again', {}, 'Wrap the keys');
  await press(tab, 'Rotate a tenant’s key');
  await tab.getByRole('dialog').getByRole('combobox').selectOption({ label: NASTY });
  await press(tab, 'Rotate the key');
  await send(tab, 'Rotate the certificates', {}, 'Rotate the certificates');
  for (const keys of ['All, wrapped again', NASTY]) await rowOf(tab, keys).getByText('completed').waitFor();
  await tab.getByRole('definition').getByText('completed').waitFor();
  await isFaultless(tab, 'encryption');
});

test('a tenant holds, exports and erases its data, and gets a certificate that verifies', async () => {
  const { id } = await cluster.call('POST', '/v1/documents', { text: 'Wasps nest here.', collection: NASTY });
  const user = await cluster.call('POST', '/v1/users', { email: 'author@example.com', role: 'viewer', password: 'long enough to pass' });
  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.tenant.api_key, 'protection'));
  await send(tab, 'Place a hold', { Collection: NASTY }, 'Place the hold');
  await send(tab, 'Set a retention', { Collection: NASTY, Days: '90' }, 'Set the retention');
  await rowOf(tab, '90 days').getByText('held', { exact: true }).waitFor();
  await send(tab, 'Change the retention of the audit', { Days: '400' }, 'Set the retention');
  await tab.getByText('Records are dropped after 400 days.').waitFor();
  const archive = await downloaded(tab, () => send(tab, 'Export the tenant', {}, 'Download'));
  assert.match(await readFile(archive, 'latin1'), /Wasps nest here\.[^]*manifest\.json/u);

  const erase = async () => {
    await send(tab, 'Erase documents', { Ids: `${id},\n${id}` }, 'Continue');
    await press(tab.getByRole('dialog', { name: 'Erase 1 document?' }), 'Erase');
  };
  tab.expectsErrors = true; // the browser tells of the 409
  await erase();
  await tab.getByRole('dialog').getByRole('alert').getByText(/legal hold/u).first().waitFor();
  await press(tab, 'Cancel');
  tab.expectsErrors = false;
  await send(tab, `Lift hold on ${NASTY}`, {}, 'Lift the hold');
  await erase();
  const file = await downloaded(tab, () => tab.getByRole('button', { name: /^Certificate of/u }).click());
  assert.deepEqual(JSON.parse(await readFile(file, 'utf8')).documents, [id]);
  execFileSync(process.env.SKEP_BIN ?? 'skep', ['audit', 'verify', file]);

  await send(tab, 'Erase a user', { 'Mail address': 'autor@example.com' }, 'Continue');
  await tab.getByText('No user has this address or name.').waitFor();
  await press(tab, 'Cancel');
  await send(tab, 'Erase a user', { 'Mail address': 'Author@example.com' }, 'Continue');
  await press(tab.getByRole('dialog', { name: 'Erase author@example.com?' }), 'Erase');
  await rowOf(tab, user.name).getByText('completed').waitFor();
  assert.deepEqual((await cluster.call('GET', '/v1/users')).data, []);
  await isFaultless(tab, 'protection');
});
