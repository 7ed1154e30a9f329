// People in the console: signing in, the refresh of a session, users, groups, roles and shared documents. One node serves them.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { authenticator, axe, browser, start, until } from './cluster.mjs';
import { faultsOf } from './faults.mjs';
import { mailbox } from './mailbox.mjs';
import { NASTY, goTo, heading, linkOf, openIn, watched } from './tabs.mjs';

const PASSWORD = 'correct horse battery';
const REFRESH = '**/v1/sessions/refresh';
const MINUTE_MS = 60_000;

let cluster;
let chromium;
let mail;
let home;
before(async () => {
  mail = await mailbox();
  const settings = { SKEP_AUTH_SIGNUP: 'true', SKEP_MAIL_URL: mail.url, SKEP_MAIL_FROM: 'skep@example.com' };
  [cluster, chromium] = await Promise.all([start(settings, 1), browser()]);
  home = `${cluster.nodes[0].http}/console/`;
}, { timeout: 90_000 });
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

const tabs = [];
afterEach(async () => {
  const used = tabs.splice(0);
  await Promise.all(chromium.contexts().map((context) => context.close()));
  for (const tab of used) tab.isClean();
});

async function open(link = home) {
  const tab = await openIn(chromium, link);
  tabs.push(tab);
  return tab;
}

const press = (scope, name) => scope.getByRole('button', { name, exact: true }).click();
const see = (tab, text) => tab.getByText(text).first().waitFor();
const railOf = (tab) => tab.getByRole('navigation').getByRole('link').allTextContents();
const buttonsOf = (tab) => tab.locator('.head .button').allTextContents();
const sessionsOf = async ({ name }) => (await cluster.call('GET', `/v1/sessions?user=${name}`)).data;
const asOperator = (page) => open(linkOf(cluster.nodes[0], cluster.key, page));
const create = (name, role) => cluster.call('POST', '/v1/users', { email: `${name}@example.com`, role, password: PASSWORD });

/** Presses a button of the dialog, and waits until the dialog has closed. */
async function confirm(tab, name) {
  const dialog = await tab.getByRole('dialog').elementHandle();
  await press(tab.getByRole('dialog'), name);
  await dialog.waitForElementState('hidden');
}

async function enter(tab, email, password = PASSWORD) {
  await tab.getByLabel('Mail address').fill(email);
  await tab.getByLabel('Password', { exact: true }).fill(password);
  await press(tab, 'Sign in');
}

async function signedIn({ email }, page = '') {
  const tab = await open(`${home}#/${page}`);
  await enter(tab, email);
  await tab.getByRole('navigation').waitFor();
  return tab;
}

/** A call without the operator's key. */
async function post(path, body, key) {
  const headers = { 'Content-Type': 'application/json', ...(key && { Authorization: `Bearer ${key}` }) };
  return (await fetch(cluster.nodes[0].http + path, { method: 'POST', headers, body: JSON.stringify(body) })).json();
}

async function isFaultless(tab, name) {
  await tab.waitForFunction(() => !document.querySelector('[aria-busy]'));
  if (!(await tab.evaluate(() => 'axe' in globalThis))) await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, name), []);
}

/** The refresh tokens that the tabs of a profile send from now on. */
function refreshesOf(tab) {
  const sent = [];
  tab.context().on('request', (request) => request.url().endsWith('/refresh') && sent.push(request.postDataJSON().refresh_token));
  return sent;
}

/** Makes the stored access token one that the node refuses, from the next load of the page. */
const spoil = (tab) => tab.evaluate(() => {
  sessionStorage.setItem('skep.key', JSON.stringify({ ...JSON.parse(sessionStorage.getItem('skep.key')), access: 'spoilt' }));
});

/** A window that a page opens gets a copy of its storage, as a duplicated tab does. */
async function duplicate(tab) {
  const [copy] = await Promise.all([tab.waitForEvent('popup'), tab.evaluate(() => void window.open(location.href))]);
  tabs.push(watched(copy));
  await copy.getByRole('navigation').waitFor();
  return copy;
}

