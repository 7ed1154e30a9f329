// Shows the text of a document with its changes or hits in place. Its characters only ever become text nodes.
import { Choice, html, n, some } from '../parts.js';
import { useLayoutEffect, useMemo, useRef, useState } from '../vendor.js';
import { blocksOf, inlinesOf, partsOf } from './blocks.js';

/** @import { Block, Label, Mark, Span } from './blocks.js' */
/** @import { Content } from './content.js' */

/** A change of these signs alone would be invisible in the formatted text. */
const SIGNS = /^[\s|*_`#>~:=+-]+$/u;
const LOOKS = [
  ['formatted', 'Formatted'],
  ['plain', 'Plain'],
];

/** A range of a text with the marks that touch it. @param {string} text @param {Mark[]} marks @param {Span} span */
export function marked(text, marks, { start, end }) {
  let done = start;
  const nodes = touching(marks, start, end).flatMap((mark) => {
    const from = Math.max(start, mark.start);
    const before = text.slice(done, from);
    done = Math.min(end, mark.end);
    return [before, html`<${mark.tag} data-place=${mark.place}>${text.slice(from, done)}<//>`];
  });
  return [...nodes, text.slice(done, end)];
}

/** @template {Span} T @param {T[]} marks @param {number} start @param {number} end */
const touching = (marks, start, end) =>
  start < end ? marks.filter((mark) => mark.start < end && mark.end > start) : [];

/** A range of the text, cut at the edges of its marks and anchors. @param {Content} content @param {Span} span */
function pieces({ text, marks, anchors }, { start, end }) {
  if (start >= end) return [];
  const own = [...touching(marks, start, end), ...touching(anchors, start, end)];
  const edges = own.flatMap((one) => [one.start, one.end]).filter((at) => at > start && at < end);
  const cuts = [...new Set([start, ...edges, end])].sort((a, b) => a - b);
  return cuts.slice(1).map((to, i) => piece(text.slice(cuts[i], to), cuts[i], touching(own, cuts[i], to)));
}

/** Words with their offset, by which a selection finds its range. @param {string} words @param {number} at @param {(Label & Partial<Mark>)[]} labels */
function piece(words, at, labels) {
  const all = (/** @type {keyof Label} */ field) =>
    labels
      .map((label) => label[field])
      .join(' ')
      .trim() || undefined;
  return html`<${labels[0]?.tag ?? 'span'} data-at=${at} data-place=${labels[0]?.place} data-threads=${all('thread')} class=${all('kind')}>${words}<//>`;
}

/** The signs of the format in a range, where a mark would be lost without them. @param {Content} content @param {number} start @param {number} end */
const signs = ({ text, marks }, start, end) =>
  touching(marks, start, end)
    .filter(
      (mark) =>
        (mark.start >= start && mark.end <= end) ||
        (mark.tag !== 'mark' && SIGNS.test(text.slice(mark.start, mark.end))),
    )
    .map((mark) => {
      const own = text.slice(Math.max(start, mark.start), Math.min(end, mark.end));
      return piece(own.replaceAll('\n', '¶').replaceAll('\t', '→'), Math.max(start, mark.start), [mark]);
    });

/** @param {Content} content @param {Span} span @returns {unknown[]} */
function inline(content, span) {
  const { text, isMarkdown } = content;
  let done = span.start;
  const inlines = inlinesOf(text, span).filter(({ tag }) => isMarkdown || tag === 's');
  const nodes = inlines.map(({ tag, sign, start, end }) => {
    const before = pieces(content, { start: done, end: start });
    const within = { start: start + sign, end: end - sign };
    const inner = tag === 'code' ? pieces(content, within) : inline(content, within);
    done = end;
    return [before, signs(content, start, start + sign), html`<${tag}>${inner}<//>`, signs(content, end - sign, end)];
  });
  return [nodes, pieces(content, { start: done, end: span.end })];
}

/** The signs from an offset to the end of the line of a block. @param {Content} content @param {number} start @param {Block} block */
const ending = (content, start, { end }) => signs(content, start, end + (content.text[end] === '\r' ? 2 : 1));

