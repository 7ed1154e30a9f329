// The cluster, the browser and the helpers that all modules of `console.test.mjs` share. Imported modules run their
// tests first; the last test of `console.test.mjs` kills nodes.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, before } from 'node:test';
import { browser, start, until } from './cluster.mjs';
import { openIn } from './tabs.mjs';

export { NASTY, WAIT_MS, goTo, heading, linkOf } from './tabs.mjs';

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

export const open = (link, size) => openIn(chromium, link, size);
export const ended = ({ id }) =>
  until('the end of the job', async () => (await cluster.call('GET', `/v1/jobs/${id}`))?.status === 'completed');
