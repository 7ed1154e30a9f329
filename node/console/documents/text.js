// Shows the text of a document with its changes or hits in place. Its characters only ever become text nodes.
import { Choice, html, n, some } from '../parts.js';
import { useLayoutEffect, useMemo, useRef, useState } from '../vendor.js';
import { blocksOf, inlinesOf, partsOf } from './blocks.js';

/** @import { Block, BlockOfLine, Mark, Span } from './blocks.js' */
/** @typedef {{ text: string, marks: Mark[], isMarkdown: boolean, blockOf: BlockOfLine }} Content */

/** A change of these signs alone would be invisible in the formatted text. */
const SIGNS = /^[\s|*_`#>~:=+-]+$/u;
const LOOKS = [['formatted', 'Formatted'], ['plain', 'Plain']];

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

/** @param {Mark[]} marks @param {number} start @param {number} end */
const touching = (marks, start, end) => (start < end ? marks.filter((mark) => mark.start < end && mark.end > start) : []);

/** The signs of the format in a range, where a mark would be lost without them. @param {Content} content @param {number} start @param {number} end */
const signs = ({ text, marks }, start, end) =>
  touching(marks, start, end)
    .filter((mark) => (mark.start >= start && mark.end <= end) || (mark.tag !== 'mark' && SIGNS.test(text.slice(mark.start, mark.end))))
    .map((mark) => {
      const own = text.slice(Math.max(start, mark.start), Math.min(end, mark.end));
      return html`<${mark.tag} data-place=${mark.place}>${own.replaceAll('\n', '¶').replaceAll('\t', '→')}<//>`;
    });

/** @param {Content} content @param {Span} span @returns {unknown[]} */
function inline(content, span) {
  const { text, marks, isMarkdown } = content;
  let done = span.start;
  const inlines = inlinesOf(text, span).filter(({ tag }) => isMarkdown || tag === 's');
  const nodes = inlines.map(({ tag, sign, start, end }) => {
    const before = marked(text, marks, { start: done, end: start });
    const within = { start: start + sign, end: end - sign };
    const inner = tag === 'code' ? marked(text, marks, within) : inline(content, within);
    done = end;
    return [before, signs(content, start, start + sign), html`<${tag}>${inner}<//>`, signs(content, end - sign, end)];
  });
  return [nodes, marked(text, marks, { start: done, end: span.end })];
}

/** The signs from an offset to the end of the line of a block. @param {Content} content @param {number} start @param {Block} block */
const ending = (content, start, { end }) => signs(content, start, end + (content.text[end] === '\r' ? 2 : 1));

/** @param {Content} content @param {Block} block @param {boolean} isFirstHeading */
function blockOf(content, block, isFirstHeading) {
  const { text, marks } = content;
  const { kind, start, body, end, level } = block;
  if (kind === 'code') return html`<pre dir="ltr">${marked(text, marks, block)}</pre>`;
  if (kind === 'blank' || kind === 'rule' || kind === 'syntax') {
    const changed = ending(content, start, block);
    return [kind === 'rule' && html`<hr />`, changed.length > 0 && html`<p>${changed}</p>`];
  }
  const words = [inline(content, { start: body, end }), ending(content, end, block)];
  if (kind === 'caption') return html`<div class="small quiet">${signs(content, start, body)}${words}</div>`;
  if (kind === 'item') {
    const isBullet = /^[*+-]$/u.test(text.slice(start, body).trim());
    const label = isBullet ? ['•', signs(content, start, body)] : marked(text, marks, { start, end: body });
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
    if (!cells) return ending(content, row.start, row).map((sign) => html`<tr><td colspan=${columns}>${sign}</td></tr>`);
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
function formatted(content, part) {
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

/**
 * The text, with the steps between its changes and its parts. `children` stand first in its toolbar, and `pages` are another look.
 * @param {{ content: Content, pages?: unknown, children: unknown }} props
 */
export function Text({ content, pages, children }) {
  const { text, marks } = content;
  const reader = useRef();
  const [chosen, setLook] = useState('page');
  const look = chosen === 'page' && !pages ? 'formatted' : chosen;
  const [moved, setMoved] = useState(null);
  /** @type {Span[]} */
  const parts = useMemo(() => partsOf(text), [text]);
  const at = (/** @type {number} */ place) => {
    const start = marks.find((mark) => mark.place === place)?.start ?? 0;
    return { content, place, part: Math.max(0, parts.findIndex(({ end }) => end > start)) };
  };
  const position = moved?.content === content ? moved : at(0);
  const part = parts[position.part];
  const nodes = useMemo(() => {
    const own = touching(marks, part.start, part.end);
    return look === 'plain' ? marked(text, own, part) : formatted({ ...content, marks: own }, part);
  }, [content, part, look]);
  useLayoutEffect(() => {
    for (const old of reader.current.querySelectorAll('.current')) old.classList.remove('current');
    const current = reader.current.querySelectorAll(`[data-place="${position.place}"]`);
    for (const element of current) element.classList.add('current');
    const box = current[0]?.getBoundingClientRect();
    if (box && (box.top < innerHeight * 0.15 || box.bottom > innerHeight * 0.85)) current[0].scrollIntoView({ block: 'center' });
  }, [nodes, moved]);
  const changes = marks[0]?.tag === 'mark' ? 0 : (marks.at(-1)?.place ?? -1) + 1;
  const step = (/** @type {number} */ by) => () => setMoved(at((position.place + by + changes) % changes));
  const turn = (/** @type {number} */ to) => {
    setMoved({ content, place: -1, part: to });
    scrollTo(0, 0);
  };
  return html`<div class="row toolbar">${children}
      ${changes > 0 && html`<span class="row"><span role="status">${position.place < 0 || changes === 1 ? some(changes, 'change') : `Change ${n(position.place + 1)} of ${n(changes)}`}</span>
        <button type="button" class="link" onClick=${step(position.place < 0 ? 0 : -1)}>Previous</button>
        <button type="button" class="link" onClick=${step(1)}>Next</button></span>`}
      <span class="push"><${Choice} label="Look of the text" options=${pages ? [['page', 'Page'], ...LOOKS] : LOOKS} value=${look} pick=${setLook} /></span>
    ${look !== 'page' && parts.length > 1 && html`<label class="row parts"><span>Part ${n(position.part + 1)} of ${n(parts.length)}</span>
      <input type="range" min="0" max=${parts.length - 1} value=${position.part}
        onChange=${(/** @type {{ target: HTMLInputElement }} */ { target }) => turn(Number(target.value))} /></label>`}</div>
    <article key=${`${look} ${part.start}`} class=${`reader ${content.isMarkdown ? 'markdown' : ''} ${look}`} aria-label="Text" ref=${reader}>
      ${look === 'page' ? pages : text ? nodes : html`<p class="quiet">This version has no text.</p>`}</article>
    ${look !== 'page' && position.part + 1 < parts.length && html`<p class="pages">
      <button type="button" class="button" onClick=${() => turn(position.part + 1)}>Read on in part ${n(position.part + 2)}</button></p>`}`;
}

// The pages that import this file appear only after their styles have arrived.
await new Promise((done) => {
  const href = new URL('documents.css', import.meta.url);
  document.head.append(Object.assign(document.createElement('link'), { rel: 'stylesheet', href, onload: done, onerror: done }));
});
