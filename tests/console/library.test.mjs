// The console of a user without an administrative scope: the list, the search, sharing and errors. One node serves it.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { axe, browser, start } from './cluster.mjs';
import { docx } from './docx.mjs';
import { faultsOf } from './faults.mjs';
import { mailbox } from './mailbox.mjs';
import { goTo, heading, linkOf, openIn } from './tabs.mjs';

const PASSWORD = 'correct horse battery';
const TECHNICAL = /\/v1\/|\/grants|\b(?:doc|usr|ten|req|sk)_|\bnode\b|\bn1\b|skep (?:documents|session)|:read|\b4\d\d\b(?! B)/u;

let cluster;
let chromium;
let mail;
let home;
let tab;
let lease;
before(async () => {
  mail = await mailbox();
  [cluster, chromium] = await Promise.all([start({ SKEP_MAIL_URL: mail.url, SKEP_MAIL_FROM: 'skep@example.com' }, 1), browser()]);
  home = `${cluster.nodes[0].http}/console/`;
  await cluster.call('POST', '/v1/users', { email: 'counsel@example.com', role: 'editor', password: PASSWORD });
  await cluster.call('POST', '/v1/users', { email: 'tax@example.com', display_name: 'Tax Adviser', role: 'viewer', password: PASSWORD });
  await cluster.call('POST', '/v1/documents', { text: 'A note without a title.' });
  lease = await cluster.call('POST', '/v1/documents', { title: 'Elm Court', text: 'The café bears the liability. The notice period is 30 days.' });
  await cluster.call('PUT', `/v1/documents/${lease.id}/access`, { restricted: false, grants: [{ user: 'counsel@example.com', role: 'owner' }] });
  tab = await openIn(chromium, home);
  await tab.evaluate(axe());
  await tab.getByLabel('Mail address').fill('counsel@example.com');
  await enter('Password', PASSWORD);
  await heading(tab, 'Documents');
}, { timeout: 90_000 });
afterEach(() => {
  tab.expectsErrors = false;
  tab.isClean();
});
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});

const press = (name, page = tab) => page.getByRole('button', { name, exact: true }).click();
const see = (text, page = tab) => page.getByText(text).first().waitFor();
const rows = (count) => tab.waitForFunction((wanted) => document.querySelectorAll('.documents .name').length === wanted, count);
const isPlain = async () => assert.doesNotMatch(await tab.locator('body').innerText(), TECHNICAL);

async function enter(label, text) {
  await tab.getByLabel(label, { exact: true }).fill(text);
  await tab.keyboard.press('Enter');
}

async function isFaultless(name) {
  await isPlain();
  assert.deepEqual(await faultsOf(tab, name), []);
}

const drop = (name, buffer) => tab.evaluate((file) => {
  const dataTransfer = new DataTransfer();
  dataTransfer.items.add(new File([new Uint8Array(file.bytes)], file.name));
  document.querySelector('main').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true, cancelable: true }));
}, { name, bytes: [...buffer] });

test('the filter survives Back, and a link opens one new tab signed in', async () => {
  await see('Untitled');
  await enter('Title', 'elm');
  await rows(1);
  const link = tab.getByRole('link', { name: 'Elm Court' });
  await link.click();
  await heading(tab, 'Elm Court');
  await tab.goBack();
  await rows(1);
  assert.equal(await tab.getByLabel('Title', { exact: true }).inputValue(), 'elm');
  const [opened] = await Promise.all([tab.context().waitForEvent('page'), link.click({ modifiers: ['ControlOrMeta'] })]);
  await heading(opened, 'Elm Court');
  assert.equal(opened.url(), `${home}#/documents/${lease.id}`);
  assert.equal(await opened.evaluate(() => localStorage.getItem('skep.key')), null);
  await opened.close();
  const offered = await link.evaluate((it) => it.dispatchEvent(new MouseEvent('contextmenu', { bubbles: true })) && it.href);
  for (const text of ['Elm Court', 'Mail address']) {
    const other = await tab.context().newPage();
    await other.goto(offered);
    await see(text, other);
    await other.close();
  }
  await enter('Title', '');
});