/** Puts the clock of a page forward. The clock of the node stays, so its tokens remain valid. */
const age = (tab, minutes) => tab.evaluate((ms) => {
  const { now } = Date;
  Date.now = () => now() + ms;
}, minutes * MINUTE_MS);

test('a viewer lands on the documents, is offered only reading, and signing out deletes the session', async () => {
  const user = await create('viewer', 'viewer');
  const tab = await signedIn(user);
  await heading(tab, 'Documents');
  const pages = await railOf(tab);
  assert.deepEqual(pages, ['Documents', 'Search', 'Account']);
  for (const page of pages) {
    await goTo(tab, page);
    await heading(tab, page);
    await tab.waitForFunction(() => !document.querySelector('[aria-busy]'));
    if (page !== 'Account') assert.deepEqual(await buttonsOf(tab), [], page);
  }
  await isFaultless(tab, 'account');
  await press(tab, 'Sign out');
  await tab.getByLabel('Mail address').waitFor();
  assert.deepEqual(await sessionsOf(user), []);
});

test('wrong passwords lock the account, and the page says for how long', async () => {
  const tab = await open();
  tab.expectsErrors = true;
  await enter(tab, 'locked@example.com');
  await see(tab, 'The mail address or the password is wrong.');
  for (let i = 0; i < 4; i += 1) await post('/v1/sessions', { email: 'locked@example.com', password: PASSWORD });
  await press(tab, 'Sign in');
  await see(tab, /Try again in (?:59|60) min, at \d\d:\d\d\./u);
});

test('a person signs up, and later chooses between two tenants', async () => {
  const { email } = await create('twice', 'viewer');
  const tab = await open();
  await press(tab, 'Sign up');
  await tab.getByLabel('Name of your organisation').fill(NASTY);
  await tab.getByLabel('Mail address').fill(email);
  await tab.getByLabel('Password').fill(PASSWORD);
  await isFaultless(tab, 'signin-up');
  await press(tab, 'Create the tenant');
  await heading(tab, 'Documents');
  await tab.getByRole('dialog', { name: `${NASTY} is ready` }).getByText(/^sk_live_/u).waitFor();
  await confirm(tab, 'Close');
  await press(tab, 'Sign out');
  tab.expectsErrors = true;
  await enter(tab, email);
  await tab.getByRole('radio', { name: NASTY }).waitFor();
  await tab.getByRole('radio', { name: 'demo' }).check();
  await isFaultless(tab, 'signin-tenants');
  await press(tab, 'Sign in');
  await see(tab, `${email}, viewer`);
});

test('an invited user chooses a password, and resets it by mail', async () => {
  const email = 'invited@example.com';
  const admin = await open(linkOf(cluster.nodes[0], cluster.tenant.api_key, 'users'));
  await press(admin, 'New user');
  await admin.getByLabel('Mail address').fill(email);
  await admin.getByRole('combobox', { name: 'Role' }).selectOption('editor');
  await isFaultless(admin, 'users-new');
  await confirm(admin, 'Create');
  await admin.getByRole('row', { name: `${email} editor invited` }).waitFor();
  const tab = await open(await mail.linkFor(email));
  const choose = async (password) => {
    await tab.getByLabel('New password').fill(password);
    assert.equal(tab.url(), `${home}#/`);
    await press(tab, 'Set the password');
    await see(tab, 'The password is set.');
  };
  await choose('a password to forget');
  await press(tab, 'Forgot your password?');
  await tab.getByLabel('Mail address').fill(email);
  await press(tab, 'Send a link');
  await see(tab, 'a mail with a link is on its way');
  await tab.goto(await mail.linkFor(email));
  await choose(PASSWORD);
  await enter(tab, email);
  await see(tab, `${email}, editor`);
});

