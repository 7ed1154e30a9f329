// Maps ranges between the current text and the shown one, which also has suggested or deleted words. All are UTF-16 units.

/** @import { Change, Span } from '../documents/blocks.js' */

const MATCHES_MAX = 1_000;
const CONTEXT_UNITS_MAX = 22;

/** A range of the shown text in the current one, which lacks the `foreign` spans. @param {Span[]} foreign @param {Span} span */
export function toCurrent(foreign, span) {
  const own = (/** @type {number} */ at) =>
    foreign.reduce((left, { start, end }) => left - Math.max(0, Math.min(at, end) - start), at);
  return { start: own(span.start), end: own(span.end) };
}

/** The reverse of `toCurrent`. Foreign words at the edges stay outside. @param {Span[]} foreign @param {Span} span */
export function toShown(foreign, span) {
  const first = foreign.reduce((at, { start, end }) => (start <= at ? at + end - start : at), span.start);
  const last = foreign.reduce((at, { start, end }) => (start < at ? at + end - start : at), span.end);
  return { start: Math.min(first, last), end: last };
}

/** @param {Span} a @param {Span} b */
export const overlaps = (a, b) => a.start < b.end && b.start < a.end;

/** A range after some changes, unless they touch its words. @param {Span} span @param {Change[]} changes */
export function followed(span, changes) {
  if (changes.some(({ range }) => overlaps(range, span))) return undefined;
  const before = changes.filter(({ range }) => range.end <= span.start);
  const shift = before.reduce((sum, { range, replacement }) => sum + replacement.length - (range.end - range.start), 0);
  return { start: span.start + shift, end: span.end + shift };
}

/** A triple click also selects the line end, and replacing that would join two clauses. @param {string} text @param {Span} span */
export function trimmed(text, { start, end }) {
  const words = text.slice(start, end);
  return words.trim() ? { start: end - words.trimStart().length, end: start + words.trimEnd().length } : undefined;
}

/** A change without the words that stay at its ends. @param {Span} range @param {string} old @param {string} replacement */
export function narrowed(range, old, replacement) {
  const before = old.split(/(\s)/u);
  const after = replacement.split(/(\s)/u);
  let { start, end } = range;
  while (before.length && before[0] === after[0]) {
    start += String(before.shift()).length;
    after.shift();
  }
  while (before.length && before.at(-1) === after.at(-1)) {
    end -= String(before.pop()).length;
    after.pop();
  }
  return { range: { start, end }, old: before.join(''), replacement: after.join('') };
}

/** The whole words on each side of a range in its line, and the number of that clause. @param {string} text @param {Span} span */
export function contextOf(text, { start, end }) {
  const head = text.slice(text.slice(0, start).lastIndexOf('\n') + 1, start);
  const [tail] = text.slice(end, end + CONTEXT_UNITS_MAX + 1).split('\n');
  const number = /^(?:\d+\.[\d.]*|\(\w{1,4}\))\s/u.exec(head)?.[0] ?? '';
  return {
    before:
      head.length - number.length > CONTEXT_UNITS_MAX
        ? number + head.slice(-CONTEXT_UNITS_MAX).replace(/^\S*/u, '…')
        : head,
    after: tail.length > CONTEXT_UNITS_MAX ? tail.replace(/\S*$/u, '…') : tail,
  };
}

/** The places of some words, with any case, spacing and quotes. `A ... B` reaches from A to B. @param {string} text @param {string} query */
export function matchesOf(text, query) {
  const [first, last] = query
    .split(/\.{3}|…/u)
    .filter((words) => words.trim())
    .map(patternOf);
  /** @type {Span[]} */
  const found = [];
  for (const match of first ? text.matchAll(first) : []) {
    const end = match.index + match[0].length;
    if (last) last.lastIndex = end;
    if (found.length === MATCHES_MAX || (last && !last.test(text))) break;
    found.push({ start: match.index, end: last?.lastIndex ?? end });
  }
  return found;
}

/** @param {string} words */
function patternOf(words) {
  const literal = words.trim().replace(/[\\^$.*+?()[\]{}|]/gu, '\\$&');
  return new RegExp(literal.replace(/\s+/gu, '\\s+').replace(/['‘’]/gu, "['‘’]").replace(/["“”]/gu, '["“”]'), 'giu');
}
