// A negotiation in the console, as an invited editor. CONSOLE_SHOTS=FOLDER saves a screenshot of each step, and the exports.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, afterEach, before, test } from 'node:test';
import { axe, browser, start } from './cluster.mjs';
import { commentsOf, insertersOf, partOf } from './docx.mjs';
import { faultsOf } from './faults.mjs';
import { mailbox } from './mailbox.mjs';
import { WITHOUT_OFFICE, openInOffice } from './office.mjs';
import { NASTY, goTo, heading, openIn } from './tabs.mjs';

const PASSWORD = 'a long password';
const EDITOR = { email: 'counsel@example.com', display_name: 'Counsel for Customer', role: 'editor' };
const WIDE = { width: 1440, height: 900 };
const TABS_MAX = 80;
const SHOTS = process.env.CONSOLE_SHOTS;
const OURS = await readFile(new URL('../../node/docs/guides/contract/ours.docx', import.meta.url));
const THEIRS = await readFile(new URL('../../node/docs/guides/contract/theirs.docx', import.meta.url));
const THEIR_COMMENTS = [
  'Counsel for Supplier: Our client cannot finance more than two weeks.',
  'Counsel for Supplier: This is the limit of our insurance. Not negotiable.',
];
const OUR_REPLY = 'Counsel for Customer: The cap stays.';
const THEIR_FILE = { name: 'theirs.docx', mimeType: 'application/octet-stream', buffer: THEIRS };

/** The export of each negotiation. */
const answers = [];
let cluster;
let chromium;
let tab;
before(async () => {
  const mail = await mailbox();
  [cluster, chromium] = await Promise.all([start({ SKEP_MAIL_URL: mail.url, SKEP_MAIL_FROM: 'skep@example.com' }, 1), browser()]);
  await cluster.call('POST', '/v1/users', EDITOR);
  tab = await openIn(chromium, await mail.linkFor(EDITOR.email));
  await tab.getByLabel('New password').fill(PASSWORD);
  await press('Set the password');
  await see('The password is set.');
  await signIn(EDITOR);
}, { timeout: 90_000 });
after(async () => {
  await chromium?.close();
  await cluster?.stop();
});
afterEach(() => tab.isClean());

const button = (name, scope = tab) => scope.getByRole('button', { name, exact: true });
const press = (name, scope) => button(name, scope).click();
const see = (text) => tab.getByText(text).first().waitFor();
const field = (name) => tab.getByRole('textbox', { name });
const inText = (hasText) => tab.locator('.reader [data-at]', { hasText }).first();
const beside = (hasText) => tab.locator('.thread', { hasText });
const shot = (name) => SHOTS && tab.screenshot({ path: `${SHOTS}/${name}.png` });
const textOf = async (path) => (await cluster.call('GET', `${path}?text=true`)).text;
const sent = () => tab.locator('.draft').waitFor({ state: 'detached' });

async function signIn({ email }) {
  await tab.getByLabel('Mail address').fill(email);
  await tab.getByLabel('Password', { exact: true }).fill(PASSWORD);
  await press('Sign in');
  await tab.getByRole('navigation').waitFor();
}

/** Stores a text, or else our contract, and gives its path in the API. */
async function store(text) {
  const source = text ? { text } : { file_id: await uploadFile(OURS) };
  const { id } = await cluster.call('POST', '/v1/documents', { title: 'Services', ...source });
  return `/v1/documents/${id}`;
}

async function uploadFile(body) {
  const { upload_urls: [upload] } = await cluster.call('POST', '/v1/uploads', { file_count: 1, file_names: ['services.docx'] });
  await fetch(upload.upload_url, { method: 'PUT', headers: upload.headers, body });
  return upload.file_id;
}

async function visit(path, size = WIDE) {
  await tab.setViewportSize(size);
  const [last] = await tab.locator('.reader').elementHandles();
  await tab.goto(`${cluster.nodes[0].http}/console/#${path.replace('/v1', '')}`);
  await last?.waitForElementState('hidden');
  await tab.locator('.reader').waitFor();
}

const suggest = (path, ...pairs) =>
  cluster.call('POST', `${path}/suggestions`, { author: 'Supplier', suggestions: pairs.map(([text, replacement]) => ({ target: { text }, replacement })) });

/** Runs in the page. The points before and after the last occurrence of some shown words. */
function edgesOf(words) {
  const units = [...document.querySelectorAll('.reader [data-at]')].flatMap(({ firstChild: node }) => node.data.split('').map((unit, at) => ({ node, unit, at })));
  const first = units.map(({ unit }) => unit).join('').lastIndexOf(words);
  units[first].node.parentElement.scrollIntoView({ block: 'center' });
  return [units[first], units[first + words.length - 1]].map(({ node, at }, i) => {
    const range = new Range();
    range.setStart(node, at);
    range.setEnd(node, at + 1);
    const { left, right, top, height } = range.getBoundingClientRect();
    return [i ? right - 1 : left + 1, top + height / 2];
  });
}

