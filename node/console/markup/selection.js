// Selects words of the text, with the pointer or by typing them. Each piece of the text has its offset in `data-at`.
import { html, n } from '../parts.js';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from '../vendor.js';
import { matchesOf } from './ranges.js';

/** @import { Span } from '../documents/blocks.js' */

const pieces = () =>
  /** @type {Text[]} */ ([...document.querySelectorAll('.reader [data-at]')].map((piece) => piece.firstChild));
const startOf = (/** @type {Text} */ piece) => Number(piece.parentElement?.dataset.at);

/** The browser's selection as a range of the shown text. @returns {Span | undefined} */
function selectedSpan() {
  const selection = getSelection();
  if (!selection || selection.isCollapsed) return undefined;
  const range = selection.getRangeAt(0);
  const spans = pieces()
    .filter((piece) => range.intersectsNode(piece))
    .map((piece) => ({
      start: startOf(piece) + (piece === range.startContainer ? range.startOffset : 0),
      end: startOf(piece) + (piece === range.endContainer ? range.endOffset : piece.length),
    }))
    .filter(({ start, end }) => start < end);
  return spans[0] && { start: spans[0].start, end: spans[spans.length - 1].end };
}

/** @param {Span} span */
function domRangeOf({ start, end }) {
  const inside = pieces().filter((piece) => startOf(piece) <= end && startOf(piece) + piece.length >= start);
  const last = inside.at(-1);
  if (!last) return undefined;
  const range = new Range();
  range.setStart(inside[0], Math.max(0, start - startOf(inside[0])));
  range.setEnd(last, Math.min(last.length, end - startOf(last)));
  return range;
}

/** Reports each finished selection, and its end. @param {(span?: Span) => void} report */
export function useSelection(report) {
  const latest = useRef();
  latest.current = report;
  useEffect(() => {
    const stop = new AbortController();
    let isDragging = false;
    const read = () => {
      const span = isDragging ? undefined : selectedSpan();
      if (span || !document.activeElement?.closest('.finder, .floating')) latest.current(span);
    };
    const follow = (/** @type {Event} */ { type, target }) => {
      if (target instanceof Element && target.closest('.floating')) return;
      isDragging = type === 'mousedown' && target instanceof Element && Boolean(target.closest('.reader'));
      read();
    };
    document.addEventListener('selectionchange', read, { signal: stop.signal });
    for (const type of ['mousedown', 'mouseup', 'dragend'])
      document.addEventListener(type, follow, { signal: stop.signal });
    return () => stop.abort();
  }, []);
}

/** Highlights a range of the shown text, and stays below it. @param {{ span?: Span, name: string, children: unknown }} props */
export function Floating({ span, name, children }) {
  const box = useRef();
  useLayoutEffect(() => {
    const element = box.current;
    const sheet = element.parentElement;
    // The types of TypeScript lack the methods of this map.
    const highlights = /** @type {Map<string, Highlight> | undefined} */ (CSS.highlights);
    const place = () => {
      const range = span && domRangeOf(span);
      const frame = sheet.getBoundingClientRect();
      const words = range?.getBoundingClientRect() ?? {
        left: frame.left,
        bottom: Math.max(frame.top, 0) + innerHeight / 4,
      };
      element.style.setProperty('--top', `${words.bottom - frame.top}px`);
      element.style.setProperty(
        '--left',
        `${Math.max(0, Math.min(words.left - frame.left, frame.width - element.offsetWidth))}px`,
      );
      if (range) highlights?.set(name, new Highlight(range));
    };
    const observer = new ResizeObserver(place);
    observer.observe(sheet);
    place();
    return () => {
      observer.disconnect();
      highlights?.delete(name);
    };
  });
  return html`<div class="floating ${name}" ref=${box}>${children}</div>`;
}

/** Selects the words that are typed into it; Enter goes to their next place. @param {{ text: string, select: (range?: Span) => void }} props */
export function Finder({ text, select }) {
  const [query, setQuery] = useState('');
  const [index, setIndex] = useState(0);
  const matches = useMemo(() => matchesOf(text, query), [text, query]);
  const type = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
    setQuery(target.value);
    setIndex(0);
    select(matchesOf(text, target.value)[0]);
  };
  const step = (/** @type {KeyboardEvent} */ { key, shiftKey }) => {
    if (key !== 'Enter' || matches.length === 0) return;
    const next = (index + (shiftKey ? -1 : 1) + matches.length) % matches.length;
    setIndex(next);
    select(matches[next]);
  };
  const count = matches.length ? `${n(Math.min(index + 1, matches.length))} of ${n(matches.length)}` : 'Not found';
  return html`<span class="finder"><input type="search" class="field" aria-label="Find and select" placeholder="Find and select"
      title="Enter goes to the next place. “first ... last” selects a passage." value=${query} onInput=${type} onKeyDown=${step} />
    <span class="small quiet" role="status">${query && count}</span></span>`;
}
