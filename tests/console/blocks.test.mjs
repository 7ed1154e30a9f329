// The structure that the console finds in a text. These tests need neither a cluster nor a browser.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';

// Node 20 takes a `.js` file outside of a package for CommonJS.
const source = await readFile(new URL('../../node/console/documents/blocks.js', import.meta.url), 'base64');
const { blocksOf, merge, partsOf, readable, unitAt } = await import(`data:text/javascript;base64,${source}`);

const kinds = (lines, isMarkdown = false) => {
  const text = lines.join('\n');
  return blocksOf(text, partsOf(text)[0], isMarkdown).map(({ kind, level }) => (level ? `${kind} ${level}` : kind));
};
/** The redline of words that occur once, as `[-old-]{+new+}`. */
function redline(old, pairs) {
  const changes = pairs.map(([word, replacement]) => {
    const start = old.indexOf(word);
    return { range: { start, end: start + word.length }, replacement };
  });
  const { text, marks } = merge(old, readable(old, changes));
  return marks.map(({ tag, start, end }) => (tag === 'del' ? `[-${text.slice(start, end)}-]` : `{+${text.slice(start, end)}+}`)).join('');
}

test('a contract has a title, numbered headings, clauses and a table', () => {
  const lines = ['Lease', '1. Fees', '1.1 Invoices are due.', '(a) Late sums bear interest.', 'Item\tSum', 'Rent\t20'];
  assert.deepEqual(kinds(lines), ['heading 1', 'heading 2', 'item 1', 'item 2', 'row', 'row']);
});

test('a sentence that ends in the mark of a note or in a quote is no heading', () => {
  const firsts = ['It is between Acme and Beta.[1]', 'It is due.[1][2]', 'It is due.²', 'Acme is the “Buyer.”', 'Lease[1]', 'Lease (draft)'];
  assert.deepEqual(firsts.map((first) => kinds([first, 'Rent is due.'])[0]), ['text', 'text', 'text', 'text', 'heading 1', 'heading 1']);
});

test('the short items of a list are no headings', () => {
  assert.deepEqual(kinds(['Bring:', '1. Water', '2. Sun cream', 'That is all.']), ['text', 'item', 'item', 'text']);
});

test('a line that was wrapped inside a sentence continues its paragraph', () => {
  const lines = ['The tenant returns all keys to the caretaker on the', 'last day.', 'The caretaker signs for them.'];
  assert.deepEqual(kinds(lines), ['text', 'text']);
});

test('Markdown inside a fence stays code', () => {
  assert.deepEqual(kinds(['## Use', '```sh', '# note', '- x', '```', '> Said'], true), ['heading 2', 'caption', 'code', 'syntax', 'quote']);
});

test('the parts of a long text cover it, and cut no character', () => {
  for (const text of [`a${'🐝'.repeat(100_000)}`, 'a\n'.repeat(10_000), 'word '.repeat(50_000)]) {
    const pieces = partsOf(text).map(({ start, end }) => text.slice(start, end));
    assert.ok(pieces.length > 1 && pieces.every((piece) => piece.isWellFormed()));
    assert.equal(pieces.join(''), text);
  }
});

test('a block of code continues in the next part', () => {
  const text = `\`\`\`\n${'x\n'.repeat(2_000)}\`\`\`\n${'y\n'.repeat(2_000)}`;
  assert.deepEqual(partsOf(text).map(({ isInCode }) => isInCode), [false, true, false]);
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
