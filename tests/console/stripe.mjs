// The few calls of Stripe that the pages of billing lead to.
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { post } from './forms.mjs';

const SECRET = 'whsec_test';
const CARD = { id: 'pm_1', type: 'card', card: { brand: 'visa', last4: '4242' } };

/** The fields `NAME[KEY]` of a form, by their keys. */
const nested = (form, name) => Object.fromEntries([...form].filter(([key]) => key.startsWith(`${name}[`)).map(([key, value]) => [key.slice(name.length + 1, -1), value]));

/** Gives the settings of a node, and `complete`, which acts as the person on the newest page. */
export async function startStripe() {
  const sessions = [];
  const objects = new Map([['/v1/customers', { id: 'cus_1' }]]);
  const server = createServer(async (request, response) => {
    const form = new URLSearchParams(await text(request));
    const [path] = request.url.split('?');
    if (path === '/page') {
      response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<link rel="icon" href="data:,"><a href="${sessions.at(-1).get('success_url')}">Return</a>`);
      return;
    }
    const found = path === '/v1/checkout/sessions' ? { id: `cs_${sessions.push(form)}`, url: `${base}/page` } : objects.get(path);
    response.writeHead(found ? 200 : 404, { 'Content-Type': 'application/json' }).end(JSON.stringify(found ?? { error: {} }));
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const base = `http://127.0.0.1:${server.address().port}`;
  const complete = (cluster) => {
    const form = sessions.at(-1);
    const price = nested(form, 'line_items[0][price_data]');
    const metadata = nested(form, 'setup_intent_data[metadata]');
    objects.set('/v1/setup_intents/seti_1', { id: 'seti_1', status: 'succeeded', customer: 'cus_1', payment_method: CARD, metadata });
    const outcome = form.get('mode') === 'setup' ? { setup_intent: 'seti_1' } : { payment_status: 'paid', currency: price.currency, amount_total: Number(price.unit_amount) };
    return report(cluster, { id: `cs_${sessions.length}`, mode: form.get('mode'), metadata: nested(form, 'metadata'), ...outcome });
  };
  return { settings: { SKEP_PAYMENTS_PROVIDER: 'stripe', SKEP_PAYMENTS_API_BASE: base, SKEP_PAYMENTS_API_KEY: 'sk_test_1', SKEP_PAYMENTS_WEBHOOK_SECRET: SECRET }, complete };
}

function report(cluster, object) {
  const event = JSON.stringify({ type: 'checkout.session.completed', data: { object } });
  const time = Math.floor(Date.now() / 1_000);
  return post(cluster, '/v1/payments/webhook', { 'Stripe-Signature': `t=${time},v1=${createHmac('sha256', SECRET).update(`${time}.${event}`).digest('hex')}` }, event);
}