test('a session is refreshed before its token ends, without a call of the page', async () => {
  const tab = await open('about:blank');
  await tab.clock.install();
  await tab.goto(home);
  await enter(tab, (await create('idle', 'viewer')).email);
  await heading(tab, 'Documents');
  const sent = refreshesOf(tab);
  await tab.clock.fastForward(11 * MINUTE_MS);
  await tab.clock.fastForward(2 * MINUTE_MS);
  await until('the refresh', () => tab.evaluate(() => JSON.parse(sessionStorage.getItem('skep.key')).turn));
  assert.equal(sent.length, 1);
});

test('parallel calls that get 401 share one refresh, and a download has the new token', async () => {
  const { id } = await cluster.call('POST', '/v1/documents', { title: 'Minutes', text: 'All agreed.' });
  const tab = await signedIn(await create('parallel', 'viewer'));
  await heading(tab, 'Documents');
  tab.expectsErrors = true;
  const sent = refreshesOf(tab);
  const { access } = await tab.evaluate(() => JSON.parse(sessionStorage.getItem('skep.key')));
  let refused = 0;
  await tab.route('**/v1/**', (route) => {
    if (route.request().headers().authorization !== `Bearer ${access}`) return route.fallback();
    refused += 1;
    return route.fulfill({ status: 401, json: {} });
  });
  // A token of the same second would equal the first one.
  await until('the next second', () => Date.now() / 1_000 > JSON.parse(Buffer.from(access.split('.')[1], 'base64url')).exp - 899);
  await tab.goto(`${home}#/usage`);
  await tab.getByRole('button', { name: 'By kind' }).waitFor();
  await tab.goto(`${home}#/documents/${id}`);
  await press(tab, 'Download');
  await Promise.all([tab.waitForEvent('download'), press(tab, 'HTML')]);
  assert.ok(refused > 1, `${refused} calls were refused`);
  assert.equal(sent.length, 1);
});

test('duplicated tabs refresh once between them, and sign out together', async () => {
  const tab = await signedIn(await create('duplicated', 'viewer'));
  const both = [tab, await duplicate(tab)];
  const sent = refreshesOf(tab);
  // The first refresh is held until both tabs want one.
  const probes = Promise.all(both.map((one) => one.waitForResponse('**/livez')));
  await tab.context().route(REFRESH, (route) => probes.then(() => route.fallback()));
  await Promise.all(both.map((one) => age(one, 16)));
  await Promise.all(both.map((one) => one.goto(`${home}#/account`)));
  await Promise.all(both.map((one) => see(one, 'this session')));
  assert.equal(sent.length, 1);
  await press(tab, 'Sign out');
  await see(both[1], 'You signed out in another tab.');
});

test('a tab that has missed a refresh gets the tokens from its duplicate', async () => {
  const tab = await signedIn(await create('behind', 'viewer'));
  const copy = await duplicate(tab);
  const sent = refreshesOf(tab);
  copy.expectsErrors = true;
  await spoil(copy);
  await copy.goto(`${cluster.nodes[0].http}/livez`);
  await age(tab, 16);
  await goTo(tab, 'Account');
  await see(tab, 'this session');
  await copy.goto(`${home}#/account`);
  await see(copy, 'this session');
  assert.equal(sent.length, 1);
});

test('a refresh token whose answer was lost is not sent again after a reload', async () => {
  const user = await create('lost', 'viewer');
  const tab = await signedIn(user);
  tab.expectsErrors = true;
  const sent = refreshesOf(tab);
  const isUsed = new Promise((done) => void tab.route(REFRESH, (route) => route.fetch().then(done)));
  await spoil(tab);
  await tab.reload();
  await isUsed;
  // The page would otherwise wait for a tab that might still get the answer.
  await tab.addInitScript((ms) => (Date.now = () => new Date().getTime() + ms), MINUTE_MS);
  await tab.reload();
  await see(tab, 'Your session has ended.');
  assert.deepEqual([sent.length, (await sessionsOf(user)).length], [1, 1]);
});

