// Lays the blocks of the API over a text with its changes, and finds its parts and emphasis. Results are ranges of the
// text in UTF-16 units, so a change or a hit keeps its place in any of them.

/** @typedef {{ start: number, end: number }} Span */
/** @typedef {{ thread?: number, kind?: string }} Label The suggestion or comment that a range belongs to. */
/** @typedef {Span & Label & { tag: 'ins' | 'del' | 'mark', place: number }} Mark `place` numbers the change or hit. */
/** @typedef {Label & { range: Span, replacement: string }} Change */
/** @typedef {Span & { kind: string, level?: number, body_start?: number, page?: number, box?: number[] }} Stored A block of the API. */
/** @typedef {(line: Span) => { stored: Stored, body: number } | undefined} BlockOfLine */
/** @typedef {'blank' | 'text' | 'heading' | 'item' | 'quote' | 'row' | 'code' | 'caption' | 'rule' | 'syntax'} Kind */
/** @typedef {Span & { kind: Kind, body: number, level: number, cells?: Span[] }} Block `body` is where its label ends. */

/** Browsers need seconds to lay out millions of characters, so a long text is shown in parts. */
const PART_UNITS_MAX = 60_000;
const PART_LINES_MAX = 1_500;
/** So many cells of a table count as one more line. */
const CELLS_A_LINE = 4;
const COLUMNS_MAX = 40;
const NUMBER_UNITS_MAX = 24;
/** The kinds of the API that have another name here. @type {Record<string, Kind>} */
const KINDS = { paragraph: 'text', margin: 'caption' };
const INLINE =
  /(`)[^`\n]{1,500}`|(\*\*|~~)(?=\S)[^*~]{1,500}\2|(?<![\p{L}\p{N}*_])([*_])(?=\S)[^*_\n]{1,500}(?<=\S)\3(?![\p{L}\p{N}])|(\[)[^[\]]{1,200}\](?=\()|(?<=\])()\([^()\s]{1,500}\)/gu;
/** A link cannot be followed: its words are underlined, and its address is small. @type {Record<string, string>} */
const TAGS = { '`': 'code', '**': 'strong', '~~': 's', '*': 'em', _: 'em', '[': 'u', '': 'small' };

/** Joins the changes of neighbouring words, and widens the change of a part of a number to all of it. @param {string} old @param {Change[]} changes */
export function readable(old, changes) {
  /** @type {Change[]} */
  const joined = [];
  for (const [i, { range, replacement }] of changes.entries()) {
    const last = joined.at(-1);
    const before = old.slice(Math.max(last?.range.end ?? 0, range.start - NUMBER_UNITS_MAX), range.start);
    const after = old.slice(range.end, Math.min(changes[i + 1]?.range.start ?? Infinity, range.end + NUMBER_UNITS_MAX));
    // The label of a clause stays narrow, because its dots decide the indent.
    const isNumber = /^\d+$/u.test(old.slice(range.start, range.end)) && !/\n[\d.]*$/u.test(before);
    const head = (isNumber && /(?:\d+[.,])+$/u.exec(before)?.[0]) || '';
    const tail = (isNumber && /^(?:[.,]\d+)+/u.exec(after)?.[0]) || '';
    const next = {
      range: { start: range.start - head.length, end: range.end + tail.length },
      replacement: head + replacement + tail,
    };
    const gap = last && old.slice(last.range.end, next.range.start);
    if (last && /^[ .,]?$/u.test(gap ?? '') && !/\n/u.test(last.replacement + replacement)) {
      last.replacement += gap + next.replacement;
      last.range.end = next.range.end;
    } else joined.push(next);
  }
  return joined;
}

/** The old text with each replacement after the words that it replaces. @param {string} old @param {Change[]} changes */
export function merge(old, changes) {
  /** @type {Mark[]} */
  const marks = [];
  let text = '';
  let done = 0;
  for (const [place, { range, replacement, thread, kind }] of changes.entries()) {
    text += old.slice(done, range.end);
    done = range.end;
    const at = text.length;
    if (range.end > range.start)
      marks.push({ tag: 'del', start: at - (range.end - range.start), end: at, place, thread, kind });
    if (replacement) marks.push({ tag: 'ins', start: at, end: at + replacement.length, place, thread, kind });
    text += replacement;
  }
  return { text: text + old.slice(done), marks };
}

/** Converts an offset in Unicode characters to UTF-16 units. @param {string} text @param {number} characters */
export function unitAt(text, characters) {
  let unit = 0;
  for (let i = 0; i < characters && unit < text.length; i += 1) unit += Number(text.codePointAt(unit)) > 0xffff ? 2 : 1;
  return unit;
}

/** Cuts a text at line ends, and a very long line after a word. @param {string} text */
export function partsOf(text) {
  /** @type {Span[]} */
  const parts = [];
  let end = 0;
  do {
    const start = end;
    const window = text.slice(end, end + PART_UNITS_MAX);
    const isLast = end + window.length === text.length;
    let length = 0;
    for (let lines = 0; lines < PART_LINES_MAX && length < window.length; lines += 1) {
      const next = window.indexOf('\n', length) + 1 || (isLast ? window.length : 0);
      if (!next) break;
      if (next - length > 3) lines += Math.floor(window.slice(length, next).split(/[\t|]/u).length / CELLS_A_LINE);
      length = next;
    }
    end += length || window.lastIndexOf(' ') + 1 || window.length - Number(/[\uD800-\uDBFF]$/u.test(window));
    parts.push({ start, end });
  } while (end < text.length);
  return parts;
}

/**
 * Finds the block of a line of a merged text: in the new version if the whole line is inserted, and else in the old one.
 * @param {Mark[]} marks @param {Stored[]} old @param {Stored[]} next @returns {BlockOfLine}
 */
export const blockFinder = (marks, old, next) => (line) => {
  const isNew = marks.some(
    ({ tag, start, end }) => tag === 'ins' && start <= line.start && end >= line.end && end > line.start,
  );
  const blocks = isNew ? next : old;
  const foreign = marks.filter(({ tag }) => tag === (isNew ? 'del' : 'ins'));
  const own = (/** @type {number} */ at) =>
    foreign.reduce((left, { start, end }) => left - Math.max(0, Math.min(at, end) - start), at);
  const first = own(line.start);
  let low = 0;
  for (let high = blocks.length; low < high;) {
    const middle = (low + high) >> 1;
    if (blocks[middle].end > first) high = middle;
    else low = middle + 1;
  }
  const stored = blocks[low];
  if (!stored || stored.start >= Math.max(own(line.end), first + 1)) return undefined;
  const body = foreign.reduce((at, { start, end }) => (start < at ? at + end - start : at), stored.body_start ?? 0);
  return { stored, body: Math.min(line.end, Math.max(line.start, body)) };
};

/** @param {{ text: string, isMarkdown: boolean, blockOf: BlockOfLine }} content @param {Span} part */
export function blocksOf({ text, isMarkdown, blockOf }, part) {
  /** @type {Block[]} */
  const blocks = [];
  let { start } = part;
  let above;
  const lines = text.slice(part.start, part.end).split('\n');
  // After the last line end, the next part begins.
  if (part.end < text.length && !lines.at(-1)) lines.pop();
  for (const whole of lines) {
    const line = whole.replace(/\r$/u, '');
    const end = start + line.length;
    const { stored, body = start } = blockOf({ start, end }) ?? {};
    const kind = stored && (KINDS[stored.kind] ?? stored.kind);
    /** @type {Block} */
    const block = { kind: kind ?? 'text', start, body, end, level: stored?.level ?? 0 };
    if (kind === 'row') Object.assign(block, rowOf(line, start, isMarkdown));
    if (!kind) Object.assign(block, lineBetween(line, start, isMarkdown));
    if (stored && stored === above && kind !== 'row') blocks[blocks.length - 1].end = end;
    else blocks.push(block);
    above = stored;
    start += whole.length + 1;
  }
  return blocks;
}

/** A line in no block: a blank one, syntax of Markdown, or one of a preview or a suggestion. @param {string} line @param {number} start @param {boolean} isMarkdown @returns {Partial<Block>} */
function lineBetween(line, start, isMarkdown) {
  if (!line.trim()) return { kind: 'blank' };
  if (!isMarkdown && /\S\t/u.test(line)) return { kind: 'row', ...rowOf(line, start, false) };
  if (!isMarkdown || !/^ {0,3}(?:```|~~~)|^[|:=* -]+$/u.test(line)) return {};
  // Words after a fence stay in sight as the caption of the code.
  const caption = line.search(/[^`~|:=*\s-]/u);
  if (caption >= 0) return { kind: 'caption', body: start + caption };
  return { kind: /^[=*-]+$/u.test(line) ? 'rule' : 'syntax' };
}

/** A change may add or remove cells, so they come from the merged line. @param {string} line @param {number} start @param {boolean} isMarkdown @returns {Partial<Block>} */
function rowOf(line, start, isMarkdown) {
  const hasBars = isMarkdown && line.startsWith('|');
  const texts = hasBars
    ? line
        .slice(1)
        .trimEnd()
        .replace(/\|$/u, '')
        .split(/(?<!\\)\|/u)
    : line.split('\t');
  if (texts.length > COLUMNS_MAX) return { kind: 'text' };
  let end = hasBars ? start : start - 1;
  return { cells: texts.map((cell) => ({ start: end + 1, end: (end += cell.length + 1) })) };
}

/** Emphasis and code of Markdown; `sign` is the length of the signs at each end. @param {string} text @param {Span} span */
export const inlinesOf = (text, { start, end }) =>
  Array.from(text.slice(start, end).matchAll(INLINE), (found) => {
    const sign = found.slice(1).find((group) => group !== undefined) ?? '';
    return {
      tag: TAGS[sign],
      sign: sign.length,
      start: start + found.index,
      end: start + found.index + found[0].length,
    };
  });
