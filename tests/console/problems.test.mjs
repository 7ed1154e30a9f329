// A fault that a node has found, on the page Cluster, in a real browser.
import { after, before, test } from 'node:test';
import { browser, start } from './cluster.mjs';
import { linkOf, openIn } from './tabs.mjs';

const FOUND_MS = 60_000;

let cluster;
let chromium;
before(async () => {
  [cluster, chromium] = await Promise.all([start({}, 1), browser()]);
}, { timeout: 150_000 });
after(() => Promise.all([chromium?.close(), cluster?.stop()]));

test('a fault is shown with its cure, until it is cured', async () => {
  const tab = await openIn(chromium, linkOf(cluster.nodes[0], cluster.key, 'cluster'));
  const fault = tab.getByText('The cluster has no complete backup yet.');
  await fault.waitFor({ timeout: FOUND_MS });
  await tab.getByText('skep cluster backup --wait').waitFor();
  await cluster.call('POST', '/admin/v1/backups');
  await fault.waitFor({ state: 'detached', timeout: FOUND_MS });
  tab.isClean();
});
