// The form that redlines a document. A dry run shows the changes in the text before they can be stored.
import { call } from '../api.js';
import { Field, Select, Wrong, html, some } from '../parts.js';
import { useLayoutEffect, useRef, useState } from '../vendor.js';

/** @import { Change } from './blocks.js' */
/** @typedef {{ keys?: number[], values?: Record<string, string> }} Draft The changes of the form, and its fields by name. */

const AUTHOR = 'skep.author';
const PLACES = [
  ['unique', 'The only occurrence'],
  ['all', 'Every occurrence'],
  ['numbered', 'One occurrence, by number'],
];
/** @type {Record<string, string>} */
export const REFUSALS = {
  target_missing:
    'The document lacks this text, has it less often, or has it only inside a word. “Plain” shows its exact characters.',
  target_ambiguous: 'This text occurs more than once. Add words to it, or choose the occurrences.',
  overlap: 'It overlaps another change.',
  version_conflict: 'The document has got a newer version, which is shown now. Preview the changes again.',
  too_large: 'The text or the number of changes would be too large.',
  forbidden: 'Your role does not allow changes to this document.',
  not_found: 'The document was deleted.',
};

/** The fields that describe a new version. @param {{ author?: string | null, comment?: string }} props */
export const Remark = ({
  author,
  comment,
}) => html`<${Field} label="Note on the version" name="comment" maxlength="2000" defaultValue=${comment ?? ''} />
  <${Field} label="Author" name="author" maxlength="200" defaultValue=${author ?? ''} />`;

/** Reads the fields of `Remark`. @param {FormData} form */
export const remarkOf = (form) => ({
  author: String(form.get('author')).trim() || undefined,
  comment: form.get('comment') || undefined,
});

/** @param {FormData} form @param {number} key */
function changeOf(form, key) {
  const value = (/** @type {string} */ name) => form.get(`${name}-${key}`);
  const where = String(value('where'));
  const choice = where === 'numbered' ? { occurrence: Number(value('occurrence')) } : { [where]: true };
  const target = {
    text: value('text'),
    ...choice,
    whole_words: Boolean(value('words')),
    loose: Boolean(value('loose')),
  };
  return { target, replacement: value('new') };
}

/** @param {{ id: number, legend: string | false, values: Record<string, string>, remove: () => void }} props */
function ChangeFields({ id, legend, values, remove }) {
  const value = (/** @type {string} */ name) => values[`${name}-${id}`];
  const where = value('where') ?? 'unique';
  const isTicked = (/** @type {string} */ name) => !value('where') || Boolean(value(name));
  const first = useRef();
  useLayoutEffect(() => first.current.focus(), []);
  return html`<fieldset>${legend && html`<legend>${legend} <button type="button" class="link" onClick=${remove}>Remove</button></legend>`}
    <label><span>Text to replace</span><textarea class="field" name="text-${id}" rows="2" dir="auto" required value=${value('text')} ref=${first} /></label>
    <label><span>New text</span><textarea class="field" name="new-${id}" rows="2" dir="auto" placeholder="Empty deletes the text" value=${value('new')} /></label>
    <${Select} label="Where" name="where-${id}" options=${PLACES} value=${where} />
    ${where === 'numbered' && html`<${Field} label="Number of the occurrence" name="occurrence-${id}" type="number" min="1" defaultValue=${value('occurrence') ?? 1} required />`}
    <div class="row"><label class="row"><input type="checkbox" name="words-${id}" defaultChecked=${isTicked('words')} />Whole words</label>
      <label class="row"><input type="checkbox" name="loose-${id}" defaultChecked=${isTicked('loose')} />Any spacing or quotes</label></div></fieldset>`;
}

/**
 * @param {{ id: string, version: number, draft: Draft, setDraft: (draft: Draft) => void, preview?: Change[], setPreview: (changes?: Change[]) => void,
 *   reload: () => void, stored: (next: { version: number }) => void, close: () => void }} props
 */
export function Redline({ id, version, draft, setDraft, preview, setPreview, reload, stored, close }) {
  const { keys = [0], values = {} } = draft;
  const [problem, setProblem] = useState(null);
  const [isBusy, setBusy] = useState(false);
  const edits = useRef(0);
  const element = useRef();
  const save = (/** @type {number[]} */ next) =>
    setDraft({
      keys: next,
      values: /** @type {Draft['values']} */ (Object.fromEntries(new FormData(element.current))),
    });
  const edit = (/** @type {number[]} */ next) => {
    edits.current += 1;
    save(next);
    setPreview();
  };
  const submit = async (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    if (isBusy) return;
    const form = new FormData(event.target);
    const documents = [{ id, if_version: version, changes: keys.map((key) => changeOf(form, key)) }];
    const editsBefore = edits.current;
    setBusy(true);
    setProblem(null);
    try {
      const body = { documents, ...remarkOf(form), unit: 'utf16', dry_run: !preview };
      sessionStorage.setItem(AUTHOR, body.author ?? '');
      const [result] = (await call('redline', { body })).documents;
      if (result.reason) {
        const title =
          keys.length > 1 && result.change !== undefined
            ? `Change ${result.change + 1} was refused`
            : 'Nothing was changed';
        setProblem({ title, message: REFUSALS[result.reason] ?? result.reason.replaceAll('_', ' ') });
        setPreview();
        if (result.reason === 'version_conflict') reload();
      } else if (result.status === 'unchanged') setProblem({ message: 'These changes leave the text as it is.' });
      else if (preview) await stored(result);
      else if (editsBefore === edits.current) setPreview(result.diff);
    } catch (error) {
      setProblem(error);
    }
    setBusy(false);
  };
  return html`<form class="redline" aria-label="Redline" ref=${element} onInput=${() => save(keys)} onSubmit=${submit}><h2>Redline</h2>
    <div onInput=${() => edit(keys)}>${keys.map(
      (
        key,
        i,
      ) => html`<${ChangeFields} key=${key} id=${key} legend=${keys.length > 1 && `Change ${i + 1}`} values=${values}
        remove=${() => edit(keys.filter((other) => other !== key))} />`,
    )}</div>
    <button type="button" class="link" onClick=${() => edit([...keys, Math.max(...keys) + 1])}>Add a change</button>
    <${Remark} author=${values.author ?? sessionStorage.getItem(AUTHOR)} comment=${values.comment} />
    <div class="actions">${problem && html`<${Wrong} problem=${problem} />`}
    <div class="row"><button class="button main">${preview ? `Store ${some(preview.length, 'change')}` : 'Preview'}</button>
      <button type="button" class="button" onClick=${close}>Cancel</button></div></div></form>`;
}
