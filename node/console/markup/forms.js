// What the forms of a document share: their requests, their errors in plain words, and the choice of who reads a comment.
import { Problem, Unreachable } from '../api.js';
import { Choice, html } from '../parts.js';
import { useRef, useState } from '../vendor.js';

export const COMMENT_CHARACTERS_MAX = 10_000;
/** @type {Record<number, string>} */
const REASONS = {
  403: 'Your role on this document does not allow this.',
  404: 'The document was deleted, or is no longer shared with you.',
  412: 'Somebody has just changed the document. Check the new text, and try again.',
  429: 'A limit of your plan is reached. Try again later.',
};
const AUDIENCES = [[true, 'Internal'], [false, 'For the other side']];

/** @param {Error & { status?: number }} problem */
export function inPlainWords(problem) {
  const { status = 0, message } = problem;
  if (problem instanceof Unreachable || status >= 500) return 'The server did not answer. Check whether this was saved, and try again.';
  return REASONS[status] ?? `${message[0].toUpperCase()}${message.slice(1).replace(/\.?$/u, '.')}`;
}

/** Runs one request at a time. `alert` says why the last one has failed. */
export function useRequest() {
  const [failure, setFailure] = useState('');
  const isBusy = useRef(false);
  const run = async (/** @type {() => Promise<unknown>} */ work) => {
    if (isBusy.current) return;
    isBusy.current = true;
    setFailure('');
    try {
      await work();
    } catch (problem) {
      if (!(problem instanceof Problem || problem instanceof Unreachable)) throw problem;
      setFailure(inPlainWords(problem));
    } finally {
      isBusy.current = false;
    }
  };
  return { run, alert: failure && html`<p class="bad" role="alert">${failure}</p>` };
}

/** Ctrl Enter sends its form. @param {{ label: string, set: (text: string) => void }} props */
export function Lines({ label, set, ...props }) {
  const send = (/** @type {KeyboardEvent & { target: HTMLTextAreaElement }} */ event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) event.target.form?.requestSubmit();
  };
  return html`<label><span class="small quiet">${label}</span><textarea class="field" rows="2" dir="auto" ...${props} onKeyDown=${send}
    onInput=${(/** @type {{ target: HTMLTextAreaElement }} */ { target }) => set(target.value)} /></label>`;
}

/** @param {{ internal: boolean, set: (internal: boolean) => void }} props */
export const Audience = ({ internal, set }) => html`<div><${Choice} label="Who reads it" options=${AUDIENCES} value=${internal} pick=${set} />
  <p class="small quiet">${internal ? 'For you and the editors. No file has it.' : 'It goes out with the Word file.'}</p></div>`;
