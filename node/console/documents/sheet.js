// The text of a document as something to work on: what a press or a selection in it leads to.
import { Composer, Tools } from '../markup/composer.js';
import { useDraft } from '../markup/drafts.js';
import { toCurrent, toShown, trimmed } from '../markup/ranges.js';
import { Finder, Floating, useSelection } from '../markup/selection.js';
import { html } from '../parts.js';
import { mayOn } from '../people/access.js';
import { useLayoutEffect, useState } from '../vendor.js';
import { Pages } from './original.js';
import { Text } from './text.js';

/** @import { Draft } from '../markup/composer.js' */
/** @import { Review } from '../markup/review.js' */
/** @import { Span } from './blocks.js' */
/** @import { Content } from './content.js' */

/** The range of a stored change in the newer text, and the words that it has replaced. @param {Content} content @param {number} place */
function changeAt({ text, marks, foreign }, place) {
  const own = marks.filter((mark) => mark.place === place);
  const range = toCurrent(foreign, own[own.length - 1]);
  return { range, earlier: own[0].tag === 'del' ? text.slice(own[0].start, own[0].end) : '' };
}

/**
 * `editSelection` gets the function that edits the selected words, while there are any.
 * @param {{ content: Content, review: Review, editSelection: { current: unknown }, done: (draft: Draft, version: number) => void, children: unknown }} props
 */
export function Sheet({ content, review, editSelection, done, children }) {
  const { version, current, foreign, cited, changes } = content;
  const { stored, active } = review;
  const [draft, setDraft] = useDraft(`${stored.id} selection`);
  const [lastSelected, setSelected] = useState();
  const [target, setTarget] = useState();
  const selected = lastSelected?.version === version ? lastSelected : undefined;
  const mayWrite = version === stored.version && mayOn(stored, 'commenter');
  const select = (/** @type {Span | undefined} */ range, fields = {}) =>
    setSelected(range && { version, range, old: current.slice(range.start, range.end), ...fields });
  const reveal = (/** @type {Span | undefined} */ range) => range && setTarget(toShown(foreign, range));
  const draftRange = draft?.version === version ? draft.range : undefined;
  useSelection((span) => select(span && trimmed(current, toCurrent(foreign, span))));
  useLayoutEffect(() => void reveal(review.threads.find(({ id }) => id === active)?.range), [active]);
  useLayoutEffect(() => void reveal(draftRange), [draft?.old]);
  const begin = (/** @type {object} */ next) => {
    getSelection()?.removeAllRanges();
    setSelected();
    review.activate();
    setDraft(next);
  };
  editSelection.current =
    selected &&
    mayWrite &&
    !draft &&
    (() => begin({ ...selected, action: 'edit', replacement: selected.old, text: '' }));
  const press = (/** @type {{ target: HTMLElement }} */ { target: { dataset } }) => {
    if (!getSelection()?.isCollapsed) return;
    // Each further press goes to the next thread on the same words.
    const ids = dataset.threads?.split(' ').map(Number) ?? [];
    review.activate(ids[(ids.indexOf(Number(active)) + 1) % ids.length]);
    const change = changes && dataset.place && changeAt(content, Number(dataset.place));
    // The browser reports the end of the last selection after the press.
    if (change) setTimeout(() => select(change.range, change));
  };
  const find = (/** @type {Span | undefined} */ range) => {
    select(range);
    reveal(range);
  };
  const overlay = html`${
    selected &&
    html`<${Floating} name="selected" span=${toShown(foreign, selected.range)}>
      ${mayWrite && html`<${Tools} review=${review} selected=${selected} draft=${draft} begin=${begin} />`}<//>`
  }
    ${
      draft &&
      html`<${Floating} name="draft" span=${draftRange && toShown(foreign, draftRange)}>
      <${Composer} key=${draft.old} review=${review} draft=${draft} setDraft=${setDraft} done=${done} /><//>`
    }`;
  const pages = cited.length > 0 && html`<${Pages} id=${stored.id} version=${version} blocks=${cited} />`;
  return html`<div class="sheet"><${Text} content=${content} pages=${pages} active=${active} target=${target} press=${press} overlay=${overlay}
    finder=${html`<${Finder} text=${current} select=${find} />`}>${children}${changes?.length === 0 && html`<span class="quiet">The texts are equal.</span>`}<//></div>`;
}
