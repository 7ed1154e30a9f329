// Parts that searches, answers and the quarantine share: the address of a search, a source, and a passage with its marks.
import { inUnits } from '../api.js';
import { html, titleOf } from '../parts.js';
import { locationOf } from './original.js';
import { marked } from './text.js';

/** @import { Row } from '../lists.js' */
/** @import { Span } from './blocks.js' */
/** @typedef {Span & { document_id: string, version: number }} Place */
/** @typedef {{ typed: string, searched: string }} Correction */

/** The address of a place in one version of a document. @param {Place} place */
export const placeOf = ({ document_id: id, version, start, end }) => `#/documents/${id}/${version}/${start}/${end}`;

/** The address of a search. `facet` is the counted field, and `only` the id of a document. @param {Record<string, string>} search */
export function searchOf({ kind, query, collection, filter, facet, only }) {
  const parts = [kind, query, collection, filter, facet, only].map((text = '') => encodeURIComponent(text.trim()));
  return `#/search/${parts.join('/')}`.replace(/\/+$/u, '');
}

/** @param {Row} source */
export const linkTo = (source) => html`<a href=${placeOf(source)}><bdi>${titleOf(source)}</bdi></a>`;

/** @param {Row} source */
export const detailsOf = (source) =>
  html`<span class="small quiet">${source.date && `${source.date}, `}version ${source.version}${locationOf(source) && html`, <bdi>${locationOf(source)}</bdi>`}</span>`;

/** @param {{ corrections?: Correction[] }} props */
export const Corrections = ({ corrections = [] }) =>
  corrections.length > 0 &&
  html`<p class="remarks">Searched for ${corrections.map(
    ({ typed, searched }, i) =>
      html`${i > 0 && ', and for '}<b><bdi>${searched}</bdi></b> instead of <bdi>${typed}</bdi>`,
  )}.</p>`;

/** @param {{ hit: Row, children?: unknown }} props */
export const Passage = ({ hit, children }) => html`<article><div class="row"><h2>${linkTo(hit)}</h2>${detailsOf(hit)}
    ${
      hit.quarantined &&
      html`<span class="tag bad">quarantined</span>
      <span class="small bad">${hit.verdict === 'attack' ? 'A scan finds an attack here' : 'A scan suspects an instruction'}, so answers leave out the underlined text.</span>`
    }
    ${hit.verdict && !hit.quarantined && html`<span class="tag">released</span>`}${children}</div>
  <p class="passage" dir="auto">${withMarks(hit)}</p></article>`;

/** The text of a hit with its withheld sentences and matching words. @param {Row} hit */
function withMarks({ text, start: offset, matches = [], withheld = [] }) {
  const inText = (/** @type {Span[]} */ spans) =>
    inUnits(
      text,
      spans.map(({ start, end }) => ({ tag: 'mark', start: start - offset, end: end - offset })),
    );
  const marks = inText(matches);
  const nodes = [];
  let done = 0;
  for (const span of inText(withheld)) {
    nodes.push(
      marked(text, marks, { start: done, end: span.start }),
      html`<span class="withheld">${marked(text, marks, span)}</span>`,
    );
    done = span.end;
  }
  return [nodes, marked(text, marks, { start: done, end: text.length })];
}
