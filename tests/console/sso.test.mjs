// Single sign-on in a real browser against `oidc-provider`, a certified provider. Each sign-in begins on the second
// node, and the provider sends the browser back to the first, which `http.public_url` names.
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { browser, start } from './cluster.mjs';

const WAIT_MS = 30_000;
const CLIENT = { client_id: 'skep', client_secret: 'a secret: with+signs/that%need=escapes' };
const GROUPS = { analyst: ['staff', 'writers'], colleague: ['guests'] };
const DENIAL = '<img src=x onerror=alert(1)>';

const packages = createRequire(join(process.env.CONSOLE_PACKAGES ?? process.cwd(), 'package.json'));
const { default: Provider } = await import(pathToFileURL(packages.resolve('oidc-provider')));

let cluster;
let chromium;
let provider;
const server = createServer((request, response) =>
  request.url.startsWith('/interaction/') ? interact(request, response) : provider.callback()(request, response),
);
const issuer = () => `http://127.0.0.1:${server.address().port}`;

/** The page on which a person signs in. The pages that come with the provider load a font from the internet. */
async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const accountId = new URL(request.url, issuer()).searchParams.get('person');
  if (!accountId) {
    const buttons = ['analyst', 'colleague', 'deny'].map((name) => `<button name="person" value="${name}">${name}</button>`);
    return response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<form>${buttons.join('')}</form>`);
  }
  if (accountId === 'deny')
    return provider.interactionFinished(request, response, { error: 'access_denied', error_description: DENIAL });
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

/** Starts the provider with a new key. Its ID tokens have neither groups nor an address; its userinfo has both. */
function startProvider() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  provider = new Provider(issuer(), {
    clients: [{ ...CLIENT, redirect_uris: [`${cluster.nodes[0].http}/v1/sso/callback`] }],
    jwks: { keys: [privateKey.export({ format: 'jwk' })] },
    claims: { email: ['email', 'email_verified'], groups: ['groups'] },
    cookies: { keys: ['for this test'] },
    features: { devInteractions: { enabled: false } },
    pkce: { required: () => true },
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    renderError: (context, error) => Object.assign(context, { body: error }),
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@id.example`, email_verified: true, groups: GROUPS[sub] }),
    }),
  });
}

before(
  async () => {
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    const settings = (port) => ({
      SKEP_FETCH_ALLOW: new URL(issuer()).host,
      SKEP_HTTP_PUBLIC_URL: `http://127.0.0.1:${port}`,
    });
    [cluster, chromium] = await Promise.all([start(settings, 2), browser()]);
    startProvider();
    const roles = { staff: 'viewer', writers: 'editor' };
    await cluster.call('PUT', '/v1/identity-provider', { issuer: issuer(), ...CLIENT, roles });
  },
  { timeout: 90_000 },
);
after(async () => {
  await chromium?.close();
  await cluster?.stop();
  server.closeAllConnections();
});

/** Begins a sign-in in a new browser profile, and presses a button at the provider. */
async function signIn(person) {
  const context = await chromium.newContext();
  context.setDefaultTimeout(WAIT_MS);
  const tab = await context.newPage();
  await tab.goto(`${cluster.nodes[1].http}/v1/sso/${cluster.tenant.id}/start`);
  await tab.getByRole('button', { name: person }).click();
  return tab;
}

const isSignedIn = (tab) => tab.getByRole('navigation').getByRole('link', { name: 'Documents' }).waitFor();

test('a person begins on one node and is signed in to the console of another', async () => {
  const tab = await signIn('analyst');
  await isSignedIn(tab);
  assert.equal(new URL(tab.url()).origin, cluster.nodes[0].http);
  assert.doesNotMatch(tab.url(), /refresh_token/u);
  const { data } = await cluster.call('GET', '/v1/users');
  assert.deepEqual(
    data.map(({ email, role, sign_in }) => ({ email, role, sign_in })),
    [{ email: 'analyst@id.example', role: 'editor', sign_in: 'sso' }],
  );
});

test('a person signs in after the provider has replaced its key', async () => {
  startProvider();
  await isSignedIn(await signIn('analyst'));
});

test('the console tells a person without a role why the sign-in is refused', async () => {
  const tab = await signIn('colleague');
  await tab.getByText('none of your groups').waitFor();
});

test('the console shows the error of the provider as text', async () => {
  const tab = await signIn('deny');
  await tab.getByText(`access_denied: ${DENIAL}`).waitFor();
});