const mouse = {
  press: (control) => control.click(),
  type: (control, text) => control.fill(text),
  open: (words) => inText(words).click(),
  async select(words) {
    const [from, to] = await tab.evaluate(edgesOf, words);
    await tab.mouse.move(...from);
    await tab.mouse.down();
    await tab.mouse.move(...to);
    await tab.mouse.up();
  },
};

async function tabTo(control) {
  const element = await control.elementHandle();
  for (let i = 0; i < TABS_MAX; i += 1) {
    const key = await element.evaluate((own) => {
      const order = document.activeElement.compareDocumentPosition(own);
      return order && (order & Node.DOCUMENT_POSITION_FOLLOWING ? 'Tab' : 'Shift+Tab');
    });
    if (!key) return;
    await tab.keyboard.press(key);
  }
  assert.fail(`Tab does not reach ${control}`);
}

const keyboard = {
  press: (control) => tabTo(control).then(() => tab.keyboard.press('Space')),
  type: (control, text) => tabTo(control).then(() => tab.keyboard.insertText(text)),
  open: (words) => keyboard.press(beside(words).locator('.subject')),
  async select(words) {
    await tab.keyboard.press('/');
    await tab.keyboard.insertText(words);
    await tab.keyboard.press('Shift+Enter');
  },
};

async function downloaded(hand, label, name) {
  const [download] = await Promise.all([tab.waitForEvent('download'), hand.press(button(label))]);
  if (SHOTS && name) await download.saveAs(`${SHOTS}/${name}.docx`);
  return readFile(await download.path());
}

async function takeAndDecide(hand, name) {
  await hand.press(button('Their file'));
  const [chooser] = await Promise.all([tab.waitForEvent('filechooser'), hand.press(tab.getByLabel('Word file'))]);
  await chooser.setFiles(THEIR_FILE);
  await shot(`${name}-1-file`);
  await hand.press(button('Compare'));
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  await button('3 suggestions').waitFor();
  await beside(/2\.1 .* within deletes 30 inserts 14 days/u).waitFor();
  await shot(`${name}-2-received`);
  for (const [i, [words, decision]] of [[/(?:^|inserts )14/u, 'Accept'], [/(?:^|deletes )(?:EUR )?500/u, 'Reject'], [/(?:^|inserts )180/u, 'Reject']].entries()) {
    await hand.open(words);
    await shot(`${name}-3-decide-${i}`);
    await hand.press(button(decision));
    await button(`${i + 1} decided or resolved`).waitFor();
  }
}

async function answerAndComment(hand, name) {
  await hand.open('total liability');
  await hand.type(field('Reply'), 'The cap stays.');
  await hand.press(button('For the other side'));
  await shot(`${name}-4-reply`);
  await hand.press(button('Add the reply'));
  await see('The reply is added');
  await hand.press(button('Close'));
  await hand.select('30 days');
  await shot(`${name}-5-selected`);
  await hand.press(button('Comment'));
  await hand.type(field('Your comment'), 'We could concede this.');
  await shot(`${name}-6-comment`);
  await hand.press(button('Add the comment'));
  await beside('We could concede this.').getByText('Internal').waitFor();
}

for (const [name, hand, size] of [['mouse', mouse, WIDE], ['keyboard', keyboard, WIDE], ['phone', mouse, { width: 390, height: 844 }]]) {
  test(`an editor answers their file by ${name}, and the export lacks the internal comment`, async () => {
    const path = await store();
    const ours = await textOf(path);
    await visit(path, size);
    await takeAndDecide(hand, name);
    await answerAndComment(hand, name);
    assert.equal(await textOf(path), ours.replace('30 days', '14 days'));
    assert.match(await tab.locator('.reader li:has(.internal)').textContent(), /^5\.2/u);
    await hand.press(button('Download'));
    await see('You rejected 2 changes of theirs.');
    const file = await downloaded(hand, 'Word file', name);
    await shot(`${name}-7-download`);
    answers.push(file);
    assert.deepEqual(commentsOf(file), [...THEIR_COMMENTS, OUR_REPLY]);
    assert.deepEqual(insertersOf(file), ['Counsel for Supplier']);
    assert.doesNotMatch(partOf(await downloaded(hand, 'Clean copy', `${name}-clean`), 'word/document.xml'), /<w:(?:ins |del |comment)/u);
    await tab.keyboard.press('Escape');
  });
}

test('LibreOffice shows the authors and comments of those exports, and not the internal one', { skip: WITHOUT_OFFICE }, async () => {
  assert.equal(answers.length, 3);
  for (const { xml, comments, changes } of await openInOffice(answers)) {
    assert.deepEqual(comments, [OUR_REPLY, ...THEIR_COMMENTS]);
    assert.deepEqual(changes, ['Counsel for Supplier: deletion', 'Counsel for Supplier: insertion']);
    assert.doesNotMatch(xml, /concede/u);
  }
});

