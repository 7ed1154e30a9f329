// Finds the structure of a plain text: its parts, blocks and emphasis. Results are ranges of the text in UTF-16 units,
// so a change or a hit keeps its place in any of them.

/** @typedef {{ start: number, end: number }} Span */
/** @typedef {Span & { tag: 'ins' | 'del' | 'mark', place: number }} Mark `place` numbers the change or hit. */
/** @typedef {{ range: Span, replacement: string }} Change */
/** @typedef {Span & { isInCode: boolean }} Part */
/** @typedef {'blank' | 'text' | 'heading' | 'item' | 'quote' | 'row' | 'code' | 'caption' | 'rule' | 'syntax'} Kind */
/** @typedef {Span & { kind: Kind, body: number, level: number, cells?: Span[] }} Block `body` is where its label ends. */

/** Browsers need seconds to lay out millions of characters, so a long text is shown in parts. */
const PART_UNITS_MAX = 60_000;
const PART_LINES_MAX = 1_500;
/** So many cells of a table count as one more line. */
const CELLS_A_LINE = 4;
const COLUMNS_MAX = 40;
const NUMBER_UNITS_MAX = 24;
const HEADING_UNITS_MAX = 80;
/** A line of this length that stops in the middle of a sentence was wrapped by its writer. */
const WRAPPED_UNITS_MIN = 45;
/** Marks of notes, quotes and brackets may follow the end of a sentence. */
const AFTER_STOP = /(?: ?\[\^?\w{1,4}\]|[\p{No}\p{Pe}\p{Pf}"'*†])+$/u;
const FENCE = /^ {0,3}(?:```|~~~)/u;
const BULLETS = '•◦▪';
const LABEL = /^( {0,12})([•◦▪‣●○■–*+-]|\p{Nd}{1,3}(?:\.\p{Nd}{1,3}){1,6}\.?|\p{Nd}{1,3}[.)]|\(?(?:[a-z]{1,2}|[ivx]{3,8})\)|\(\d{1,3}\)|\[\d{1,3}\])[ \t]+(?=\S)/u;
const INLINE = /(`)[^`\n]{1,500}`|(\*\*|~~)(?=\S)[^*~]{1,500}\2|(?<![\p{L}\p{N}*_])([*_])(?=\S)[^*_\n]{1,500}(?<=\S)\3(?![\p{L}\p{N}])|(\[)[^[\]]{1,200}\](?=\()|(?<=\])()\([^()\s]{1,500}\)/gu;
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
    const next = { range: { start: range.start - head.length, end: range.end + tail.length }, replacement: head + replacement + tail };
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
  for (const [place, { range, replacement }] of changes.entries()) {
    text += old.slice(done, range.end);
    done = range.end;
    const at = text.length;
    if (range.end > range.start) marks.push({ tag: 'del', start: at - (range.end - range.start), end: at, place });
    if (replacement) marks.push({ tag: 'ins', start: at, end: at + replacement.length, place });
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

/** @param {string} text */
export const looksLikeMarkdown = (text) => /^(?:#{1,6} \S|```|\|? ?:?-{3,}:? ?\|)|\*\*\p{L}/mu.test(text.slice(0, PART_UNITS_MAX));

/** Cuts a text at line ends, and a very long line after a word. @param {string} text */
export function partsOf(text) {
  /** @type {Part[]} */
  const parts = [];
  let isInCode = false;
  let end = 0;
  do {
    const part = { start: end, end, isInCode };
    const window = text.slice(end, end + PART_UNITS_MAX);
    const isLast = end + window.length === text.length;
    let length = 0;
    for (let lines = 0; lines < PART_LINES_MAX && length < window.length; lines += 1) {
      const next = window.indexOf('\n', length) + 1 || (isLast ? window.length : 0);
      if (!next) break;
      if (next - length > 3) {
        const line = window.slice(length, next);
        if (FENCE.test(line)) isInCode = !isInCode;
        lines += Math.floor(line.split(/[\t|]/u).length / CELLS_A_LINE);
      }
      length = next;
    }
    end += length || window.lastIndexOf(' ') + 1 || window.length - Number(/[\uD800-\uDBFF]$/u.test(window));
    parts.push({ ...part, end });
  } while (end < text.length);
  return parts;
}

/** @param {string} text @param {Part} part @param {boolean} isMarkdown */
export function blocksOf(text, part, isMarkdown) {
  /** @type {Block[]} */
  const blocks = [];
  let { start, isInCode } = part;
  for (const whole of text.slice(part.start, part.end).split('\n')) {
    const line = whole.replace(/\r$/u, '');
    const last = blocks.at(-1);
    const isFence = isMarkdown && FENCE.test(line);
    /** @type {Block} */
    const block = { kind: 'text', start, body: start, end: start + line.length, level: 0 };
    if (isFence) isInCode = !isInCode;
    // Words after a fence stay in sight as the caption of the code.
    if (isFence) Object.assign(block, /[^`~\s]/u.test(line) ? { kind: 'caption', body: start + line.search(/[^`~\s]/u) } : { kind: 'syntax' });
    else if (isMarkdown && isInCode) block.kind = 'code';
    else Object.assign(block, (isMarkdown && markdownLine(line, start)) || plainLine(line, start, last?.kind === 'row'));
    if (last && continues(text, last, block, isMarkdown)) last.end = block.end;
    else blocks.push(block);
    start += whole.length + 1;
  }
  if (!isMarkdown) findHeadings(text, blocks);
  return blocks;
}

/** @param {string} line @param {number} start @returns {Partial<Block> | undefined} */
function markdownLine(line, start) {
  const [sign, hashes] = /^(#{1,6}) +(?=\S)|^> ?/u.exec(line) ?? [];
  if (sign) return { kind: hashes ? 'heading' : 'quote', body: start + sign.length, level: hashes?.length ?? 0 };
  if (/^(?:-{3,}|\*{3,}|={3,})$/u.test(line)) return { kind: 'rule' };
  if (!line.startsWith('|')) return undefined;
  if (/^[|: -]+$/u.test(line) && line.includes('-')) return { kind: 'syntax' };
  return rowOf(line.slice(1).trimEnd().replace(/\|$/u, '').split(/(?<!\\)\|/u), start + 1);
}

/** @param {string} line @param {number} start @param {boolean} isAfterRow @returns {Partial<Block> | undefined} */
function plainLine(line, start, isAfterRow) {
  const cells = line.split('\t');
  if (isAfterRow && cells.length > 1) return rowOf(cells, start);
  if (!line.trim()) return { kind: 'blank' };
  const [whole, indent, label] = LABEL.exec(line) ?? [];
  if (!whole || cells.length > 2) return cells.filter(Boolean).length > 1 ? rowOf(cells, start) : undefined;
  const depth = /^\(|^[a-z]/u.test(label) ? 2 : Math.max(BULLETS.indexOf(label), label.split(/\.(?=.)/u).length - 1);
  return { kind: 'item', body: start + whole.length, level: Math.min(4, depth + Math.floor(indent.length / 2)) };
}

/** @param {string[]} texts @param {number} start @returns {Partial<Block> | undefined} */
function rowOf(texts, start) {
  if (texts.length > COLUMNS_MAX) return undefined;
  let end = start - 1;
  return { kind: 'row', cells: texts.map((cell) => ({ start: end + 1, end: (end += cell.length + 1) })) };
}

/** Whether a line belongs to the block before it. @param {string} text @param {Block} last @param {Block} next @param {boolean} isMarkdown */
function continues(text, last, next, isMarkdown) {
  if (next.kind === 'code') return last.kind === 'code';
  if (next.kind !== 'text' || !['text', 'item', 'quote'].includes(last.kind)) return false;
  if (isMarkdown) return true;
  const isOpen = last.end - last.body >= WRAPPED_UNITS_MIN && !/[.:;!?]/u.test(text[last.end - 1]);
  return isOpen && /^ *\p{Ll}/u.test(text.slice(next.start, next.start + 12));
}

/** A plain text has no styles, so a heading is a short line without punctuation that leads to more. @param {string} text @param {Block[]} all */
function findHeadings(text, all) {
  const blocks = all.filter(({ kind }) => kind !== 'blank');
  const isShort = blocks.map(({ kind, start, body, end }) => {
    const words = kind !== 'row' && end - body <= HEADING_UNITS_MAX ? text.slice(body, end).trim().replace(AFTER_STOP, '') : '';
    // After the title, a line with a colon is more often a caption or a field of a form.
    return /^[\p{Lu}\p{Lo}§].*[^.,:;!?…。؟]$/u.test(words) && (start === 0 || !words.includes(':'));
  });
  const isLeading = blocks.map((block, i) => {
    const next = blocks[i + 1];
    if (!isShort[i] || !next) return false;
    if (block.kind === 'text') return block.start === 0 || next.kind !== 'text' || !isShort[i + 1];
    const isListed = isShort[i - 1] && blocks[i - 1].kind === 'item' && blocks[i - 1].level === block.level;
    const isNumbered = /^\p{Nd}/u.test(text[block.start]);
    return isNumbered && !isListed && (next.kind !== 'item' || next.level > block.level);
  });
  for (const [i, block] of blocks.entries())
    if (isLeading[i]) Object.assign(block, { kind: 'heading', body: block.start, level: block.start ? block.level + 2 : 1 });
}

/** Emphasis and code of Markdown; `sign` is the length of the signs at each end. @param {string} text @param {Span} span */
export const inlinesOf = (text, { start, end }) =>
  Array.from(text.slice(start, end).matchAll(INLINE), (found) => {
    const sign = found.slice(1).find((group) => group !== undefined) ?? '';
    return { tag: TAGS[sign], sign: sign.length, start: start + found.index, end: start + found.index + found[0].length };
  });
