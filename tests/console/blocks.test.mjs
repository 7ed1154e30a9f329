// The structure that the console lays over a text. These tests need neither a cluster nor a browser.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';

// Node 20 takes a `.js` file outside of a package for CommonJS.
const source = await readFile(new URL('../../node/console/documents/blocks.js', import.meta.url), 'base64');
const { blockFinder, blocksOf, merge, partsOf, readable, unitAt } = await import(`data:text/javascript;base64,${source}`);

/** Blocks as the API has them. Each is its kind, its text, and the length of its label. */
const stored = (text, blocks) =>
  blocks.map(([kind, own, label]) => {
    const start = text.indexOf(own);
    return { kind, start, end: start + own.length, body_start: label && start + label };
  });
/** The kind and the words of each block of a merged text. */
function shown(old, changes, before, after = [], isMarkdown = false) {
  const { text, marks } = merge(old, changes);
  const blocks = blocksOf({ text, isMarkdown, blockOf: blockFinder(marks, before, after) }, partsOf(text)[0]);
  return blocks.map(({ kind, body, end, cells }) => `${kind}: ${cells?.map((cell) => text.slice(cell.start, cell.end)) ?? text.slice(body, end)}`);
}
/** The redline of words that occur once, as `[-old-]{+new+}`. */
function redline(old, pairs) {
  const changes = pairs.map(([word, replacement]) => {
    const start = old.indexOf(word);
    return { range: { start, end: start + word.length }, replacement };
  });
  const { text, marks } = merge(old, readable(old, changes));
  return marks.map(({ tag, start, end }) => (tag === 'del' ? `[-${text.slice(start, end)}-]` : `{+${text.slice(start, end)}+}`)).join('');
}

test('kept lines have the blocks of the old version, and inserted ones those of the new', () => {
  const old = 'Lease\n1. Rent is due\nmonthly.\nItem\tSum';
  const next = 'Lease\nFees\n12. Rent is due\nmonthly.\nItem\tSum';
  const changes = [{ range: { start: 6, end: 6 }, replacement: 'Fees\n' }, { range: { start: 6, end: 7 }, replacement: '12' }];
  const before = stored(old, [['heading', 'Lease'], ['item', '1. Rent is due\nmonthly.', 3], ['row', 'Item\tSum']]);
  const after = stored(next, [['heading', 'Lease'], ['quote', 'Fees']]);
  assert.deepEqual(shown(old, changes, before, after), ['heading: Lease', 'quote: Fees', 'item: Rent is due\nmonthly.', 'row: Item,Sum']);
  assert.equal(shown(old, changes, before)[1], 'text: Fees');
});

test('the lines of Markdown between its blocks are syntax', () => {
  const text = '## Use\n```sh\n# note\n\n- x\n```\n\n---';
  const blocks = stored(text, [['heading', '## Use', 3], ['code', '# note\n\n- x']]);
  assert.deepEqual(shown(text, [], blocks, [], true), ['heading: Use', 'caption: sh', 'code: # note\n\n- x', 'syntax: ```', 'blank: ', 'rule: ---']);
});

test('the parts of a long text cover it, and cut no character', () => {
  for (const text of [`a${'🐝'.repeat(100_000)}`, 'a\n'.repeat(10_000), 'word '.repeat(50_000)]) {
    const pieces = partsOf(text).map(({ start, end }) => text.slice(start, end));
    assert.ok(pieces.length > 1 && pieces.every((piece) => piece.isWellFormed()));
    assert.equal(pieces.join(''), text);
  }
});

test('changes of neighbouring words are one change', () => {
  assert.equal(redline('in 30 days or so', [['30', 'three'], ['days', 'months'], ['so', 'less']]), '[-30 days-]{+three months+}[-so-]{+less+}');
});

test('a change inside a number shows the whole number', () => {
  assert.equal(redline('Pay 2,400.50 now.', [['400', '550']]), '[-2,400.50-]{+2,550.50+}');
  assert.equal(redline('Pay 1,555,700 now.', [['1', '2'], ['700', '800']]), '[-1,555,700-]{+2,555,800+}');
});

test('an offset in characters counts a bee as two units', () => {
  assert.deepEqual([0, 1, 2, 9].map((offset) => unitAt('🐝ab', offset)), [0, 2, 3, 4]);
});