/** @param {Content} content @param {Block} block @param {boolean} isFirstHeading */
function blockOf(content, block, isFirstHeading) {
  const { text } = content;
  const { kind, start, body, end, level } = block;
  if (kind === 'code') return html`<pre dir="ltr">${pieces(content, block)}</pre>`;
  if (kind === 'blank' || kind === 'rule' || kind === 'syntax') {
    const changed = ending(content, start, block);
    return [kind === 'rule' && html`<hr />`, changed.length > 0 && html`<p>${changed}</p>`];
  }
  const words = [inline(content, { start: body, end }), ending(content, end, block)];
  if (kind === 'caption') return html`<div class="small quiet">${signs(content, start, body)}${words}</div>`;
  if (kind === 'item') {
    const isBullet = /^[*+-]$/u.test(text.slice(start, body).trim());
    const label = isBullet ? ['•', signs(content, start, body)] : pieces(content, { start, end: body });
    return html`<li dir="auto" vars=${{ '--level': level }}><span class="label">${label}</span><span>${words}</span></li>`;
  }
  // Levels of headings must not be skipped, whatever the document does.
  const heading = level > 2 && !isFirstHeading ? 'h3' : 'h2';
  const tag = { heading, quote: 'blockquote', text: 'p', row: 'p' }[kind];
  return html`<${tag} dir="auto" class=${/\s/u.test(text[start]) ? 'indented' : `level-${level}`}>${signs(content, start, body)}${words}<//>`;
}

