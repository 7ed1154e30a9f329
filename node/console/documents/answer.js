// The answer to a question: its text while it arrives, then the checked text with numbered citations, and its rating.
import { call, follow, may } from '../api.js';
import { Bar, Choice, Pending, Wrong, attempt, html, tell } from '../parts.js';
import { useEffect, useState } from '../vendor.js';
import { locationOf } from './original.js';

/** @typedef {{ document_id: string, version: number, start: number, end: number }} Place */
/** @typedef {Place & { title: string | null, text: string, source: number, page?: number }} Citation */
/**
 * @typedef {{ id: string, answer: string, citations: Citation[], unsupported: string[], confidence: number,
 *   answered_by: string, fallback?: string, withheld: number }} Checked
 */

/** The address of a place in one version of a document. @param {Place} place */
export const placeOf = ({ document_id: id, version, start, end }) => `#/documents/${id}/${version}/${start}/${end}`;

/** @param {{ query: string, collection?: string }} props */
export function Answer({ query, collection }) {
  const [{ draft, checked, problem }, setState] = useState({});
  useEffect(() => {
    const stop = new AbortController();
    let text = '';
    const take = (/** @type {{ id: number, kind: string, data: Checked & { text: string } }} */ { id, kind, data }) => {
      // After a cut, the answer begins again with its first event.
      if (kind === 'delta') text = (id === 1 ? '' : text) + data.text;
      setState(kind === 'done' ? { checked: data } : { draft: text });
    };
    const body = { question: query, collection, stream: true };
    follow('answer', { abort: stop.signal, body }, take).catch((error) => setState({ problem: error }));
    return () => stop.abort();
  }, []);
  if (problem) return html`<${Wrong} problem=${problem} />`;
  if (checked) return html`<${Cited} ...${checked} />`;
  if (!draft) return html`<${Pending} />`;
  return html`<p class="reply quiet" dir="auto" aria-busy="true">${draft}</p><p class="small quiet">This text is not checked yet.</p>`;
}

/** @param {Checked} answer */
function Cited({ id, answer, citations, unsupported, confidence, answered_by: writer, fallback, withheld }) {
  // A language model writes the numbers of its passages into the text. Other answers are the cited sentences.
  const isWritten = writer === 'model';
  const numberOf = (/** @type {Citation} */ citation) => (isWritten ? citation.source : citations.indexOf(citation) + 1);
  const link = (/** @type {Citation} */ citation) =>
    html`<a class="number" href=${placeOf(citation)} aria-label="Citation ${numberOf(citation)}">${numberOf(citation)}</a>`;
  const written = () =>
    answer.split(/(\[\^?\d+\])/u).map((piece, i) => {
      const citation = i % 2 === 1 && citations.find(({ source }) => source === Number(piece.replace(/\D/gu, '')));
      return citation ? link(citation) : piece;
    });
  const quoted = () => {
    let done = 0;
    const pieces = citations.map((citation) => {
      const start = answer.indexOf(citation.text, done);
      const from = done;
      done = start < 0 ? answer.length : start + citation.text.length;
      return [answer.slice(from, done), link(citation)];
    });
    return [pieces, answer.slice(done)];
  };
  const percent = `${Math.round(confidence * 100)} %`;
  return html`<p class="reply" dir="auto" role="status">${isWritten ? written() : quoted()}</p>
    ${citations.length > 0 && html`<div class="quota small quiet"><${Bar} thin label="Confidence ${percent}" parts=${[[confidence, 'used']]} />
      <span>Confidence ${percent}. ${isWritten ? 'A language model wrote this.' : 'Quoted from the documents.'}</span></div>`}
    ${unsupported.map((claim) => html`<p class="warm">Not supported by the documents: <q>${claim}</q></p>`)}
    ${withheld > 0 && html`<p class="warm">Passages left out because a scan finds an attack in them: ${withheld}</p>`}
    ${fallback && html`<p class="small quiet">Answered without the model: ${fallback}</p>`}
    ${citations.length > 0 && html`<section class="part"><h2>Citations</h2><ol class="citations">${citations.map(
      (citation) => html`<li><span class="number">${numberOf(citation)}</span><div>
        <a href=${placeOf(citation)}><bdi>${citation.title || citation.document_id}</bdi></a> <span class="small quiet">version ${citation.version}${locationOf(citation) && html`, <bdi>${locationOf(citation)}</bdi>`}</span>
        <p dir="auto">${citation.text}</p></div></li>`,
    )}</ol></section>`}
    ${may('documents:write') && html`<${Feedback} id=${id} />`}`;
}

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
    <${Choice} label="Rating of the answer" options=${[['up', 'Helpful'], ['down', 'Not helpful']]} value=${rating} pick=${rate} />
    ${rating && html`<input class="field find" name="comment" aria-label="Comment" placeholder="Comment" maxlength="2000" required />
      <button class="button">Send the comment</button>`}</form>`;
}
