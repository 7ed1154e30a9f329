// Regions in the console, in a real browser, against three nodes in three regions.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { axe, browser, start, until } from './cluster.mjs';
import { faultsOf } from './faults.mjs';
import { goTo, linkOf, openIn } from './tabs.mjs';

const REGIONS = ['ap', 'us', 'eu'];

let cluster;
let chromium;
before(async () => {
  [cluster, chromium] = await Promise.all([start(), browser()]);
  for (const [i, node] of cluster.nodes.entries()) {
    cluster.kill(node);
    await until(`${node.id} has ended`, () => fetch(`${node.http}/livez`).then(() => false, () => true));
    node.command.push('--set', `node.labels=region=${REGIONS[i]}`);
    await cluster.revive(node);
  }
}, { timeout: 180_000 });
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

test('an operator watches the lag of a standby, creates a tenant in its region, and sees the region fail', async () => {
  await until('the region is defined', () => cluster.call('PUT', '/admin/v1/regions/eu', { shards: 1, standby: 'us' }));
  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, 'cluster'));
  const row = tab.getByRole('table').filter({ hasText: 'Copies in' }).getByRole('row').nth(1);
  await row.filter({ hasText: /^eu\s*ready\s*eu\s*us\s*1\s*0\.\d\d s$/u }).waitFor();

  await goTo(tab, 'Tenants');
  await tab.getByRole('button', { name: 'New tenant' }).click();
  const dialog = tab.getByRole('dialog');
  await dialog.getByLabel('Name').fill('acme');
  await dialog.getByLabel(/^Region/u).selectOption('eu');
  await dialog.getByRole('button', { name: 'Create', exact: true }).click();
  const made = await until('the tenant exists', async () =>
    (await cluster.call('GET', '/v1/tenants'))?.data.find(({ name }) => name === 'acme'));
  const { data: [{ shards }] } = await cluster.call('GET', '/admin/v1/regions');
  assert.deepEqual([made.region, [made.shard]], ['eu', shards]);
  tab.isClean();

  // The console also opens while the region is lost.
  cluster.kill(cluster.nodes[2]);
  await until('the loss is known', async () => (await cluster.call('GET', '/admin/v1/regions'))?.data[0].state === 'unreachable');
  await tab.goto(linkOf(cluster.nodes[1], cluster.key, 'cluster'));
  await row.getByText('unreachable').waitFor();
  await tab.getByText('skep cluster promote us').waitFor();
  await row.locator('.bad').getByText(/^\d.*s$/u).waitFor();
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, 'regions'), []);
  tab.isClean();
});
