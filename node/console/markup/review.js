// The review of a document: the list of its threads, the active one, and the decisions on them.
import { call } from '../api.js';
import { ask, html, n, some, tell } from '../parts.js';
import { mayOn } from '../people/access.js';
import { useEffect, useLayoutEffect, useMemo, useState } from '../vendor.js';
import { ThreadItem } from './thread.js';
import { isPending, threadsOf } from './threads.js';

/** @import { Stored } from '../pages/document.js' */
/** @import { Markup, Thread } from './threads.js' */
/** @typedef {ReturnType<typeof useReview>} Review */

/** @type {Record<string, string>} */
const DECIDED = { accept: 'accepted', reject: 'rejected', resolve: 'resolved', reopen: 'reopened' };

const focus = (/** @type {string} */ selector) =>
  /** @type {HTMLElement | null} */ (document.querySelector(selector))?.focus({ preventScroll: true });
export const focusText = () => focus('.reader');

/** @param {Stored} stored @param {Markup} markup @param {() => Promise<void>} reload */
export function useReview(stored, markup, reload) {
  /** @type {[number | undefined, (id?: number) => void]} */
  const [active, activate] = useState();
  /** @type {Thread[]} */
  const threads = useMemo(() => threadsOf(markup), [markup]);
  const pending = threads.filter(isPending);
  /** A refusal often means that the page is out of date, so it reloads then too. */
  const send = (/** @type {string} */ route, /** @type {object} */ body) =>
    call(route, { path: { id: stored.id }, body }).finally(reload);
  const decide = async (/** @type {string} */ decision, /** @type {Thread[]} */ decided) => {
    const [first] = decided;
    await send('decide', { [decision]: decided.map(({ id }) => id) });
    tell(`${some(decided.length, first.changes ? 'suggestion' : 'comment')} ${DECIDED[decision]}`);
    // The next thread gets the focus but stays closed, so that a double click cannot decide it.
    const next = pending.slice(pending.indexOf(first)).find((one) => !decided.includes(one));
    focus(next && decision !== 'reopen' ? `#thread-${next.id} .subject` : '.reader');
    activate();
  };
  const close = () => {
    focus(`#thread-${active} .subject`);
    activate();
  };
  return { stored, threads, pending, rounds: markup.rounds, active, activate, close, reload, send, decide };
}

/** Scrolls the margin so that a thread is level with its words, as far as it stays in sight. @param {unknown} id */
function align(id) {
  const margin = document.querySelector('.margin');
  const box = document.getElementById(`thread-${id}`)?.getBoundingClientRect();
  if (!margin || !box) return;
  const frame = margin.getBoundingClientRect();
  const words = document.querySelector(`.reader [data-threads~="${id}"]`)?.getBoundingClientRect() ?? box;
  const lowest = Math.min(frame.bottom, innerHeight) - box.height;
  margin.scrollTop += box.top - Math.max(frame.top, Math.min(words.top, lowest));
}

function followText() {
  if (scrollY === 0) return document.querySelector('.margin')?.scrollTo(0, 0);
  const first = [...document.querySelectorAll('.reader [data-threads]')].find(
    (words) => words.getBoundingClientRect().top > 0,
  );
  return align(first?.getAttribute('data-threads')?.split(' ')[0]);
}

/** @param {{ review: Review, text?: string }} props */
export function Threads({ review, text }) {
  const { threads, pending, active } = review;
  const closed = threads.filter((thread) => !isPending(thread));
  const [showsClosed, setShowsClosed] = useState(false);
  useLayoutEffect(() => focus(`#thread-${active} .subject`), [active]);
  useEffect(() => {
    if (active !== undefined) return align(active);
    addEventListener('scroll', followText);
    return () => removeEventListener('scroll', followText);
  }, [active]);
  const items = (/** @type {Thread[]} */ list) =>
    list.map((thread) => html`<${ThreadItem} key=${thread.id} thread=${thread} review=${review} text=${text} />`);
  return html`<section class="threads" aria-label="Suggestions and comments">
    ${pending.length > 0 ? html`<ol>${items(pending)}</ol>` : html`<p class="quiet">Nothing waits for a decision.</p>`}
    ${
      closed.length > 0 &&
      html`<button type="button" class="link" aria-expanded=${String(showsClosed)}
      onClick=${() => setShowsClosed(!showsClosed)}>${n(closed.length)} decided or resolved</button>`
    }
    ${showsClosed && html`<ol>${items(closed)}</ol>`}</section>`;
}

/** What waits for a decision, and what a reader of the text would miss. @param {{ review: Review }} props */
export function Summary({ review }) {
  const { stored, pending, rounds } = review;
  const suggestions = pending.filter(({ changes }) => changes);
  const open = suggestions.filter(({ state }) => state === 'open');
  const comments = pending.filter(({ changes }) => !changes);
  const untracked = suggestions.filter((one) => one.untracked);
  const outdated = suggestions.filter(({ state }) => state === 'outdated');
  const round = rounds.at(-1);
  const stepper = (/** @type {Thread[]} */ list, /** @type {string} */ noun, tone = '') => {
    const next = list[(list.findIndex(({ id }) => id === review.active) + 1) % list.length];
    return (
      next &&
      html`<button type="button" class="link ${tone}" onClick=${() => review.activate(next.id)}>${some(list.length, noun)}</button>`
    );
  };
  return html`${
    round &&
    round.notes.length > 0 &&
    html`<div class="remarks" role="status"><h2>Also in <bdi>${round.file_name ?? 'their file'}</bdi></h2>
      <ul>${round.notes.map((line) => html`<li>${line}</li>`)}</ul></div>`
  }
    ${
      pending.length > 0 &&
      html`<div class="row waiting">${stepper(suggestions, 'suggestion')}${stepper(comments, 'comment')}
      ${stepper(untracked, 'untracked edit', 'warm')}${stepper(outdated, 'outdated suggestion', 'warm')}
      ${
        suggestions.length > 1 &&
        mayOn(stored, 'editor') &&
        html`<span class="row push">
        ${open.length > 0 && html`<button type="button" class="button" onClick=${() => acceptAll(review, open)}>Accept all</button>`}
        <button type="button" class="button" onClick=${() => rejectAll(review, suggestions)}>Reject all</button></span>`
      }</div>`
    }`;
}

/** @param {Review} review @param {Thread[]} open */
function acceptAll(review, open) {
  const untracked = open.filter((one) => one.untracked).length;
  const body = html`<p>The text gets one new version with all of them.</p>
    ${untracked > 0 && html`<p class="warm">This includes ${some(untracked, 'edit')} that the other side did not track.</p>`}`;
  ask(`Accept ${some(open.length, 'suggestion')}?`, body, {
    act: 'Accept all',
    done: () => review.decide('accept', open),
  });
}

/** @param {Review} review @param {Thread[]} suggestions */
const rejectAll = (review, suggestions) =>
  ask(
    `Reject ${some(suggestions.length, 'suggestion')}?`,
    html`<p>The text stays as it is. You can reopen each of them.</p>`,
    {
      act: 'Reject all',
      done: () => review.decide('reject', suggestions),
    },
  );