test('a session outlasts a time without a connection', async () => {
  const tab = await signedIn(await create('offline', 'viewer'), 'account');
  await see(tab, 'this session');
  tab.expectsErrors = true;
  await tab.context().setOffline(true);
  await age(tab, 16);
  await goTo(tab, 'Account');
  await see(tab, 'does not answer');
  await tab.context().setOffline(false);
  await until('the refresh', () => tab.evaluate(() => JSON.parse(sessionStorage.getItem('skep.key')).turn));
});

test('a session outlasts a 503 at its refresh, from a node or from a proxy', async () => {
  const tab = await signedIn(await create('patient', 'viewer'));
  const answers = [{ code: 'not_ready', retryable: true }, {}];
  await tab.route(REFRESH, (route) => route.fulfill({ status: 503, json: answers.pop() }), { times: 2 });
  tab.expectsErrors = true;
  await spoil(tab);
  await tab.reload();
  await press(tab, 'Ask again');
  await heading(tab, 'Documents');
});

/** Goes through the dialogs of a new secret. The node also takes the code of the next period, so no test waits for it. */
async function setUpApp(tab) {
  const app = authenticator(await tab.getByRole('link', { name: 'open it in an app' }).getAttribute('href'));
  await see(tab, app.secret.base32);
  await tab.getByLabel('Code of the app').fill(app.generate());
  await confirm(tab, 'Confirm');
  await see(tab, 'They are not shown again.');
  const recovery = await tab.getByRole('dialog').getByRole('listitem').allTextContents();
  await confirm(tab, 'Close');
  await tab.getByRole('navigation').waitFor();
  return { code: app.generate({ timestamp: Date.now() + app.period * 1_000 }), recovery };
}

test('an authenticator library signs in, a code works once, and the factor is replaced and removed', async () => {
  const user = await create('careful', 'viewer');
  const tab = await signedIn(user, 'account');
  tab.expectsErrors = true;
  const prove = async (button, code, act) => {
    await press(tab, button);
    await tab.getByLabel('Current password').fill(PASSWORD);
    await tab.getByLabel('Code or recovery code').fill(code);
    await confirm(tab, act);
  };
  const enterCode = async (code) => {
    await enter(tab, user.email);
    await tab.getByLabel('Code of your app').fill(code);
    await press(tab, 'Sign in');
  };
  await prove('Set up or replace', '', 'Continue');
  const { code, recovery } = await setUpApp(tab);
  await press(tab, 'Sign out');
  await enterCode(code);
  await press(tab, 'Sign out');
  await enterCode(code);
  await see(tab, 'code is wrong, or was used before');
  await enterCode(recovery[0]);
  await prove('Set up or replace', recovery[1], 'Continue');
  await prove('Remove', (await setUpApp(tab)).code, 'Remove');
  assert.ok((await post('/v1/sessions', { email: user.email, password: PASSWORD })).access_token);
});

test('a user joins by a link and sets up the demanded factor, which an admin resets', async (t) => {
  t.after(() => cluster.call('PUT', '/v1/sign-in-rules', { require_second_factor: false, session_max_s: null }));
  const email = 'joining@example.com';
  const admin = await asOperator('users/rules');
  await press(admin, 'Change');
  await admin.getByLabel('Demand a second factor').check();
  await admin.getByLabel('Longest session').fill('480');
  await confirm(admin, 'Save');
  await see(admin, '8 h');
  await press(admin, 'Users');
  await press(admin, 'New user');
  await admin.getByLabel('Mail address').fill(email);
  await admin.getByLabel('Display name').fill('New Colleague');
  await admin.getByLabel('If the password is empty').selectOption('link');
  await confirm(admin, 'Create');
  const tab = await open(await admin.getByText('#/password?token=').textContent());
  tab.expectsErrors = true;
  await tab.getByLabel('New password').fill(PASSWORD);
  await press(tab, 'Set the password');
  await enter(tab, email);
  await see(tab, 'demands a second factor');
  await isFaultless(tab, 'signin-factor');
  await setUpApp(tab);
  await see(tab, 'New Colleague, viewer');
  await confirm(admin, 'Close');
  await admin.getByRole('link', { name: 'New Colleague' }).click();
  await press(admin, 'Unlock');
  await see(admin, 'is unlocked');
  await press(admin, 'Reset the second factor');
  await confirm(admin, 'Reset the second factor');
  assert.equal((await post('/v1/sessions', { email, password: PASSWORD })).code, 'second_factor_missing');
});

