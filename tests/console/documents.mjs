// Documents in the console: reading, redlines, Word files, and answers with their citations.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { axe } from './cluster.mjs';
import { docx } from './docx.mjs';
import { faultsOf } from './faults.mjs';
import { NASTY, cluster, heading, linkOf, open } from './shared.mjs';

const LEASE = docx([
  'Lease of Elm Court',
  '1. Notice',
  '1.1 The notice period is 30 days.',
  [['Item', 'Amount'], ['Heating', '120']],
]);

const store = (title, text) => cluster.call('POST', '/v1/documents', { title, text, collection: 'reading' });
const press = (scope, name) => scope.getByRole('button', { name, exact: true }).click();
const textsOf = (tab, selector) => tab.getByRole('article', { name: 'Text' }).locator(selector).allTextContents();
const versionOf = async ({ id }) => (await cluster.call('GET', `/v1/documents/${id}`)).version;

/** The tests share a tab, because a new one takes a second to load the console. */
let shared;

/** Runs the steps on a page, and checks that the browser has logged no error. */
async function on(page, steps) {
  shared ??= await open(linkOf(cluster.nodes[1], cluster.tenant.api_key, 'documents'));
  await shared.goto(`${cluster.nodes[1].http}/console/#/${page}`);
  await steps(shared);
  shared.isClean();
}

async function preview(tab, old, replacement) {
  await press(tab, 'Redline');
  await tab.getByLabel('Text to replace').fill(old);
  await tab.getByLabel('New text').fill(replacement);
  await press(tab, 'Preview');
}

/** Replaces one text on the page of a document. */
export async function redline(tab, old, replacement) {
  await preview(tab, old, replacement);
  await press(tab, 'Store 1 change');
  await tab.getByRole('heading', { name: 'Versions' }).waitFor();
  await tab.locator('ins').waitFor();
}

async function downloaded(tab, button) {
  const [download] = await Promise.all([tab.waitForEvent('download'), press(tab, button)]);
  return { name: download.suggestedFilename(), buffer: await readFile(await download.path()) };
}

async function upload(tab, button, file) {
  await press(tab, button);
  await tab.getByLabel('File').setInputFiles({ mimeType: 'application/octet-stream', ...file });
  await press(tab.getByRole('dialog'), 'Upload');
}

test('a Word file is redlined, and comes back with tracked changes', () =>
  on('documents', async (tab) => {
    await upload(tab, 'Upload', { name: 'lease.docx', buffer: LEASE });
    await tab.getByRole('link', { name: 'lease.docx' }).click();
    await preview(tab, '30 days', 'three months');
    await tab.getByLabel('Note on the version').fill('Too short.');
    await tab.getByLabel('Author').fill('Buyer');
    await tab.locator('ins').waitFor();
    await press(tab, 'Store 1 change');
    await tab.getByRole('listitem').filter({ hasText: /Version 2.*Buyer.*Too short\./u }).waitFor();
    await tab.locator('ins').waitFor();
    const shown = await textsOf(tab, 'h2, del, ins, th');
    assert.deepEqual(shown, ['Lease of Elm Court', '1. Notice', '30 days', 'three months', 'Item', 'Amount']);
    await press(tab, 'Download');
    assert.deepEqual(await downloaded(tab, 'Original'), { name: 'lease.docx', buffer: LEASE });
    assert.match(String((await downloaded(tab, 'HTML')).buffer), /<ins[^>]*>three/u);
    const tracked = await downloaded(tab, 'Word file');
    assert.equal(tracked.name, 'lease-v1-v2.docx');
    await press(tab, 'Close');
    // The reader of the server counts the tracked changes of the download.
    await upload(tab, 'Upload a version', tracked);
    await tab.getByText('open tracked changes are read as accepted: 1 insertion, 1 deletion').waitFor();
    await tab.getByRole('listitem').getByText('The notice period is three months.').waitFor();
    const { data: versions } = await cluster.call('GET', `/v1/documents/${/doc_\w+/u.exec(tab.url())[0]}/versions`);
    assert.deepEqual(versions.map((version) => version.author_name).filter(Boolean), ['Buyer']);
    assert.deepEqual((await cluster.call('GET', '/v1/uploads')).data, []);
    await press(tab, 'Version 2');
    await tab.locator('ins').waitFor();
    await tab.evaluate(axe());
    assert.deepEqual(await faultsOf(tab, 'redline'), []);
  }));

