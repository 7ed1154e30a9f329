// One suggestion or comment beside the text, with its replies and decisions.
import { isPlain } from '../api.js';
import { ask, clock, day, html, tell } from '../parts.js';
import { mayOn } from '../people/access.js';
import { useMemo } from '../vendor.js';
import { useDraft } from './drafts.js';
import { Audience, COMMENT_CHARACTERS_MAX, Lines, useRequest } from './forms.js';
import { contextOf } from './ranges.js';
import { isPending, kindOf } from './threads.js';

/** @import { Change } from '../documents/blocks.js' */
/** @import { Review } from './review.js' */
/** @import { Authored, Message, Thread } from './threads.js' */
/** @typedef {{ thread: Thread, review: Review }} Props */

const QUOTE_CHARACTERS_MAX = 160;
/** @type {Record<string, string>} */
const CLOSED = { accepted: 'Accepted', rejected: 'Rejected', resolved: 'Resolved' };

/** @param {string} text */
export function shortened(text) {
  const characters = [...(text.trim() || text.replaceAll('\n', '¶').replace(/\s/gu, '·'))];
  return characters.slice(0, QUOTE_CHARACTERS_MAX).join('') + (characters.length > QUOTE_CHARACTERS_MAX ? '…' : '');
}

/** A key is named by its first and last characters. @param {string} name */
const nameOf = (name) => (isPlain() && name.startsWith('sk_') ? 'a program' : name);

/** `text` is the current text, once it is loaded. @param {Props & { text?: string }} props */
export function ThreadItem({ thread, review, text }) {
  const { id, changes, messages } = thread;
  const isActive = review.active === id;
  const [draft, setDraft] = useDraft(`${review.stored.id} reply ${id}`);
  // The other side may be told why their change was rejected.
  const takesReply = isPending(thread) || Boolean(changes && thread.round) || Boolean(draft?.text);
  const toggle = () => review.activate(isActive ? undefined : id);
  const closeOnEscape = (/** @type {KeyboardEvent} */ { key }) => {
    if (key === 'Escape') review.close();
  };
  return html`<li id="thread-${id}" class="thread ${kindOf(thread)} ${isActive ? 'active' : ''}" onKeyDown=${closeOnEscape}>
    <button type="button" class="subject" aria-expanded=${String(isActive)} onClick=${toggle}><${Byline} ...${thread} />
      ${
        changes
          ? changes.map(
              (change) => html`<${ChangeLine} ...${change} text=${thread.state === 'open' ? text : undefined} />`,
            )
          : html`<q class="small quiet" dir="auto">${shortened(thread.quote ?? '')}</q>`
      }
      <${Status} ...${thread} /></button>
    ${isActive && thread.entered_by && !thread.round && html`<p class="small quiet">Entered by <bdi>${nameOf(thread.entered_by)}</bdi></p>`}
    ${messages.map((message) => html`<${MessageItem} key=${message.id} message=${message} thread=${thread} review=${review} />`)}
    ${isActive && html`<${Decisions} thread=${thread} review=${review} hasDraft=${Boolean(draft?.text.trim())} />`}
    ${isActive && takesReply && mayOn(review.stored, 'commenter') && html`<${Reply} thread=${thread} review=${review} draft=${draft} setDraft=${setDraft} />`}
    ${!isActive && draft?.text && html`<p class="small warm">Your reply is not sent yet.</p>`}</li>`;
}

/** @param {Authored} props */
function Byline({ author, created_at: time }) {
  const date = useMemo(() => (day(time) === day(Date.now()) ? clock(time).slice(0, 5) : day(time)), [time]);
  return html`<span class="byline"><b><bdi>${author}</bdi></b><span class="small quiet">${date}</span></span>`;
}

/** @param {Change & { old: string, text?: string }} props */
function ChangeLine({ range, old, replacement, text = '' }) {
  const { before, after } = contextOf(`${old}${replacement}`.includes('\n') ? '' : text, range);
  return html`<span dir="auto"><span class="quiet">${before}${/^\s/u.test(old || replacement) && ' '}</span>
    ${old && html`<span class="sr">deletes </span><del>${shortened(old)}</del>`}${old && replacement && ' '}
    ${replacement && html`<span class="sr">inserts </span><ins>${shortened(replacement)}</ins>`}
    <span class="quiet">${/\s$/u.test(replacement || old) && ' '}${after}</span></span>`;
}

