// The suggestions and comments of a document as one list, and their places in its text.
import { overlaps } from './ranges.js';

/** @import { Change, Span } from '../documents/blocks.js' */
/** @typedef {{ author: string, entered_by?: string, created_at: string, mine: boolean }} Authored */
/** @typedef {Authored & { id: number, text: string, internal: boolean }} Message */
/** @typedef {{ number: number, base_version: number, file_name?: string, received_at: string, notes: string[] }} Round */
/**
 * A suggestion, which has `changes`, or a comment.
 * @typedef {Authored & { id: number, state: string, range: Span, messages: Message[], round?: number, changes?: (Change & { old: string })[],
 *   untracked?: boolean, moved?: boolean, decided_by?: string, quote?: string, gone?: boolean, resolved?: boolean }} Thread
 */
/** @typedef {{ version: number, suggestions: Thread[], comments: Thread[], rounds: Round[] }} Markup */

/** In the order of the text. @param {Markup} markup @returns {Thread[]} */
export const threadsOf = ({ suggestions, comments }) =>
  [
    ...suggestions.map((one) => ({ ...one, range: one.changes?.[0]?.range ?? { start: 0, end: 0 } })),
    ...comments.map((one) => ({ ...one.messages[0], ...one, state: one.resolved ? 'resolved' : 'open' })),
  ].sort((a, b) => a.range.start - b.range.start || a.id - b.id);

/** @param {Thread} thread */
export const isPending = ({ state }) => state === 'open' || state === 'outdated';

/** @param {Thread} thread */
export function kindOf({ changes, state, untracked, messages }) {
  if (!changes) return messages[0]?.internal ? 'internal' : 'shared';
  if (state === 'outdated') return state;
  return untracked ? 'untracked' : 'suggested';
}

/**
 * The changes to show in the text, and the anchors of the other threads. Of two suggestions for the same words only
 * one fits into the text, and the active one goes first.
 * @param {Thread[]} threads @param {number} [active]
 */
export function placesOf(threads, active) {
  /** @type {Change[]} */
  const changes = [];
  const anchors = [];
  for (const thread of threads.filter(isPending).sort((a, b) => Number(b.id === active) - Number(a.id === active))) {
    const label = { thread: thread.id, kind: kindOf(thread) };
    const own = (thread.state === 'open' && thread.changes) || [];
    const fits = own.length > 0 && !own.some(({ range }) => changes.some((other) => overlaps(range, other.range)));
    if (fits) changes.push(...own.map((change) => ({ ...change, ...label })));
    else anchors.push({ ...thread.range, ...label });
  }
  changes.sort(
    (a, b) => a.range.start - b.range.start || a.range.end - b.range.end || Number(a.thread) - Number(b.thread),
  );
  return { changes, anchors };
}