test('a dropped file is renamed and moved, and a second drop of it warns', async () => {
  const file = docx(['Supply agreement', 'Goods arrive on Mondays.']);
  await drop('supply.docx', file);
  await press('Rename supply.docx');
  await enter('New title', 'Supply');
  await press('Move Supply');
  await enter('Collection (empty for none)', 'deals');
  await see('The document is moved');
  await drop('copy.docx', file);
  await see('copy.docx is already here as Supply in deals.');
  await rows(3);
  await isFaultless('library');
  await press('Upload it anyway');
  await see('1 document stored');
  await rows(4);
});

test('one box finds misspelt words, titles, phrases and answers, whatever the punctuation', async () => {
  await goTo(tab, 'Search');
  await heading(tab, 'Search');
  assert.equal(await tab.locator('main input').count(), 1);
  for (const [query, word] of [['cafe', 'café'], ['liabilty', 'liability'], [`(periods' . - "`, 'period'], ['“30 days”', '30 days']]) {
    await enter('Query', query);
    await tab.locator('mark', { hasText: word }).waitFor();
  }
  await enter('Query', 'elm cou');
  await tab.locator('section', { hasText: 'Titles' }).getByRole('link', { name: 'Elm Court' }).waitFor();
  await enter('Query', 'how long is the notice period');
  await see('Quoted from the documents.');
  await isFaultless('one-box');
});

test('the palette finds a document by the words of its title', async () => {
  await tab.keyboard.press('ControlOrMeta+k');
  await tab.keyboard.type('court elm');
  await tab.getByRole('option', { name: 'Elm Court document', selected: true }).waitFor();
  await tab.keyboard.press('Enter');
  await heading(tab, 'Elm Court');
});

test('an owner shares by name with a mail, and an unknown address gets plain words', async () => {
  await tab.goto(`${home}#/documents/${lease.id}`);
  await press('Share');
  await see('Everybody at demo who may read documents sees this document');
  await tab.getByLabel('Restricted').check();
  await see('Only the people and groups above');
  await tab.getByLabel('Add a person').fill('advis');
  await press('Tax Adviser tax@example.com');
  await tab.getByLabel('Role of Tax Adviser').selectOption('commenter');
  await tab.getByLabel('Add a person').fill('new@example.com');
  tab.expectsErrors = true;
  await press('Save');
  await see(/new@example.com has no account here.*ask an admin/u);
  await isFaultless('sharing');
  await press('Remove new@example.com');
  await tab.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await press('Copy the link');
  await press('Save');
  await see('1 mail on the way');
  assert.equal(await mail.linkFor('tax@example.com', '#/documents/'), await tab.evaluate(() => navigator.clipboard.readText()));
  const { grants } = await cluster.call('GET', `/v1/documents/${lease.id}/access`);
  assert.deepEqual(grants.map(({ role }) => role).sort(), ['commenter', 'owner']);
});

test('an admin invites an unknown address while sharing', async () => {
  const admin = await openIn(chromium, linkOf(cluster.nodes[0], cluster.tenant.api_key, `documents/${lease.id}`));
  await press('Share', admin);
  await admin.getByLabel('Add a person').fill('new@example.com');
  await press('Save', admin);
  await press('Invite and share', admin);
  await see('The access is saved', admin);
  await mail.linkFor('new@example.com');
  await admin.context().close();
});

test('errors and dialogs have plain words, and the account exports its data', async () => {
  tab.expectsErrors = true;
  await cluster.call('DELETE', `/v1/documents/${lease.id}`);
  await goTo(tab, 'Documents');
  await see('Untitled');
  await drop('broken.pdf', Buffer.from('%PDF-1.7\n\0\0'));
  await see('broken.pdf: not stored');
  await press('Upload');
  await isPlain();
  await tab.goto(`${home}#/documents/${lease.id}`);
  await see('it is not shared with you');
  await isPlain();
  await goTo(tab, 'Account');
  await press('End');
  await isPlain();
  await press('Cancel');
  await press('Export my data');
  await Promise.all([tab.waitForEvent('download'), press('Download')]);
});
