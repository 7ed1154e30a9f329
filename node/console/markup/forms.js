// What the forms of a document share: their requests, their errors in plain words, and the choice of who reads a comment.
import { Problem, Unreachable } from '../api.js';
import { Choice, html } from '../parts.js';
import { inPlainWords } from '../plain.js';
import { useRef, useState } from '../vendor.js';

export const COMMENT_CHARACTERS_MAX = 10_000;
const CHANGED = 'Somebody has just changed the document. Check the new text, and try again.';
const AUDIENCES = [
  [true, 'Internal'],
  [false, 'For the other side'],
];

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
      setFailure('status' in problem && problem.status === 412 ? CHANGED : inPlainWords(problem));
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
export const Audience = ({
  internal,
  set,
}) => html`<div><${Choice} label="Who reads it" options=${AUDIENCES} value=${internal} pick=${set} />
  <p class="small quiet">${internal ? 'For you and the editors. It stays out of the Word file.' : 'It goes out with the Word file.'}</p></div>`;
