// The answer to a question: its text while it arrives, then the checked text with numbered citations, and its rating.
import { call, follow, isPlain, may } from '../api.js';
import { Bar, Choice, Pending, Wrong, attempt, html, tell, useData } from '../parts.js';
import { useEffect, useState } from '../vendor.js';
import { contentAt } from './content.js';
import { Corrections, detailsOf, linkTo, placeOf } from './hits.js';
import { formatted } from './text.js';

/** @import { Correction, Place } from './hits.js' */
/** @typedef {Place & { title: string | null, text: string, source: number, page?: number, date?: string }} Citation */
/**
 * @typedef {{ id: string, answer: string, citations: Citation[], unsupported: string[], confidence: number,
 *   answered_by: string, fallback?: string, withheld: number, withheld_sources?: Place[], closest?: Citation[],
 *   notice?: { detail: string }, corrections?: Correction[] }} Checked
 */

/** A fenced block of Markdown. The group is its code. */
const CODE = /\n*^```[^`\n]*\n([^]*?)\n```$\n*/mu;
const CONTEXT_UNITS = 500;

/** @param {{ query: string, scope: object, hasHits?: boolean }} props `hasHits` says that the passages of a search follow. */
export function Answer({ query, scope, hasHits }) {
  const [{ draft, checked, problem }, setState] = useState({});
  useEffect(() => {
    const stop = new AbortController();
    let text = '';
    const take = (/** @type {{ id: number, kind: string, data: Checked & { text: string } }} */ { id, kind, data }) => {
      // After a cut, the answer begins again with its first event.
      if (kind === 'delta') text = (id === 1 ? '' : text) + data.text;
      setState(kind === 'done' ? { checked: data } : { draft: text });
    };
    const body = { question: query, ...scope, stream: true };
    follow('answer', { abort: stop.signal, body }, take).catch((error) => setState({ problem: error }));
    return () => stop.abort();
  }, []);
  if (problem) return html`<${Wrong} problem=${problem} />`;
  if (checked && hasHits) return html`<${Cited} ...${checked} closest=${[]} corrections=${[]} />`;
  // An excerpt could show withheld text.
  const place = !checked?.withheld && checked?.citations[0];
  if (checked)
    return html`<div class="beside"><div class="found whole"><${Cited} ...${checked} /></div>${place && html`<${Excerpt} place=${place} />`}</div>`;
  if (!draft) return html`<${Pending} />`;
  return html`<p class="reply quiet" dir="auto" aria-busy="true">${draft}</p><p class="small quiet">This text is not checked yet.</p>`;
}

/** The text around a citation. @param {{ place: Place }} props */
function Excerpt({ place }) {
  const content = useData((/** @type {AbortSignal} */ abort) => contentAt(place, abort)).value;
  if (!content) return null;
  const {
    text,
    marks: [{ start, end }],
  } = content;
  const span = { start: Math.max(0, start - CONTEXT_UNITS), end: Math.min(text.length, end + CONTEXT_UNITS) };
  return html`<div class="reader formatted">${span.start > 0 && '…'}${formatted(content, span)}${span.end < text.length && '…'}</div>`;
}

/** @type {(text: string, prose?: (text: string) => unknown) => unknown[]} */
const withCode = (text, prose = String) =>
  text.split(CODE).map((piece, i) => (i % 2 === 1 ? html`<code dir="ltr">${piece}</code>` : prose(piece)));

/** @param {Checked} checked */
function Cited(checked) {
  const { id, answer, citations, unsupported, confidence, answered_by: writer, fallback, withheld, notice } = checked;
  // A language model writes the numbers of its passages into the text. Other answers are the cited sentences.
  const isWritten = writer === 'model';
  const numberOf = (/** @type {Citation} */ citation) =>
    isWritten ? citation.source : citations.indexOf(citation) + 1;
  // The style sheet draws the number, so that a copy of "EUR 180" does not become "EUR 1801".
  const link = (/** @type {Citation} */ citation) =>
    html`<a class="number" href=${placeOf(citation)} aria-label="Citation ${numberOf(citation)}" data-number=${numberOf(citation)}></a>`;
  // An index in code, such as `list[1]`, is no citation.
  const written = (/** @type {string} */ text) =>
    text.split(/(`[^`\n]+`|\[\^?\d+\])/u).map((piece, i) => {
      const citation =
        i % 2 === 1 &&
        piece.startsWith('[') &&
        citations.find(({ source }) => source === Number(piece.replace(/\D/gu, '')));
      return citation ? link(citation) : piece;
    });
  const quoted = () => {
    let done = 0;
    const pieces = citations.map((citation) => {
      const start = answer.indexOf(citation.text, done);
      const from = done;
      done = start < 0 ? answer.length : start + citation.text.length;
      return [withCode(answer.slice(from, done)), link(citation)];
    });
    return [pieces, answer.slice(done)];
  };
  const percent = `${Math.round(confidence * 100)} %`;
  const refusal = citations.length === 0 && notice?.detail;
  return html`<${Corrections} corrections=${checked.corrections} />
    <p class=${answer.includes('\n') ? 'reply multiline' : 'reply'} dir="auto" role="status">${refusal || (isWritten ? withCode(answer, written) : quoted())}</p>
    ${notice && !refusal && html`<p class="remarks" role="status">${notice.detail}</p>`}
    ${
      citations.length > 0 &&
      html`<div class="quota small quiet"><${Bar} thin label="Confidence ${percent}" parts=${[[confidence, 'used']]} />
      <span>Confidence ${percent}. ${isWritten ? 'A language model wrote this.' : 'Quoted from the documents.'}</span></div>`
    }
    ${unsupported.map((claim) => html`<p class="warm">Not supported by the documents: <q>${claim}</q></p>`)}
    ${
      withheld > 0 &&
      html`<p class="warm">Passages left out, whole or in part, because a scan marks them: ${withheld}.
      ${may('jobs:read') && !isPlain() && html` <a href="#/quarantine">Review the quarantine</a>`}</p>`
    }
    ${fallback && !isPlain() && html`<p class="small quiet">Answered without the model: ${fallback}</p>`}
    <${Sources} title="Citations" sources=${citations} numberOf=${numberOf} />
    <${Sources} title="Withheld sources" sources=${checked.withheld_sources} />
    <${Sources} title="Closest passages" sources=${checked.closest} />
    ${may('documents:write') && html`<${Feedback} id=${id} />`}`;
}

