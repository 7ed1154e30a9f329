// Search in the documents of a tenant. All fields are in the address, so a search can be linked.
import { call, inUnits, isPlain, may, session } from '../api.js';
import { Answer } from '../documents/answer.js';
import { Names, useCollections } from '../documents/collections.js';
import { Corrections, Passage, placeOf, searchOf } from '../documents/hits.js';
import { Blank, Choice, Head, Loaded, Wrong, html, some, titleOf, useData } from '../parts.js';
import { useState } from '../vendor.js';

const KINDS = {
  all: { name: 'All', hint: 'Words, a title or a question', Results: All },
  passages: { name: 'Passages', hint: 'Describe what you look for', Results: Passages },
  words: { name: 'Exact words', hint: 'word "a phrase" prefix* fuzzy~1 this OR that -without', Results: Words },
  answer: { name: 'Answer', hint: 'Ask a question', Results: Answer },
};
const CONTEXT_CHARACTERS = 90;
const FILTER_EXAMPLE = '{"year": {"$gte": 2025}}';
const TITLES_MAX = 5;
const QUESTION = /[?？؟]$|^(?:who|whose|what|when|where|which|why|how|is|are|does|do|can|must)\s+\S+\s+\S/iu;
const PHRASE = /^["“„]([^"“”]*[\p{L}\p{N}][^"“”]*)["“”]$/u;

/** An answer may store a conversation, so an operator who only reads cannot ask for one. */
const mayAsk = () => !session.value.operator || may('documents:write');

export default function Search({ rest: [asked, query = '', collection = '', filter = '', facet = '', only = ''] }) {
  const kind = Object.hasOwn(KINDS, asked) ? asked : 'all';
  const shown = { kind, query, collection, filter, facet, only };
  const [typed, setTyped] = useState(shown);
  const indexes = useData((abort) => !isPlain() && call('indexes', { abort }), [], 5_000);
  const collections = useCollections();
  const go = (changed) => {
    location.hash = searchOf({ ...typed, ...changed });
  };
  const submit = (event) => {
    event.preventDefault();
    go();
  };
  const bound = (name) => ({ value: typed[name], onInput: (event) => setTyped({ ...typed, [name]: event.target.value }) });
  const scope = { collection: collection || undefined, filter: filter ? objectOf(filter) : undefined, document_ids: only ? [only] : undefined };
  const narrow = (value) => go({ ...shown, filter: JSON.stringify(narrowed(scope.filter, facet, value)) });
  const kinds = Object.entries(KINDS).filter(([key]) => key !== 'answer' || mayAsk());
  return html`<${Head} title="Search" text=${!isPlain() && (indexes.value ? progress(indexes.value.data) : '\u00A0')} />
    <form class="search" onSubmit=${submit}><div class="row filters">
        ${!isPlain() && html`<${Choice} label="Kind of search" options=${kinds.map(([key, { name }]) => [key, name])} value=${kind} pick=${(to) => go({ kind: to })} />`}
        <input class="field query" type="search" aria-label="Query" dir="auto" placeholder=${KINDS[kind].hint} ...${bound('query')} />
        <button type="submit" class="button main">${kind === 'answer' ? 'Ask' : 'Search'}</button></div>
      ${!isPlain() && html`<div class="row filters"><input class="field within" aria-label="Collection" placeholder="Any collection" list="collections" ...${bound('collection')} />
        <input class="field query" aria-label="Filter" placeholder="Filter, such as ${FILTER_EXAMPLE}" spellcheck=${false} ...${bound('filter')} />
        ${kind === 'passages' && html`<input class="field within" aria-label="Count by field" placeholder="Count by field" ...${bound('facet')} />`}</div>`}
      <${Names} collections=${collections.value} /></form>
    ${isPlain() && (collection || filter) && html`<p class="row remarks">Only in ${collection || 'some documents'}
      <button type="button" class="link" onClick=${() => go({ collection: '', filter: '' })}>Search everywhere</button></p>`}
    ${only && html`<${Only} id=${only} widen=${() => go({ only: '' })} />`}
    ${scope.filter === null
      ? html`<${Wrong} problem=${{ message: `The filter must be a JSON object, such as ${FILTER_EXAMPLE}.` }} />`
      : query && html`<div class="found"><${KINDS[kind].Results} query=${query} scope=${scope} facet=${facet} narrow=${narrow} /></div>`}`;
}

/** Null if the text is no JSON object. */
function objectOf(text) {
  try {
    return text.trimStart().startsWith('{') ? JSON.parse(text) : null;
  } catch {
    return null;
  }
}

/** An earlier condition on the same field stays, because a field may hold a list. */
function narrowed(filter = {}, field, value) {
  const hasOther = Object.hasOwn(filter, field) && filter[field] !== value;
  return hasOther ? { $and: [filter], [field]: value } : { ...filter, [field]: value };
}