test('a user changes the address by the link that the new one gets', async () => {
  const email = 'moved@example.com';
  const tab = await signedIn(await create('moving', 'viewer'), 'account');
  await press(tab, 'Change or verify address');
  await tab.getByLabel('Current password').fill(PASSWORD);
  await tab.getByLabel('Mail address').fill(email);
  await confirm(tab, 'Send a link');
  await tab.goto(await mail.linkFor(email));
  await press(tab, 'Confirm');
  await see(tab, 'The address is confirmed.');
  assert.equal(tab.url(), `${home}#/`);
  await enter(tab, email);
  await see(tab, `${email}, viewer`);
});

test('only a user who asks for it stays signed in in a new tab', async () => {
  const user = await create('kept', 'viewer');
  const tab = await signedIn(user);
  const other = await tab.context().newPage();
  await other.goto(home);
  await other.getByLabel('Stay signed in').check();
  await enter(other, user.email);
  await heading(other, 'Documents');
  const third = await tab.context().newPage();
  await third.goto(home);
  await heading(third, 'Documents');
});

test('a sign-in that this browser did not begin needs a confirmation, and its link works once', async () => {
  const user = await create('linked', 'viewer');
  const { refresh_token: token } = await post('/v1/sessions', { email: user.email, password: PASSWORD });
  const link = `${home}#/sso?refresh_token=${token}&confirm=1`;
  const tab = await open(link);
  await see(tab, `${user.email} of demo`);
  assert.equal(tab.url(), `${home}#/`);
  await isFaultless(tab, 'signin-confirm');
  await press(tab, 'Continue');
  await heading(tab, 'Documents');
  await tab.goto(link);
  await see(tab, 'This link was used already.');
  assert.equal((await sessionsOf(user)).length, 1);
});

test('single sign-on shows its problems as text', async () => {
  const tab = await open(`${home}#/sso?error=${encodeURIComponent(NASTY)}`);
  await see(tab, `Single sign-on failed: ${NASTY}`);
  await isFaultless(tab, 'signin-sso');
  await tab.getByLabel('Mail address, domain or tenant id').fill('viewer@Unknown.example');
  await Promise.all([tab.waitForRequest('**/v1/sso/unknown.example/start'), press(tab, 'Continue')]);
  await see(tab, /Single sign-on failed: [a-z]/iu);
});

test('a user changes the password, which stays out of the log of calls', async () => {
  const user = await create('changing', 'admin');
  const tab = await signedIn(user, 'account');
  tab.expectsErrors = true;
  await press(tab, 'Change password');
  await tab.getByLabel('Current password').fill('a wrong password');
  await tab.getByLabel('New password').fill('another long password');
  await press(tab, 'Change the password');
  await tab.getByRole('dialog').getByRole('alert').waitFor();
  await tab.getByLabel('Current password').fill(PASSWORD);
  await confirm(tab, 'Change the password');
  await tab.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await tab.getByRole('button', { name: /^\d+ calls/u }).click();
  await press(tab.getByRole('row', { name: '/v1/me/password' }).first(), 'Copy as curl');
  assert.match(await tab.evaluate(() => navigator.clipboard.readText()), /\{"current_password":"…","password":"…"\}/u);
  assert.ok((await post('/v1/sessions', { email: user.email, password: 'another long password' })).access_token);
});

