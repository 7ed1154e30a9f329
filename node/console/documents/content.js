// Loads the text of a view, and lays its changes, suggestions and comments over it.
import { call } from '../api.js';
import { toShown } from '../markup/ranges.js';
import { placesOf } from '../markup/threads.js';
import { useData } from '../parts.js';
import { useMemo, useRef } from '../vendor.js';
import { blockFinder, merge, readable, unitAt } from './blocks.js';

/** @import { Review } from '../markup/review.js' */
/** @import { Change, Label, Stored as Block } from './blocks.js' */
/** @import { View } from './versions.js' */
/** @typedef {ReturnType<typeof contentOf>} Content */

/**
 * The last text stays in sight while the next one loads.
 * @param {{ review: Review, view: View, isReview: boolean, preview?: Change[] }} props
 */
export function useContent({ review: { stored, threads, active }, view, isReview, preview }) {
  const data = useData(
    (/** @type {AbortSignal} */ abort) => load(stored.id, view, abort),
    [view.from, view.to, view.place],
  );
  const loaded = data.value;
  const isFresh = loaded?.from === view.from && loaded.to === view.to && loaded.place === view.place;
  const usual = useMemo(() => placesOf(isReview ? threads : []), [threads, isReview]);
  // A long text takes a while to lay out, so only a suggestion that another one hides causes that.
  const isHidden =
    usual.anchors.some((/** @type {Label} */ { thread }) => thread === active) &&
    threads.some(({ id, changes }) => id === active && changes);
  const places = useMemo(() => (isHidden ? placesOf(threads, active) : usual), [usual, isHidden && active]);
  const last = useRef();
  last.current = useMemo(
    () => (isFresh ? contentOf(loaded, places, preview) : last.current),
    [loaded, isFresh, places, preview],
  );
  return { ...data, value: data.problem ? undefined : last.current };
}

/** @param {import('./hits.js').Place} place @param {AbortSignal} abort */
export const contentAt = async (place, abort) =>
  contentOf(await load(place.document_id, { from: place.version, to: place.version, place }, abort), placesOf([]));

/** @param {string} id @param {View} view @param {AbortSignal} abort */
async function load(id, view, abort) {
  const { from, to } = view;
  const [{ text }, diff, old, next] = await Promise.all([
    call('storedDocument', { abort, path: { id }, query: { text: true, version: from } }),
    from !== to && call('documentDiff', { abort, path: { id }, query: { from, to, unit: 'utf16' } }),
    layoutOf(id, from, abort),
    from === to ? undefined : layoutOf(id, to, abort),
  ]);
  return { ...view, text, old, next, changes: diff ? readable(text, diff.changes) : undefined };
}

/** All blocks of a version. @param {string} id @param {number} version @param {AbortSignal} abort */
async function layoutOf(id, version, abort) {
  /** @type {Block[]} */
  let blocks = [];
  let found = { next_start: 0, markdown: false, has_pages: false, blocks };
  while (found.next_start !== null) {
    found = await call('documentBlocks', {
      abort,
      path: { id },
      query: { version, unit: 'utf16', start: found.next_start },
    });
    blocks = blocks.concat(found.blocks);
  }
  return { ...found, blocks };
}

/** @param {Awaited<ReturnType<typeof load>>} loaded @param {ReturnType<typeof placesOf>} places @param {Change[]} [preview] */
function contentOf(loaded, places, preview) {
  const { old, next, changes, place } = loaded;
  const { text, marks } = merge(loaded.text, preview ?? changes ?? places.changes);
  const hit = place && { start: unitAt(text, place.start), end: unitAt(text, place.end) };
  if (hit) marks.push({ tag: 'mark', place: 0, ...hit });
  const foreign = marks.filter(({ tag }) => tag === (changes ? 'del' : 'ins'));
  return {
    text,
    marks,
    version: loaded.to,
    /** The shown words that `version` lacks, and its text without them. */
    foreign,
    current: [{ end: 0 }, ...foreign].map(({ end }, i) => text.slice(end, foreign[i]?.start)).join(''),
    /** The changes or the hit that the reader is led to. */
    steps: preview ?? changes ?? place,
    changes,
    anchors: places.anchors.map((anchor) => ({ ...anchor, ...toShown(foreign, anchor) })),
    cited:
      hit && old.has_pages
        ? old.blocks.filter((/** @type {Block} */ { page, start, end }) => page && start < hit.end && end > hit.start)
        : [],
    blockOf: blockFinder(marks, old.blocks, next?.blocks ?? []),
    isMarkdown: old.markdown || Boolean(next?.markdown),
  };
}