/** @param {{ title: string, sources?: (Place & { text?: string })[], numberOf?: (source: Place) => number }} props */
const Sources = ({ title, sources = [], numberOf }) =>
  sources.length > 0 &&
  html`<section class="part"><h2>${title}</h2><ol class="citations">${sources.map(
    (source) => html`<li>${numberOf && html`<span class="number" data-number=${numberOf(source)}></span>`}
    <div>${linkTo(source)} ${detailsOf(source)}${source.text && html`<p dir="auto">${withCode(source.text)}</p>`}</div></li>`,
  )}</ol></section>`;

/** @param {{ id: string }} props */
function Feedback({ id }) {
  const [rating, setRating] = useState();
  const rate = (/** @type {string} */ value, /** @type {unknown} */ comment) =>
    attempt(async () => {
      await call('rateAnswer', { path: { id }, body: { rating: value, comment } });
      setRating(value);
      tell(comment ? 'The comment is stored' : 'The rating is stored');
    });
  const submit = (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    rate(rating, new FormData(event.target).get('comment'));
  };
  return html`<form class="row part" onSubmit=${submit}>
    <${Choice} label="Rating of the answer" options=${[
      ['up', 'Helpful'],
      ['down', 'Not helpful'],
    ]} value=${rating} pick=${rate} />
    ${
      rating &&
      html`<input class="field find" name="comment" aria-label="Comment" placeholder="Comment" maxlength="2000" required />
      <button class="button">Send the comment</button>`
    }</form>`;
}
