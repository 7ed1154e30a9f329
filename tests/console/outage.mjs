// The `EventSource` of Chromium and that of npm, while the cluster has no majority for OUTAGE_S seconds.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { npmEventSource, until } from './cluster.mjs';
import { cluster, open } from './shared.mjs';

export const OUTAGE_MS = Number(process.env.OUTAGE_S ?? 8) * 1000;

/** Runs in the page and in Node. */
function listen(url, Source = EventSource) {
  const reader = { source: new Source(url), ids: [] };
  reader.source.onmessage = ({ data }) => reader.ids.push(JSON.parse(data).data.id);
  return reader;
}

export async function readThroughOutage(context) {
  const [first, second, survivor] = cluster.nodes;
  const post = (path, body) => {
    const headers = {
      Authorization: `Bearer ${cluster.tenant.api_key}`,
      'Content-Type': 'application/json',
      'Idempotency-Key': crypto.randomUUID(),
    };
    return until(path, async () => {
      const answer = await fetch(survivor.http + path, { method: 'POST', headers, body: JSON.stringify(body) });
      return answer.ok && answer.json();
    });
  };
  const { access_token: token } = await post('/v1/events/tokens', {});
  const { last_seq: last } = await until('the feed', () => cluster.call('GET', '/v1/events?limit=1'));
  const url = `${survivor.http}/v1/events?types=document.created&after=${last}&token=${token}`;
  const tab = await open(`${survivor.http}/console/`);
  const readers = [];
  const addReaders = async () => {
    const inPage = await tab.evaluateHandle(listen, url);
    const inNode = listen(url, await npmEventSource());
    context.after(() => inNode.source.close());
    readers.push(() => inPage.evaluate(({ ids }) => ids), () => inNode.ids);
  };
  const written = [];
  const writeAndCompare = async () => {
    written.push((await post('/v1/documents', { text: `Note ${written.length}.` })).id);
    for (const ids of readers) {
      await until('the event', async () => (await ids()).includes(written.at(-1)));
      assert.deepEqual(await ids(), written);
    }
  };

  await addReaders();
  await writeAndCompare();
  // The test before this one leaves the first node dead.
  if (await fetch(`${first.http}/livez`).catch(() => null)) cluster.kill(first);
  cluster.kill(second);
  await sleep(OUTAGE_MS / 2);
  // These meet the outage before their first event.
  await addReaders();
  const [answer] = await Promise.all([fetch(url, { headers: { Accept: 'text/event-stream' } }), sleep(OUTAGE_MS / 2)]);
  assert.equal(answer.status, 200);
  await answer.body.cancel();
  await Promise.all([first, second].map(cluster.revive));
  await writeAndCompare();
  await tab.context().close();
}
