// The ranges behind a selection. These tests need neither a cluster nor a browser.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';

// Node 20 takes a `.js` file outside of a package for CommonJS.
const source = await readFile(new URL('../../node/console/markup/ranges.js', import.meta.url), 'base64');
const { contextOf, followed, matchesOf, narrowed, toCurrent, toShown, trimmed } = await import(`data:text/javascript;base64,${source}`);

const span = (start, end) => ({ start, end });

test('every range comes back from the shown text', () => {
  const foreign = [span(0, 2), span(4, 7), span(7, 8)];
  for (let start = 0; start < 6; start += 1) {
    for (let end = start; end < 6; end += 1) assert.deepEqual(toCurrent(foreign, toShown(foreign, span(start, end))), span(start, end));
  }
  assert.deepEqual(toShown(foreign, span(0, 2)), span(2, 4));
});

test('a draft follows the changes before it, and none within it', () => {
  assert.deepEqual(followed(span(5, 9), [{ range: span(0, 1), replacement: 'abc' }, { range: span(9, 9), replacement: 'x' }]), span(7, 11));
  assert.equal(followed(span(5, 9), [{ range: span(6, 6), replacement: 'x' }]), undefined);
});

test('a selected line leaves out its line end', () => {
  assert.deepEqual([span(1, 5), span(4, 5)].map((one) => trimmed('a bc\nd', one)), [span(2, 4), undefined]);
});

test('a retyped sentence changes only the words that differ', () => {
  assert.deepEqual(narrowed(span(2, 17), 'pay 500,000 now', 'pay 50,000 now'), { range: span(6, 13), old: '500,000', replacement: '50,000' });
  assert.deepEqual(narrowed(span(0, 3), 'pay', 'pay pay'), { range: span(3, 3), old: '', replacement: ' pay' });
});

test('typed words are found with any quotes, and three dots span a passage', () => {
  const text = 'The Buyer’s fee (net)\nis due.';
  const found = (query) => matchesOf(text, query).map(({ start, end }) => text.slice(start, end));
  assert.deepEqual(["buyer's", '(net) is', 'fee ... due', 'due ... fee', ' '].map(found), [['Buyer’s'], ['(net)\nis'], ['fee (net)\nis due'], [], []]);
});

test('the context of a change has its clause number and whole words, and stays in its line', () => {
  const text = 'Fees\n2.1 The Customer shall pay each invoice within 30 days of receipt of the goods.\nTerm';
  const at = text.indexOf('30');
  assert.deepEqual(contextOf(text, span(at, at + 2)), { before: '2.1 … each invoice within ', after: ' days of receipt of …' });
  assert.deepEqual(contextOf(text, span(0, 4)), { before: '', after: '' });
});