test('a refused redline says why, and stores nothing', async () => {
  const stored = await store('Rules', 'Dogs sleep. Dogs bark.');
  await on(`documents/${stored.id}`, async (tab) => {
    await preview(tab, 'Dogs', 'Cats');
    await tab.getByRole('alert').getByText('This text occurs more than once.').waitFor();
    await tab.getByLabel('Where').selectOption('all');
    await press(tab, 'Preview');
    await tab.getByText('Preview, not stored yet').waitFor();
    await cluster.call('PUT', `/v1/documents/${stored.id}/text`, { text: 'Dogs eat.' });
    await press(tab, 'Store 2 changes');
    await tab.getByRole('alert').getByText('The document has got a newer version').waitFor();
    await tab.getByText('Dogs eat.').waitFor();
    assert.equal(await versionOf(stored), 2);
  });
});

test('a citation opens its sentence in the cited version, which can be restored', async () => {
  const stored = await store('Ferry', '🐝 Tickets are sold on board.\nThe last ferry to Skye leaves at nine.');
  await on('search/answer/When does the last ferry to Skye leave%3F/reading', async (tab) => {
    await press(tab, 'Not helpful');
    await tab.getByText('The rating is stored').waitFor();
    assert.deepEqual((await cluster.call('GET', '/v1/answers/feedback')).data.map(({ rating }) => rating), ['down']);
    await cluster.call('PUT', `/v1/documents/${stored.id}/text`, { text: 'No ferry runs.' });
    await tab.getByRole('link', { name: 'Citation 1' }).click();
    await heading(tab, 'Ferry');
    assert.equal(await tab.locator('mark').textContent(), 'The last ferry to Skye leaves at nine.');
    await press(tab, 'Restore version 1');
    await tab.getByText('Version 3 is stored').waitFor();
    assert.equal((await cluster.call('GET', `/v1/documents/${stored.id}`)).sha256, stored.sha256);
  });
});

test('a citation of a PDF opens its page, with a frame around its paragraph', async () => {
  const buffer = await readFile(new URL('../../node/docs/guides/archive/lease.pdf', import.meta.url));
  await on('documents', async (tab) => {
    await press(tab, 'Upload');
    await tab.getByLabel(/^Files/u).setInputFiles({ name: 'birch.pdf', mimeType: 'application/pdf', buffer });
    await tab.getByLabel(/^Collection \(/u).fill('pages');
    await press(tab.getByRole('dialog'), 'Upload');
    await tab.getByText('1 document stored').waitFor();
  });
  await on('search/answer/When is the boiler serviced%3F/pages', async (tab) => {
    await tab.getByText('page 3, 3. Heating').waitFor();
    await tab.getByRole('link', { name: 'Citation 1' }).click();
    await tab.getByRole('img', { name: /^Page 3 of the original/u }).waitFor();
    assert.equal(Math.round(100 * (await tab.locator('.original rect').getAttribute('y'))), 13);
    await tab.getByText('Formatted').click();
    assert.deepEqual(await textsOf(tab, 'tr:last-child td'), ['Refund', '', '120.00']);
  });
});

test('markup and links of a Markdown document stay text', async () => {
  const text = `# ${NASTY}\n\n- **${NASTY}** [here](javascript:alert)\n\n| a | b |\n|---|---|\n| ${NASTY} | c |\n\n\`\`\`\n${NASTY}\n\`\`\`\n\nשלום`;
  const { id } = await store(NASTY, text);
  await on(`documents/${id}`, async (tab) => {
    await tab.locator('pre').waitFor();
    assert.deepEqual(await textsOf(tab, 'h2, li strong, td:first-child, pre'), [NASTY, NASTY, ` ${NASTY} `, NASTY]);
    assert.deepEqual(await textsOf(tab, 'img, script, a'), []);
    assert.deepEqual(await textsOf(tab, 'p:dir(rtl)'), ['שלום']);
  });
});

test('a long text shows only the part with the place', async (last) => {
  last.after(() => shared.context().close());
  const filler = 'Bees fly.\n'.repeat(4_000);
  const { id } = await store('Long', `${filler}Needle.\n${filler}`);
  await on(`documents/${id}/1/${filler.length}/${filler.length + 6}`, async (tab) => {
    assert.equal(await tab.locator('mark').textContent(), 'Needle');
    await tab.getByText('Part 3 of 6').waitFor();
    assert.equal(await tab.locator('article p').count(), 1_500);
  });
});
