// One document. `#/documents/ID` is its current text, `…/3` shows what version 3 changed, `…/1-3` the redline between two
// versions, and `…/3/START/END` marks a place, counted in characters.
import { call, may, session } from '../api.js';
import { Filing, uploadVersion, write } from '../documents/actions.js';
import { useContent } from '../documents/content.js';
import { openDownloads } from '../documents/downloads.js';
import { searchOf } from '../documents/hits.js';
import { Redline } from '../documents/redline.js';
import { Sheet } from '../documents/sheet.js';
import { Compare, Versions, useView } from '../documents/versions.js';
import { useDraft } from '../markup/drafts.js';
import { Summary, Threads, focusText, useReview } from '../markup/review.js';
import { TheirFile } from '../markup/rounds.js';
import { Choice, Head, Loaded, attempt, html, some, tell, titleOf, useData } from '../parts.js';
import { mayOn, share } from '../people/access.js';
import { useEffect, useLayoutEffect, useRef, useState } from '../vendor.js';

/** @import { History, Version, View } from '../documents/versions.js' */
/** @import { Draft } from '../markup/composer.js' */
/** @import { Review } from '../markup/review.js' */
/** @import { Markup } from '../markup/threads.js' */
/** @typedef {{ part: string, reason: string }} Unread */
/**
 * @typedef {{ id: string, title: string | null, version: number, characters: number, collection: string | null, updated_at: string,
 *   file?: { name: string | null, bytes: number, version: number }, note?: string, unread?: Unread[], ocr?: string,
 *   restricted?: boolean, my_role?: string }} Stored
 */

const VERSIONS_MAX = 1_000;
const OCR_POLL_MS = 5_000;
const PANELS = [
  ['review', 'Review'],
  ['history', 'History'],
];

/** The notes of the server's reader on a file. @param {Stored} stored */
export const notesOf = ({ note, ocr, unread = [] }) => [
  ...(note?.split('\n') ?? []),
  ...(ocr === 'pending'
    ? ['OCR is reading the scanned pages. The document then gets another version.']
    : unread.map(({ part, reason }) => `not read: ${part}: ${reason}`)),
];

/** @param {string} id @param {AbortSignal} abort */
async function load(id, abort) {
  const path = { id };
  const stored = await call('storedDocument', { abort, path });
  const [versions, markup] = await Promise.all([
    call('documentVersions', { abort, path, query: { order: 'desc', limit: VERSIONS_MAX } }),
    call('documentMarkup', { abort, path, query: { unit: 'utf16', state: 'all' } }),
  ]);
  // The document may change between the requests, and the ranges of the markup fit only its own version.
  return { stored: { ...stored, version: markup.version }, versions: versions.data, markup };
}

/** @param {{ id: string }} props */
export default function Document({ id }) {
  const data = useData((/** @type {AbortSignal} */ abort) => load(id, abort));
  const stored = data.value?.stored;
  useEffect(() => {
    if (stored) document.title = `${titleOf(stored)} · skep`;
    const timer = stored?.ocr === 'pending' ? setInterval(data.reload, OCR_POLL_MS) : undefined;
    const refresh = () => document.hidden || data.reload();
    document.addEventListener('visibilitychange', refresh);
    return () => {
      clearInterval(timer);
      document.removeEventListener('visibilitychange', refresh);
    };
  }, [stored]);
  return html`${!data.value && data.problem && html`<${Head} title="Document" />`}
    <${Loaded} data=${data}>${(/** @type {object} */ value) => html`<${Page} ...${value} reload=${data.reload} />`}<//>`;
}