test('an admin gives a new role, ends a session and deletes a user', async () => {
  const user = await create('managed', 'viewer');
  const theirs = await signedIn(user);
  const tab = await signedIn(await create('admin', 'admin'), 'users/roles');
  await press(tab, 'New role');
  await tab.getByLabel('Name').fill('auditor');
  await tab.getByLabel('audit:read').check();
  await tab.getByLabel('jobs:read').uncheck();
  await confirm(tab, 'Create');
  await tab.getByRole('row', { name: 'auditor audit:read' }).waitFor();
  await isFaultless(tab, 'users-roles');
  await press(tab, 'Users');
  await press(tab, `Change role of ${user.email}`);
  await tab.getByRole('combobox', { name: 'Role' }).selectOption('auditor');
  await confirm(tab, 'Change the role');
  await isFaultless(tab, 'users');
  theirs.expectsErrors = true;
  await theirs.reload();
  await heading(theirs, 'Audit');
  assert.deepEqual(await railOf(theirs), ['Audit', 'Account']);
  await see(theirs, 'Chrome on Linux');
  await press(theirs, 'Check the hash chain');
  await see(theirs, /All \d+ records are whole/u);
  await isFaultless(theirs, 'users-audit');
  await press(tab, 'Sessions');
  await tab.getByRole('row', { name: user.email }).waitFor();
  await isFaultless(tab, 'users-sessions');
  await press(tab.getByRole('row', { name: user.email }), 'End');
  await confirm(tab, 'End the session');
  await see(theirs, 'Your session has ended.');
  await press(tab, 'Users');
  await press(tab, `Delete ${user.email}`);
  await confirm(tab, 'Delete the user');
  await tab.getByRole('row', { name: user.email }).waitFor({ state: 'detached' });
  await goTo(tab, 'Audit');
  await tab.getByRole('row', { name: /PUT \/v1\/roles\/auditor .* admin@example\.com/u }).waitFor();
  await see(tab, 'role:auditor created: audit:read');
});

test('an owner restricts a document, and its buttons follow each grant', async () => {
  await cluster.call('PUT', '/v1/roles/guest', { scopes: [] });
  const [owner, writer, reader] = await Promise.all([create('owner', 'editor'), create('writer', 'guest'), create('reader', 'editor')]);
  const { access_token: token } = await post('/v1/sessions', { email: owner.email, password: PASSWORD });
  const { id } = await post('/v1/documents', { title: NASTY, text: 'The rent is 900.' }, token);
  const tab = await signedIn(owner, `documents/${id}`);
  await press(tab, 'Share');
  await tab.getByLabel('Restricted').check();
  for (const [{ email }, role] of [[writer, 'editor'], [reader, 'viewer']]) {
    await tab.getByLabel('Add a person').fill(email);
    await tab.keyboard.press('Enter');
    await tab.getByLabel(`Role of ${email}`).selectOption(role);
  }
  await isFaultless(tab, 'users-share');
  await confirm(tab, 'Save');
  await goTo(tab, 'Documents');
  await tab.getByRole('row', { name: `${NASTY} restricted` }).waitFor();
  const reads = await signedIn(reader, `documents/${id}`);
  await heading(reads, NASTY);
  assert.deepEqual(await buttonsOf(reads), ['Ask', 'Download']);
  const writes = await signedIn(writer, `documents/${id}`);
  await heading(writes, NASTY);
  assert.deepEqual(await buttonsOf(writes), ['Redline', 'Download']);
  await press(writes, 'Redline');
  await writes.getByLabel('Text to replace').fill('900');
  await writes.getByLabel('New text').fill('950');
  await press(writes, 'Preview');
  await press(writes, 'Store 1 change');
  await see(writes, 'Version 2 is stored');
});