test('a redline of selected words deletes nothing by itself, and is exported under the name of its user', async () => {
  const path = await store();
  const ours = await textOf(path);
  await visit(path);
  await mouse.select('30 days');
  await button('Edit').waitFor();
  await press('Redline');
  await press('Change the text');
  await see('The new text is the same as the old one.');
  await field('New text').fill('10 days');
  await goTo(tab, 'Search');
  await heading(tab, 'Search');
  await tab.goBack();
  await press('Change the text');
  await sent();
  assert.equal(await textOf(path), ours.replace('documents within 30', 'documents within 10'));
  await press('Download');
  await see('Edits up to this version are not marked');
  await tab.getByLabel('Edits to show').selectOption('1');
  assert.deepEqual(insertersOf(await downloaded(mouse, 'Word file')), ['Counsel for Customer']);
});

test('their file as a version keeps their name, has their comments on request, and its changes can be rejected', async () => {
  const path = await store();
  await visit(path);
  await press('Upload a version');
  await tab.getByLabel('File', { exact: true }).setInputFiles(THEIR_FILE);
  await press('Upload');
  await inText(/^50,000/u).waitFor();
  await press('Download');
  assert.deepEqual(commentsOf(await downloaded(mouse, 'Word file')), []);
  await tab.getByLabel('Include the comments in uploaded files').check();
  const file = await downloaded(mouse, 'Word file');
  await shot('version');
  assert.deepEqual(commentsOf(file), THEIR_COMMENTS);
  assert.deepEqual(insertersOf(file), Array(3).fill('Counsel for Supplier'));
  await press('Close');
  await mouse.open(/^50,000/u);
  await press('Reject');
  await press('Change the text');
  await sent();
  assert.match(await textOf(path), /14 days.*EUR 500,000 in.*180 days/su);
});

test('a decision waits for an unsent reply, and the reason for a rejection goes out without the open suggestions', async () => {
  const path = await store();
  await cluster.call('POST', `${path}/rounds`, { file_id: await uploadFile(THEIRS) });
  await visit(path);
  await mouse.open(/^500,000/u);
  await field('Reply').fill('Half a thought');
  await press('Reject');
  await see('Add your reply first');
  await field('Reply').fill('');
  await press('Reject');
  await press('1 decided or resolved');
  await beside('Rejected').click();
  await field('Reply').fill('The cap stays.');
  await press('For the other side');
  await press('Add the reply');
  await beside('Rejected').locator('.message').waitFor();
  await press('Download');
  assert.equal(insertersOf(await downloaded(mouse, 'Word file')).length, 2);
  await shot('rejection');
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, 'downloads'), []);
  await tab.getByLabel('Include 2 open suggestions').uncheck();
  const file = await downloaded(mouse, 'Word file');
  assert.deepEqual(insertersOf(file), []);
  assert.deepEqual(commentsOf(file), [...THEIR_COMMENTS, OUR_REPLY]);
});