/** @param {{ stored: Stored, versions: Version[], markup: Markup, reload: () => Promise<void> }} props */
function Page({ stored, versions, markup, reload }) {
  const { id, version: newest } = stored;
  const review = useReview(stored, markup, reload);
  const { asked, show } = useView(stored);
  const [redline, setRedline] = useDraft(`${id} redline`);
  const [preview, setPreview] = useState();
  const [note, setNote] = useState();
  const editSelection = useRef();
  /** @type {View} */
  const view = (!redline && asked) || { from: newest, to: newest };
  const history = { versions, view, show };
  const isReview = !redline && view.from === newest && view.to === newest && !view.place;
  const content = useContent({ review, view, isReview, preview });
  useLayoutEffect(() => setPreview(), [newest]);
  const closeRedline = () => {
    setRedline();
    setPreview();
    focusText();
  };
  const openRedline = () => (editSelection.current ? editSelection.current() : setRedline(redline ?? {}));
  const showNew = async (/** @type {{ version: number, note?: string }} */ next) => {
    await reload();
    closeRedline();
    setNote(next.note);
    show({ from: newest, to: next.version });
    tell(next.version > newest ? `Version ${next.version} is stored` : 'The text is unchanged');
  };
  const showWritten = (/** @type {Draft} */ { action }, /** @type {number} */ to) =>
    show(action === 'edit' && view.from < view.to ? { from: view.from, to } : undefined);
  return html`<${Heading} review=${review} history=${history} openRedline=${openRedline} />
    <${Notes} notes=${notesOf({ ...stored, note })} />
    <div class=${`document ${redline ? 'editing' : ''}`}>
      <div>${view.to < newest && html`<${Older} review=${review} history=${history} showNew=${showNew} />`}
        ${isReview && html`<${Summary} review=${review} />`}
        <${Loaded} data=${content}>${() =>
          html`<${Sheet} content=${content.value} review=${review} editSelection=${editSelection} done=${showWritten}>${
            redline
              ? html`<b class=${preview ? 'warm' : ''}>${preview ? 'Preview, not stored yet' : `Version ${newest}`}</b>`
              : html`<${Compare} ...${history} />`
          }<//>`}<//></div>
      <div class="margin">${
        redline
          ? html`<${Redline} id=${id} version=${newest} draft=${redline} setDraft=${setRedline} preview=${preview} setPreview=${setPreview}
              reload=${reload} stored=${showNew} close=${closeRedline} />`
          : html`<${Panels} review=${review} history=${history} isReview=${isReview} showNew=${showNew}
              text=${content.value?.version === newest ? content.value.current : undefined} />`
      }</div></div>`;
}

/** @typedef {{ review: Review, history: History, showNew: (next: Stored) => Promise<void> }} Props */

/** A grant alone allows no upload. @param {Stored} stored */
const mayUpload = (stored) => mayOn(stored, 'editor') && may('documents:write');

/** @param {{ review: Review, history: History, openRedline: () => void }} props */
function Heading({ review, history: { versions, view, show }, openRedline }) {
  const { stored, reload } = review;
  const mayAsk = may(session.value?.operator ? 'documents:write' : 'documents:read');
  const about = [
    `Version ${stored.version}`,
    some(stored.characters, 'character'),
    stored.collection && `in ${stored.collection}`,
    stored.restricted && 'restricted',
  ];
  return html`<${Head} title=${titleOf(stored)} text=${html`<span class="about">${about.filter(Boolean).join(', ')}</span> <${Filing} review=${review} />`}>
    ${mayAsk && html`<a class="button" href=${searchOf({ kind: 'answer', only: stored.id })}>Ask</a>`}
    ${mayOn(stored, 'editor') && html`<button type="button" class="button" onClick=${openRedline}>Redline</button>`}
    ${mayOn(stored, 'owner') && html`<button type="button" class="button" onClick=${() => attempt(() => share(stored, reload))}>Share</button>`}
    <button type="button" class="button" onClick=${() => openDownloads({ review, versions, view })}>Download</button>
    ${mayUpload(stored) && html`<${TheirFile} review=${review} versions=${versions} done=${show} />`}<//>`;
}

/** @param {{ notes: string[] }} props */
const Notes = ({ notes }) =>
  notes.length > 0 &&
  html`<div class="remarks" role="status"><h2>Notes on the file</h2>
  <ul>${notes.map((line) => html`<li>${line}</li>`)}</ul></div>`;

/** @param {Props} props */
function Older({ review, history: { view, show }, showNew }) {
  const { stored } = review;
  const restore = () => attempt(async () => showNew(await write(review, 'restoreDocument', { version: view.to })));
  return html`<p class="row remarks">This is version ${view.to}. The document is now at version ${stored.version}.
    <button type="button" class="link" onClick=${() => show({ from: view.to, to: stored.version })}>Show what has changed</button>
    ${mayOn(stored, 'editor') && html`<button type="button" class="link" onClick=${restore}>Restore version ${view.to}</button>`}</p>`;
}

/** The threads or the versions. @param {Props & { isReview: boolean, text?: string }} props */
function Panels({ review, history, isReview, showNew, text }) {
  const { stored, threads, active } = review;
  const [chosen, choose] = useState('review');
  const panel = isReview && threads.length > 0 ? chosen : 'history';
  useLayoutEffect(() => choose('review'), [threads.length]);
  useLayoutEffect(() => void (active !== undefined && choose('review')), [active]);
  const pick = (/** @type {string} */ next) => {
    choose(next);
    review.activate();
    if (next === 'review') history.show();
  };
  const hint =
    mayOn(stored, 'commenter') &&
    html`<p class="quiet">Select words to ${mayOn(stored, 'editor') && 'edit them, '}suggest a change or comment.</p>`;
  const upload =
    mayUpload(stored) &&
    html`<button type="button" class="link" onClick=${() => uploadVersion(review, showNew)}>Upload a version</button>`;
  return html`${threads.length > 0 ? html`<div><${Choice} label="Beside the text" options=${PANELS} value=${panel} pick=${pick} /></div>` : hint}
    ${panel === 'review' ? html`<${Threads} review=${review} text=${text} />` : html`<${Versions} ...${history}>${upload}<//>`}`;
}