test('a group opens a document and a collection to its members', async () => {
  const group = '<b>legal & tax';
  const { email } = await create('member', 'viewer');
  const { access_token: token } = await post('/v1/sessions', { email, password: PASSWORD });
  const documents = await Promise.all([undefined, 'board'].map((collection) => cluster.call('POST', '/v1/documents', { text: 'Agreed.', collection })));
  const statuses = () => Promise.all(documents.map(async ({ id }) =>
    (await fetch(`${cluster.nodes[0].http}/v1/documents/${id}`, { headers: { Authorization: `Bearer ${token}` } })).status));
  const tab = await asOperator('users/groups');
  const restrict = async (button) => {
    await press(tab, button);
    await tab.getByLabel('Restricted').check();
    await tab.getByLabel('Add a person').fill('legal');
    await press(tab, `${group} group`);
    await confirm(tab, 'Save');
  };
  await press(tab, 'New group');
  await tab.getByLabel('Name').fill(group);
  await confirm(tab, 'Create');
  await tab.goto(`${home}#/documents/${documents[0].id}`);
  await restrict('Share');
  await goTo(tab, 'Documents');
  await tab.getByPlaceholder('Collection').fill('board');
  await restrict('Share the collection');
  assert.deepEqual(await statuses(), [404, 404]);
  await tab.goto(`${home}#/users/groups`);
  await tab.getByRole('link', { name: group }).click();
  await press(tab, 'Add members');
  await tab.getByLabel('Mail addresses').fill(email);
  await confirm(tab, 'Add');
  assert.deepEqual(await statuses(), [200, 200]);
  await isFaultless(tab, 'users-group');
  await press(tab, `Remove ${email}`);
  await see(tab, 'The group has no member.');
  assert.deepEqual(await statuses(), [404, 404]);
  await tab.goBack();
  await press(tab, `Delete ${group}`);
  await confirm(tab, 'Delete the group');
  await see(tab, 'No groups yet');
});

test('a user is renamed, suspended and resumed, and leaves after a preview', async () => {
  const [user, successor] = await Promise.all([create('leaving', 'admin'), create('successor', 'editor')]);
  const { access_token: token } = await post('/v1/sessions', { email: user.email, password: PASSWORD });
  const { id } = await post('/v1/documents', { title: 'Handbook', text: 'Be kind.' }, token);
  const { api_key: key } = await post('/v1/keys', { name: 'nightly', scopes: ['scan'] }, token);
  const keyWorks = async () => (await fetch(`${cluster.nodes[0].http}/v1/whoami`, { headers: { Authorization: `Bearer ${key}` } })).ok;
  const owners = async () => (await cluster.call('GET', `/v1/documents/${id}/access`)).grants.map((grant) => grant.email);
  const tab = await open(linkOf(cluster.nodes[0], cluster.tenant.api_key, `users/user/${user.name}`));
  await press(tab, 'Change');
  await tab.getByLabel('Display name').fill(NASTY);
  await confirm(tab, 'Save');
  for (const [page, title] of [['keys', 'Keys'], ['audit', 'Audit'], [`documents/${id}`, 'Handbook'], ['users/sessions', 'Users'], [`users/user/${user.name}`, NASTY]]) {
    await tab.goto(`${home}#/${page}`);
    await heading(tab, title);
    await see(tab, NASTY);
  }
  await press(tab, 'Suspend');
  await confirm(tab, 'Suspend');
  assert.equal(await keyWorks(), false);
  await press(tab, 'Resume');
  await see(tab, 'can sign in again');
  await press(tab, 'Leave');
  await tab.getByLabel('successor').fill(successor.email);
  await confirm(tab, 'Preview');
  await see(tab.getByRole('dialog'), /Documents1.*nightly/u);
  await isFaultless(tab, 'users-leave');
  assert.deepEqual([await keyWorks(), await owners()], [true, [user.email]]);
  await confirm(tab, 'Suspend and hand over');
  assert.deepEqual([await keyWorks(), await owners()], [false, [successor.email]]);
  await press(tab, 'Sign out');
  tab.expectsErrors = true;
  await enter(tab, user.email);
  await see(tab, 'Your account is suspended.');
});