/** @param {Thread} props */
const Status = ({ state, untracked, moved, gone, decided_by: decider }) => html`
  ${untracked && html`<span class="small warm"><b>Not tracked.</b> Their file does not mark this edit.</span>`}
  ${state === 'outdated' && html`<span class="small warm"><b>Outdated.</b> Its words have changed since.</span>`}
  ${gone && html`<span class="small warm">These words have changed since.</span>`}
  ${moved && html`<span class="small quiet">Moved to another place</span>`}
  ${CLOSED[state] && html`<span class="small quiet">${CLOSED[state]}${decider && html` by <bdi>${decider}</bdi>`}</span>`}`;

/** @param {Props & { message: Message }} props */
function MessageItem({ message, thread, review }) {
  const isFirst = message.id === thread.id;
  const isInternal = message.internal || kindOf(thread) === 'internal';
  const isTheirs = Boolean(thread.round && (isFirst || message.entered_by));
  const mayDelete = review.active === thread.id && mayOn(review.stored, message.mine ? 'commenter' : 'editor');
  const remove = () =>
    ask(
      isFirst ? 'Delete this comment and its replies?' : 'Delete this reply?',
      html`<p><q>${shortened(message.text)}</q></p>`,
      {
        act: 'Delete',
        grave: true,
        done: () => review.send('decide', { delete: [message.id] }),
      },
    );
  return html`<div class="message">${!isFirst && html`<${Byline} ...${message} />`}<p dir="auto">${message.text}</p>
    <div class="row small">${isInternal ? html`<span class="tag">Internal</span>` : html`<span class="quiet">${isTheirs ? 'From' : 'For'} the other side</span>`}
      ${mayDelete && html`<button type="button" class="link push" onClick=${remove}>Delete</button>`}</div></div>`;
}

/** A decision hides its thread, and an unsent reply with it. @param {Props & { hasDraft: boolean }} props */
function Decisions({ thread, review, hasDraft }) {
  const { run, alert } = useRequest();
  const { changes, state, mine } = thread;
  const isEditor = mayOn(review.stored, 'editor');
  const decide = (/** @type {string} */ decision) =>
    hasDraft && isPending(thread)
      ? tell('Add your reply first, or delete its text')
      : run(() => review.decide(decision, [thread]));
  const button = (
    /** @type {string} */ decision,
    /** @type {string} */ label,
  ) => html`<button type="button" key=${decision}
    class=${decision === 'accept' ? 'button main' : 'button'} onClick=${() => decide(decision)}>${label}</button>`;
  const buttons = [
    changes && state === 'open' && isEditor && button('accept', 'Accept'),
    changes && isPending(thread) && button('reject', isEditor ? 'Reject' : 'Withdraw'),
    !changes && state === 'open' && button('resolve', 'Resolve'),
    (state === 'resolved' || state === 'rejected') && button('reopen', 'Reopen'),
  ];
  return html`<div class="row">${mayOn(review.stored, mine ? 'commenter' : 'editor') && buttons}
    <button type="button" class="link small push" onClick=${review.close}>Close</button></div>${alert}`;
}

/** @param {Props & { draft?: { text: string, internal: boolean }, setDraft: (draft?: object) => void }} props */
function Reply({ thread, review, draft = { text: '', internal: true }, setDraft }) {
  const { run, alert } = useRequest();
  const submit = (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    const field = event.target.querySelector('textarea');
    run(async () => {
      await review.send('comment', { comments: [{ reply_to: thread.id, ...draft }] });
      setDraft();
      field?.focus();
      tell('The reply is added');
    });
  };
  return html`<form onSubmit=${submit}>
    <${Lines} label="Reply" required maxlength=${COMMENT_CHARACTERS_MAX} value=${draft.text} set=${(/** @type {string} */ text) => setDraft({ ...draft, text })} />
    ${draft.text && kindOf(thread) !== 'internal' && html`<${Audience} internal=${draft.internal} set=${(/** @type {boolean} */ internal) => setDraft({ ...draft, internal })} />`}
    ${alert}${draft.text && html`<div><button class="button main">Add the reply</button></div>`}</form>`;
}
