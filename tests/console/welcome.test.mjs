// The first screens of a new user: the link of `skep dev --samples`, and the Quick start.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, test } from 'node:test';
import { axe, browser, start, until } from './cluster.mjs';
import { faultsOf } from './faults.mjs';
import { goTo, openIn } from './tabs.mjs';

let cluster;
let chromium;
let tab;
before(async () => {
  [cluster, chromium] = await Promise.all([start({ SKEP_SAMPLES: 'true' }, 1), browser()]);
  tab = await openIn(chromium, await until('the link', () => cluster.printed().match(/http\S+&go=\S+(?=\n)/u)?.[0]));
}, { timeout: 90_000 });
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

test('the link of skep dev shows an answer beside its sample document', async () => {
  assert.equal(await tab.locator('.reader mark').textContent(), 'The warranty lasts 24 months from delivery.');
  await tab.getByRole('link', { name: 'Supply agreement' }).waitFor();
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, 'answer'), []);
  tab.isClean();
});

test('the button and the copied command of the Quick start store one document, and cite it', async () => {
  const answer = 'The kiosk opens at eight.';
  await tab.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await goTo(tab, 'Quick start');
  await tab.getByRole('button', { name: 'Run it here' }).click();
  assert.equal(await tab.locator('.reader mark').textContent(), answer);
  assert.deepEqual(await faultsOf(tab, 'quickstart'), []);
  await tab.getByText('Copy with your key').click();
  const command = await until('the copy', () => tab.evaluate(() => navigator.clipboard.readText()));
  const printed = execFileSync('bash', ['-ec', command], { encoding: 'utf8', stdio: 'pipe', env: { PATH: process.env.PATH } });
  assert.ok(printed.includes(`"answer":"${answer}"`), printed);
  assert.equal((await cluster.call('GET', '/v1/documents')).data.length, 4);
  tab.isClean();
});