test('the form of the identity provider sends the groups, and shows why an issuer is refused', async () => {
  const tab = await asOperator('users/provider');
  tab.expectsErrors = true;
  await press(tab, 'Set up single sign-on');
  const provider = { issuer: `${cluster.nodes[0].http}/no-provider`, client_id: 'skep', client_secret: 'a secret' };
  await tab.getByLabel('Issuer').fill(provider.issuer);
  await tab.getByLabel('Client id').fill(provider.client_id);
  await tab.getByLabel('Client secret').fill(provider.client_secret);
  await press(tab, 'Add a group');
  await tab.getByLabel('Group 1').fill('legal');
  await tab.getByLabel('Role 1').selectOption('editor');
  const [sent] = await Promise.all([tab.waitForRequest((request) => request.method() === 'PUT'), press(tab, 'Save')]);
  assert.deepEqual(sent.postDataJSON(), { ...provider, roles: { legal: 'editor' }, allowed_domains: [], link_by_email: false, check_at_refresh: false });
  await tab.getByRole('dialog').getByRole('alert').waitFor();
  await isFaultless(tab, 'users-provider');
});

test('a key is limited to addresses', async () => {
  const tab = await asOperator('keys');
  await press(tab, 'New key');
  await tab.getByLabel('Name').fill('office');
  await tab.getByLabel('Allowed addresses').fill('192.0.2.7, 198.51.100.0/24');
  await confirm(tab, 'Create');
  await see(tab, 'only from 192.0.2.7, 198.51.100.0/24');
});

test('an operator sets the domain, addresses, a flag and the configuration of a tenant', async () => {
  const { id } = await cluster.call('POST', '/v1/tenants', { name: 'settings' });
  const tab = await asOperator(`tenants/${id}`);
  await press(tab, 'Change name, time zone, domain or addresses');
  await tab.getByLabel('Domain').fill('settings.example');
  await tab.getByLabel('Allowed addresses').fill('192.0.2.0/24');
  await confirm(tab, 'Change');
  await press(tab, 'New flag');
  await tab.getByLabel('Name').fill('new_editor');
  await tab.getByLabel('Share of subjects').fill('12.5');
  await confirm(tab, 'Save');
  await tab.getByRole('row', { name: 'new_editor on for 12.5 %' }).waitFor();
  for (const [i, greeting] of [NASTY, 'second'].entries()) {
    await press(tab, 'Change the values');
    await tab.getByLabel('Values').fill(JSON.stringify({ greeting }));
    await confirm(tab, 'Save');
    await tab.getByRole('row', { name: new RegExp(`Version ${i + 1}.*in force`, 'u') }).waitFor();
  }
  await press(tab, 'Change the values');
  await tab.getByLabel('Values').fill('{"id": 9007199254740993}');
  await confirm(tab, 'Save');
  await see(tab, '"id": 9007199254740993');
  await press(tab, 'Restore version 1');
  await confirm(tab, 'Restore');
  await tab.locator('main').getByText(JSON.stringify(NASTY)).waitFor();
  await isFaultless(tab, 'users-tenant');
  const { domain, ip_allow: addresses } = await cluster.call('GET', `/v1/tenants/${id}`);
  assert.deepEqual([domain, addresses], ['settings.example', ['192.0.2.0/24']]);
});

test('an operator closes a feature of a plan, and limits its users', async () => {
  await cluster.call('PUT', '/v1/plans/small', {});
  const tab = await asOperator('plans');
  await press(tab, 'Change small');
  await tab.getByLabel('Requests a second, one user').fill('5');
  await tab.getByLabel('Requests in a burst, one user').fill('9');
  await tab.getByRole('checkbox', { name: 'answers' }).check();
  await confirm(tab, 'Change the plan');
  const plan = (await cluster.call('GET', '/v1/plans')).data.find(({ name }) => name === 'small');
  assert.deepEqual([plan.user_rate, plan.user_burst, plan.disabled_features], [5, 9, ['answers']]);
});