test('the suggestion of a program does not show its key', async () => {
  const path = await store('Rent is due monthly.');
  await fetch(`${cluster.nodes[0].http}${path}/suggestions`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${cluster.tenant.api_key}`, 'Content-Type': 'application/json' },
    body: JSON.stringify({ suggestions: [{ target: { text: 'monthly' }, replacement: 'weekly' }] }),
  });
  await visit(path);
  assert.match(await beside('weekly').locator('.byline b').textContent(), /^a program$/iu);
});

test('a dropped file shows its untracked edit, and accepting all warns of it', async () => {
  const path = await store();
  await cluster.call('PUT', `${path}/text`, { text: (await textOf(path)).replace('five years', 'ten years') });
  await visit(path);
  const dataTransfer = await tab.evaluateHandle((bytes) => {
    const transfer = new DataTransfer();
    transfer.items.add(new File([Uint8Array.from(atob(bytes), (byte) => byte.charCodeAt(0))], 'theirs.docx'));
    return transfer;
  }, THEIRS.toString('base64'));
  await tab.dispatchEvent('.reader', 'drop', { dataTransfer });
  await tab.getByLabel('The version that they got').selectOption('2');
  await press('Compare');
  await press('1 untracked edit');
  await beside('five').getByText('Not tracked.').waitFor();
  await shot('untracked');
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, 'negotiation'), []);
  await press('Accept all');
  await see('This includes 1 edit that the other side did not track.');
  await press('Accept all', tab.getByRole('dialog'));
  await see('4 suggestions accepted');
  assert.match(await textOf(path), /14 days.*EUR 50,000.*180 days.*five years/su);
});

test('an edit changes the selected occurrence, after an emoji, beside a suggestion and in a comparison', async () => {
  const path = await store('🐝 Pay EUR 500 in 30 days.\nReturn all in 30 days.');
  await suggest(path, ['500', '5']);
  await visit(path);
  await mouse.select('30 days');
  await button('Edit').waitFor();
  await press('Redline');
  await field('New text').fill('10 days');
  await press('Change the text');
  await sent();
  assert.equal(await textOf(path), '🐝 Pay EUR 500 in 30 days.\nReturn all in 10 days.');
  await visit(`${path}/1-2`);
  await mouse.select('in 3010 days');
  await press('Edit');
  assert.equal(await field('New text').inputValue(), 'in 10 days');
  await press('Cancel');
  await tab.locator('.reader ins').click();
  await shot('comparison');
  await press('Reject');
  await press('Change the text');
  await see('The texts are equal.');
});

test('of two suggestions for the same words one is accepted, and the other is then outdated', async () => {
  const path = await store('The fee is 100 euros.');
  await suggest(path, ['100', '120']);
  await suggest(path, ['100', '90']);
  await visit(path);
  await beside('90').click();
  await inText('90').waitFor();
  assert.deepEqual(await tab.locator('.reader ins').allTextContents(), ['90']);
  await press('Accept');
  await press('1 outdated suggestion');
  await button('Reject').waitFor();
  await shot('outdated');
  assert.deepEqual(await beside('120').locator('.button').allTextContents(), ['Reject']);
});

test('a reply survives a look at another thread, and a resolved comment can be reopened', async () => {
  const path = await store('Rent is due monthly.');
  await cluster.call('POST', `${path}/comments`, { comments: ['Rent', 'monthly'].map((text) => ({ target: { text }, text: NASTY })) });
  await visit(path);
  await mouse.open('Rent');
  await field('Reply').fill('Half a thought');
  await mouse.open('monthly');
  await press('Resolve');
  await press('1 decided or resolved');
  await beside('monthly').click();
  await press('Reopen');
  await press('2 comments');
  assert.equal(await field('Reply').inputValue(), 'Half a thought');
});

test('drafts survive a reload and follow their words, and the tab has the title', async () => {
  const path = await store('Rent is due monthly.');
  await visit(path);
  await press('Redline');
  await field('Text to replace').fill('Rent');
  await mouse.select('monthly');
  await press('Edit');
  await tab.locator('.draft textarea').fill('weekly');
  await cluster.call('PUT', `${path}/text`, { text: 'The whole rent is due monthly.' });
  await Promise.all([tab.waitForResponse(/\/diff/u).then((response) => response.finished()), tab.reload()]);
  assert.equal(await field('Text to replace').inputValue(), 'Rent');
  await press('Change the text');
  await sent();
  assert.equal(await textOf(path), 'The whole rent is due weekly.');
  await press('Rename');
  await field('Title').fill('Lease');
  await tab.keyboard.press('Enter');
  await heading(tab, 'Lease');
  await tab.waitForFunction(() => document.title === 'Lease · skep');
});

test('an edit of words that somebody has changed meanwhile is refused, and keeps its draft', async () => {
  const path = await store('Rent is due monthly.');
  await visit(path);
  await mouse.select('monthly');
  await press('Edit');
  await field('New text').fill('weekly');
  await cluster.call('PUT', `${path}/text`, { text: 'Rent is due yearly.' });
  await press('Change the text');
  await see('These words have changed.');
  await inText('yearly').waitFor();
  await mouse.select('yearly');
  await press('Move your draft here');
  await press('Change the text');
  await sent();
  assert.equal(await textOf(path), 'Rent is due weekly.');
});

test('signing out deletes the drafts, and a commenter suggests but does not decide', async () => {
  const user = await cluster.call('POST', '/v1/users', { email: 'client@example.com', role: 'viewer', password: PASSWORD });
  const path = await store('Rent is due monthly.');
  await cluster.call('PUT', `${path}/access`, { restricted: false, grants: [{ user: user.name, role: 'commenter' }] });
  await visit(path);
  await press('Redline');
  await field('New text').fill('confidential');
  await press('Sign out');
  await signIn(user);
  assert.doesNotMatch(await tab.evaluate(() => JSON.stringify([sessionStorage, localStorage])), /confidential/u);
  await inText('monthly').waitFor();
  await mouse.select('monthly');
  await button('Suggest').waitFor();
  assert.deepEqual(await tab.locator('.head button, .floating button').allTextContents(), ['Download', 'Suggest', 'Comment']);
  await press('Suggest');
  await field('New text').fill('yearly');
  await shot('suggest');
  await press('Add the suggestion');
  await mouse.open('yearly');
  await button('Withdraw').waitFor();
  assert.deepEqual(await beside('yearly').locator('.button').allTextContents(), ['Withdraw']);
});
