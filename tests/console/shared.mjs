// The cluster, the browser and the helpers that all modules of `console.test.mjs` share. Imported modules run their
// tests first; the last test of `console.test.mjs` kills nodes.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, before } from 'node:test';
import { browser, start, until } from './cluster.mjs';

/** A busy machine is slow; what is waited for comes at some time, or never. */
export const WAIT_MS = 30_000;
export const NASTY = '"><img src=x onerror=alert(1)> <script>alert(2)</script>';

/** The cluster of `start`. It is set before the first test. */
export let cluster;
let chromium;
/** The only address that the cluster may call. It answers a path as `answers` says, or else 404, and notes each message. */
export const site = { url: '', answers: new Map(), messages: [] };
const server = createServer((request, response) => {
  const { status = 200, html = '' } = site.answers.get(request.url) ?? { status: 404 };
  if (request.method === 'POST') site.messages.push({ path: request.url, id: request.headers['webhook-id'], status });
  request.resume();
  response.writeHead(status, { 'Content-Type': 'text/html' }).end(html);
});
before(
  async () => {
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    const address = `127.0.0.1:${server.address().port}`;
    site.url = `http://${address}`;
    [cluster, chromium] = await Promise.all([start({ SKEP_FETCH_ALLOW: address }), browser()]);
  },
  { timeout: 90_000 },
);
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

/** A tab of its own that notes what must not happen: errors, dialogs, and requests to other hosts. */
export async function open(link, size = { width: 1440, height: 900 }) {
  const context = await chromium.newContext({ viewport: size, reducedMotion: 'reduce', acceptDownloads: true });
  context.setDefaultTimeout(WAIT_MS);
  const tab = await context.newPage();
  const wrong = [];
  tab.on('pageerror', (error) => wrong.push(error.stack));
  tab.on('console', (line) => {
    // A busy node may lose a shard for a moment; the page asks again.
    const isBusy = line.text().includes('status of 503');
    if (line.type() === 'error' && !isBusy && !tab.expectsErrors) wrong.push(line.text());
  });
  tab.on('dialog', (dialog) => {
    wrong.push(`dialog: ${dialog.message()}`);
    dialog.dismiss();
  });
  tab.on('request', (request) => {
    if (!/^(?:http:\/\/127\.0\.0\.1:|data:|blob:)/u.test(request.url())) wrong.push(`request to ${request.url()}`);
  });
  tab.isClean = () => assert.deepEqual(wrong, []);
  await tab.goto(link);
  return tab;
}
export const ended = ({ id }) =>
  until('the end of the job', async () => (await cluster.call('GET', `/v1/jobs/${id}`))?.status === 'completed');
export const heading = (tab, name) => tab.getByRole('heading', { level: 1, name }).waitFor();
/** By the rail; pages have links of the same names. */
export const goTo = (tab, name) => tab.getByRole('navigation').getByRole('link', { name }).click();
export const linkOf = ({ http }, key, page = '') => `${http}/console/#key=${key}&go=${page}`;