function Only({ id, widen }) {
  const stored = useData((abort) => call('storedDocument', { abort, path: { id } })).value;
  return html`<p class="row remarks"><span>Only in <a href=${`#/documents/${id}`}><bdi>${stored ? titleOf(stored) : 'one document'}</bdi></a></span>
    <button type="button" class="link" onClick=${widen}>Use all documents</button></p>`;
}

function progress(indexes) {
  const [text, vectors, verdicts] = ['text', 'vector', 'verdict'].map((kind) => indexes.find((index) => index.kind === kind));
  const all = some(text.documents, 'document');
  const waiting = (index, what) => (index?.pending ? ` ${index.pending} still wait for ${what}${index.resting ? `: ${index.resting}` : ''}.` : '');
  const ways = vectors ? 'found by words and by meaning.' : 'found by words. Search by meaning needs a model named encoder.';
  return `${all}, ${ways}${waiting(vectors, 'vectors')}${waiting(verdicts, 'their scan')}`;
}

const nothing = (notice) => html`<${Blank} title="Nothing found"><p>${notice?.detail ?? 'Try fewer or other words.'}</p><//>`;

const Pages = ({ cursor, next, turn }) => html`<p class="row pages">${cursor && html`<button type="button" class="button" onClick=${() => turn()}>First hits</button>`}
  ${next && html`<button type="button" class="button" onClick=${() => turn(next)}>More hits</button>`}</p>`;

/** One box for everything: matching titles, the answer to a question, and passages. Quotes ask for an exact phrase. */
function All({ query, scope }) {
  const phrase = PHRASE.exec(query)?.[1];
  const isQuestion = QUESTION.test(query) && mayAsk();
  const asked = { title: phrase ?? query, collection: scope.collection, order: 'desc', limit: TITLES_MAX };
  const titled = useData((abort) => !scope.filter && !scope.document_ids && call('documents', { abort, query: asked })).value?.data ?? [];
  const isAlone = titled.length === 0 && !isQuestion;
  return html`${titled.length > 0 && html`<section><h2>Titles</h2><ul class="citations">${titled.map((one) => html`<li>
      <a href=${`#/documents/${one.id}`}><bdi>${one.title}</bdi></a><span class="quiet">${one.collection}</span></li>`)}</ul></section>`}
    ${isQuestion && html`<${Answer} query=${query} scope=${scope} hasHits />`}
    <section class=${isAlone ? '' : 'part'}>${!isAlone && html`<h2>In the text</h2>`}
      <${phrase ? Words : Passages} query=${phrase ? `"${phrase}"` : query} scope=${scope} /></section>`;
}

function Words({ query, scope }) {
  const [cursor, setCursor] = useState();
  const found = useData(
    async (abort) => {
      const asked = { q: query, syntax: 'boolean', ...scope, filter: JSON.stringify(scope.filter), cursor, limit: 30, buffer: CONTEXT_CHARACTERS };
      const { data, next_cursor: next } = await call('findWords', { abort, query: asked });
      const ids = [...new Set(data.map((hit) => hit.document_id))];
      const stored = await Promise.all(ids.map((id) => call('storedDocument', { abort, path: { id } })));
      return { next, documents: stored.map((one) => ({ ...one, hits: data.filter((hit) => hit.document_id === one.id) })) };
    },
    [cursor],
  );
  const line = (hit) => {
    const { context, context_start: offset } = hit;
    const [span] = inUnits(context, [{ start: hit.start - offset, end: hit.end - offset }]);
    const isCut = [...context].length + offset - hit.end >= CONTEXT_CHARACTERS;
    // The context may begin and end inside a word.
    const before = context.slice(0, span.start).replace(/^\S{0,20}\s/u, offset > 0 ? '' : '$&');
    const after = context.slice(span.end).replace(/\s\S{0,20}$/u, isCut ? '' : '$&');
    return html`<li><a dir="auto" href=${placeOf(hit)}>${offset > 0 && '… '}${before}
      <mark>${context.slice(span.start, span.end)}</mark>${after}${isCut && ' …'}</a></li>`;
  };
  return html`<${Loaded} data=${found}>${({ documents, next }) => html`${documents.length === 0 && nothing()}${documents.map(
    ({ id, title, collection: name, hits }) => html`<article><div class="row"><h2><a href=${placeOf(hits[0])}>${titleOf({ id, title })}</a></h2>
      <span class="small quiet">${some(hits.length, 'hit')}${name && ` in ${name}`}</span></div><ul>${hits.map(line)}</ul></article>`,
  )}<${Pages} cursor=${cursor} next=${next} turn=${setCursor} />`}<//>`;
}

function Passages({ query, scope, facet, narrow }) {
  const [cursor, setCursor] = useState();
  const found = useData((abort) => call('findPassages', { abort, body: { query, ...scope, facets: facet ? [facet] : undefined, cursor } }), [cursor]);
  return html`<${Loaded} data=${found}>${({ data, corrections, notice, facets = {}, next_cursor: next }) => html`<${Corrections} corrections=${corrections} />
    ${data.length === 0 ? nothing(notice) : html`${notice && html`<p class="remarks" role="status">${notice.detail}</p>`}
      ${facet && html`<${Counts} field=${facet} counts=${Object.values(facets).flat()} narrow=${narrow} />`}
      ${data.map((hit) => html`<${Passage} hit=${hit} />`)}`}
    <${Pages} cursor=${cursor} next=${next} turn=${setCursor} />`}<//>`;
}

const Counts = ({ field, counts, narrow }) => html`<div class="row counts" role="group" aria-label="Values of ${field}">
  ${counts.length === 0 && html`<span class="quiet">No hit has a value in the field <q>${field}</q>.</span>`}
  ${counts.map(({ value, documents }) => html`<button type="button" class="button" onClick=${() => narrow(value)}>
    <bdi>${value && typeof value === 'string' ? value : JSON.stringify(value)}</bdi> <span class="small quiet">${some(documents, 'document')}</span></button>`)}</div>`;
