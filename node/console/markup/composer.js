// Edits, suggests or comments at the selected words. A draft names them by their range in one version.
import { Problem, call } from '../api.js';
import { REFUSALS } from '../documents/redline.js';
import { html, tell } from '../parts.js';
import { mayOn } from '../people/access.js';
import { useEffect, useLayoutEffect, useRef } from '../vendor.js';
import { Audience, COMMENT_CHARACTERS_MAX, Lines, useRequest } from './forms.js';
import { followed, narrowed } from './ranges.js';
import { focusText } from './review.js';
import { shortened } from './thread.js';

/** @import { Span } from '../documents/blocks.js' */
/** @import { Review } from './review.js' */
/** @typedef {{ version: number, range: Span, old: string, earlier?: string }} Selected `earlier` is the text that a stored change has replaced. */
/** @typedef {Selected & { action: keyof ACTIONS, replacement: string, text: string, internal: boolean, isGone?: boolean }} Draft */

const ACTIONS = {
  edit: { label: 'Edit', role: 'editor', submit: 'Change the text', done: 'The text is changed' },
  suggest: { label: 'Suggest', role: 'commenter', submit: 'Add the suggestion', done: 'The suggestion is added' },
  comment: { label: 'Comment', role: 'commenter', submit: 'Add the comment', done: 'The comment is added' },
};

const isWritten = (/** @type {Draft} */ { text, old, replacement }) => text !== '' || replacement !== old;

/** The buttons at a selection. @param {{ review: Review, selected: Selected, draft?: Draft, begin: (draft: object) => void }} props */
export function Tools({ review, selected, draft, begin }) {
  const { old, earlier } = selected;
  const button = (/** @type {string} */ label, /** @type {object} */ fields) =>
    html`<button type="button" onClick=${() => begin({ replacement: old, text: '', internal: true, ...fields, ...selected, isGone: false })}>${label}</button>`;
  const allowed = Object.entries(ACTIONS).filter(([, { role }]) => old && mayOn(review.stored, role));
  const buttons = [
    earlier !== undefined &&
      mayOn(review.stored, 'editor') &&
      button('Reject', { action: 'edit', replacement: earlier }),
    allowed.map(([action, { label }]) => button(label, { action })),
  ];
  // Pressing a button would end the selection.
  return html`<div role="group" aria-label="Selected words" onMouseDown=${(/** @type {Event} */ event) => event.preventDefault()}>
    ${draft && isWritten(draft) ? button('Move your draft here', draft) : buttons}</div>`;
}

/** @param {Review} review @param {Draft} draft */
async function store({ stored, send }, { action, version, range, old, replacement, text, internal }) {
  const common = { unit: 'utf16', if_version: version };
  if (action === 'comment') return send('comment', { ...common, comments: [{ range, old, text, internal }] });
  if (replacement === old) throw new Problem({ status: 409, detail: 'The new text is the same as the old one.' });
  const change = narrowed(range, old, replacement);
  if (action === 'suggest')
    return send('suggest', {
      ...common,
      suggestions: [{ ...change, ...(text.trim() && { comment: text, internal }) }],
    });
  const {
    documents: [result],
  } = await send('redline', { unit: 'utf16', documents: [{ id: stored.id, if_version: version, changes: [change] }] });
  if (result.reason === 'version_conflict') throw new Problem({ status: 412 });
  if (result.reason)
    throw new Problem({ status: 409, detail: REFUSALS[result.reason] ?? result.reason.replaceAll('_', ' ') });
  return result;
}

/** Moves a draft along with its words when the document gets a new version. @param {Review} review @param {Draft} draft @param {(fields: object) => void} update */
function useFollowing({ stored: { id, version } }, draft, update) {
  const latest = useRef();
  latest.current = update;
  useEffect(() => {
    if (draft.version >= version) return undefined;
    let isWanted = true;
    call('documentDiff', { path: { id }, query: { from: draft.version, to: version, unit: 'utf16' } })
      .then(
        ({ changes }) => followed(draft.range, changes),
        () => undefined,
      )
      .then((range) => isWanted && latest.current(range ? { range, version, isGone: false } : { isGone: true }));
    return () => (isWanted = false);
  }, [version, draft.version]);
}

/** @param {{ review: Review, draft: Draft, setDraft: (draft?: Draft) => void, done: (draft: Draft, version: number) => void }} props */
export function Composer({ review, draft, setDraft, done }) {
  const { action, old, replacement, text, internal, isGone } = draft;
  const { run, alert } = useRequest();
  const form = useRef();
  const set = (/** @type {string} */ field) => (/** @type {unknown} */ value) => setDraft({ ...draft, [field]: value });
  useFollowing(review, draft, (fields) => setDraft({ ...draft, ...fields }));
  useLayoutEffect(() => {
    const field = form.current.querySelector('textarea');
    field.focus({ preventScroll: true });
    if (!isWritten(draft)) field.select();
  }, [action, old]);
  useEffect(() => void form.current.scrollIntoView({ block: 'nearest' }), [action, old]);
  const close = () => {
    setDraft();
    focusText();
  };
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    run(async () => {
      const { version } = await store(review, draft);
      close();
      done(draft, version);
      tell(ACTIONS[action].done);
    });
  };
  return html`<form aria-label=${ACTIONS[action].label} ref=${form} onSubmit=${submit}
      onKeyDown=${(/** @type {KeyboardEvent} */ { key }) => key === 'Escape' && !isWritten(draft) && close()}>
    <p><b>${ACTIONS[action].label}</b> ${old && html`<q class="quiet" dir="auto">${shortened(old)}</q>`}</p>
    ${action !== 'comment' && html`<${Lines} label="New text" placeholder="Empty deletes the words" value=${replacement} set=${set('replacement')} />`}
    ${
      action !== 'edit' &&
      html`<${Lines} label=${action === 'comment' ? 'Your comment' : 'Reason (optional)'} required=${action === 'comment'}
      maxlength=${COMMENT_CHARACTERS_MAX} value=${text} set=${set('text')} />`
    }
    ${(action === 'comment' || text) && html`<${Audience} internal=${internal} set=${set('internal')} />`}
    ${isGone ? html`<p class="warm" role="alert">These words have changed. Select the new place of your draft.</p>` : alert}
    <div class="row"><button class="button main" disabled=${isGone}>${ACTIONS[action].submit}</button>
      <button type="button" class="button" onClick=${close}>Cancel</button></div></form>`;
}