/** @param {Content} content @param {Block[]} rows */
function tableOf(content, rows) {
  const columns = Math.max(...rows.map(({ cells }) => cells?.length ?? 0));
  const line = (/** @type {Block} */ row, /** @type {number} */ i) => {
    const { cells } = row;
    if (!cells)
      return ending(content, row.start, row).map((sign) => html`<tr><td colspan=${columns}>${sign}</td></tr>`);
    return html`<tr>${cells.map((cell, column) => {
      const isLast = column === cells.length - 1;
      const tag = i === 0 && rows.length > 1 && content.text.slice(cell.start, cell.end).trim() ? 'th' : 'td';
      return html`<${tag} colspan=${isLast ? columns - column : 1}>${column === 0 && signs(content, row.start, cell.start)}${inline(content, cell)}
        ${isLast ? ending(content, cell.end, row) : signs(content, cell.end, cell.end + 1)}<//>`;
    })}</tr>`;
  };
  return html`<div class="wide" tabindex="0" dir="auto"><table><tbody>${rows.map(line)}</tbody></table></div>`;
}

/** @param {Content} content @param {Span} part */
export function formatted(content, part) {
  const blocks = blocksOf(content, part);
  const firstHeading = blocks.find(({ kind }) => kind === 'heading');
  /** Neighbouring rows are one table, and neighbouring items one list. @type {Block[][]} */
  const groups = [];
  for (const block of blocks) {
    const group = groups.at(-1);
    const kind = group?.[0].kind;
    const isRuler = block.kind === 'syntax' && content.text.slice(block.start, block.end).includes('|');
    if (kind === 'row' ? block.kind === kind || isRuler : kind === 'item' && block.kind === kind) group?.push(block);
    else groups.push([block]);
  }
  return groups.map((group) => {
    if (group[0].kind === 'row') return tableOf(content, group);
    const nodes = group.map((block) => blockOf(content, block, block === firstHeading));
    return group[0].kind === 'item' ? html`<ul>${nodes}</ul>` : nodes;
  });
}

/** Scrolls to an offset unless it is well in sight. On a phone, forms cover the lower half. @param {HTMLElement} reader @param {number} offset */
function scrollToOffset(reader, offset) {
  const element = [...reader.querySelectorAll('[data-at]')]
    .filter((one) => Number(one.getAttribute('data-at')) <= offset)
    .at(-1);
  if (!element?.firstChild) return;
  const range = new Range();
  range.selectNodeContents(element.firstChild);
  range.setStart(element.firstChild, Math.min(range.endOffset - 1, offset - Number(element.getAttribute('data-at'))));
  const { top } = range.getBoundingClientRect();
  const lowest = matchMedia('(max-width: 900px)').matches ? 0.35 : 0.8;
  if (top < innerHeight * 0.15 || top > innerHeight * lowest) scrollBy(0, top - innerHeight * 0.3);
}

/** The change and the offset that the reader is at. New steps begin at their first, and a new target is followed. @param {Content} content @param {Span} [target] */
function usePosition({ marks, steps }, target) {
  const at = (/** @type {number} */ place) => ({
    place,
    offset: marks.find((mark) => mark.place === place)?.start ?? 0,
    scrolls: true,
  });
  const [position, setPosition] = useState(steps ? at(0) : { place: -1, offset: 0 });
  useLayoutEffect(() => setPosition(steps ? at(0) : { place: -1, offset: position.offset }), [steps]);
  useLayoutEffect(() => target && setPosition({ place: -1, offset: target.start, scrolls: true }), [target]);
  return { position, setPosition, at };
}

/**
 * The text, with the steps between its changes and its parts. `children` stand first in its toolbar, and `pages` are another look.
 * @param {{ content: Content, pages?: unknown, active?: number, target?: Span, press: unknown, finder: unknown, overlay: unknown, children: unknown }} props
 */
export function Text({ content, pages, active, target, press, finder, overlay, children }) {
  const { text, marks, anchors, steps } = content;
  const reader = useRef();
  const [chosen, setLook] = useState('page');
  const look = chosen === 'page' && !pages ? 'formatted' : chosen;
  const { position, setPosition, at } = usePosition(content, target);
  /** @type {Span[]} */
  const parts = useMemo(() => partsOf(text), [text]);
  const index = parts.filter(({ start }) => start <= position.offset).length - 1;
  const part = parts[index];
  const nodes = useMemo(() => {
    const own = {
      ...content,
      marks: touching(marks, part.start, part.end),
      anchors: touching(anchors, part.start, part.end),
    };
    return look === 'plain' ? pieces(own, part) : formatted(own, part);
  }, [content, part, look]);
  useLayoutEffect(() => {
    for (const old of reader.current.querySelectorAll('.current')) old.classList.remove('current');
    for (const element of reader.current.querySelectorAll(
      `[data-place="${position.place}"], [data-threads~="${active}"]`,
    ))
      element.classList.add('current');
  }, [nodes, position, active]);
  useLayoutEffect(() => void (position.scrolls && scrollToOffset(reader.current, position.offset)), [position, look]);
  const changes = Array.isArray(steps) ? steps.length : 0;
  const step = (/** @type {number} */ by) => () => setPosition(at((position.place + by + changes) % changes));
  const turn = (/** @type {number} */ to) => {
    setPosition({ place: -1, offset: parts[to].start });
    scrollTo(0, 0);
  };
  return html`<div class="row toolbar">${children}
      ${
        changes > 0 &&
        html`<span class="row"><span role="status">${position.place < 0 || changes === 1 ? some(changes, 'change') : `Change ${n(position.place + 1)} of ${n(changes)}`}</span>
        <button type="button" class="link" onClick=${step(position.place < 0 ? 0 : -1)}>Previous</button>
        <button type="button" class="link" onClick=${step(1)}>Next</button></span>`
      }
      <span class="push"><${Choice} label="Look of the text" options=${pages ? [['page', 'Page'], ...LOOKS] : LOOKS} value=${look} pick=${setLook} /></span>
      ${look !== 'page' && finder}
    ${
      look !== 'page' &&
      parts.length > 1 &&
      html`<label class="row parts"><span>Part ${n(index + 1)} of ${n(parts.length)}</span>
      <input type="range" min="0" max=${parts.length - 1} value=${index}
        onChange=${(/** @type {{ target: HTMLInputElement }} */ { target }) => turn(Number(target.value))} /></label>`
    }</div>${overlay}
    <article key=${`${look} ${part.start}`} class=${`reader ${content.isMarkdown ? 'markdown' : ''} ${look}`} aria-label="Text"
      tabindex="-1" ref=${reader} onClick=${press}>
      ${look === 'page' ? pages : text ? nodes : html`<p class="quiet">This version has no text.</p>`}</article>
    ${
      look !== 'page' &&
      index + 1 < parts.length &&
      html`<p class="pages">
      <button type="button" class="button" onClick=${() => turn(index + 1)}>Read on in part ${n(index + 2)}</button></p>`
    }`;
}

// The pages that import this file appear only after their styles have arrived.
await new Promise((done) => {
  const href = new URL('documents.css', import.meta.url);
  document.head.append(
    Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload: done, onerror: done }),
  );
});
