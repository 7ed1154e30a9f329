// Search in the documents of a tenant. Kind, query and collection are in the address, so a search can be linked.
import { call, inUnits, may, session } from '../api.js';
import { Answer, placeOf } from '../documents/answer.js';
import { locationOf } from '../documents/original.js';
import { marked } from '../documents/text.js';
import { Blank, Choice, Head, Loaded, html, some, useData } from '../parts.js';
import { useState } from '../vendor.js';

const KINDS = {
  words: { name: 'Words', hint: 'word "a phrase" prefix* fuzzy~1 this OR that -without', Results: Words },
  passages: { name: 'Passages', hint: 'Describe what you look for', Results: Passages },
  answer: { name: 'Answer', hint: 'Ask a question', Results: Answer },
};
const CONTEXT_CHARACTERS = 90;
/** The server compares stems; the first letters of a word stand in for them here. */
const STEM_LETTERS = 5;
const FILLERS = /^(?:the|and|for|are|was|what|when|who|how|does|with|that|this|from|which)$/u;

export default function Search({ rest: [asked, query = '', collection = ''] }) {
  const kind = Object.hasOwn(KINDS, asked) ? asked : 'words';
  const [typed, setTyped] = useState(query);
  const [within, setWithin] = useState(collection);
  const indexes = useData((abort) => call('indexes', { abort }), [], 5_000);
  const go = (to) => {
    location.hash = `#/search/${to}/${[typed, within].map((text) => encodeURIComponent(text.trim())).join('/')}`;
  };
  const submit = (event) => {
    event.preventDefault();
    go(kind);
  };
  // An answer may store a conversation, so an operator who only reads cannot ask for one.
  const kinds = Object.entries(KINDS).filter(([key]) => key !== 'answer' || !session.value.operator || may('documents:write'));
  return html`<${Head} title="Search" text=${indexes.value ? progress(indexes.value.data) : '\u00A0'} />
    <form class="row filters" onSubmit=${submit}>
      <${Choice} label="Kind of search" options=${kinds.map(([key, { name }]) => [key, name])} value=${kind} pick=${go} />
      <input class="field query" type="search" aria-label="Query" dir="auto" placeholder=${KINDS[kind].hint} value=${typed}
        onInput=${(event) => setTyped(event.target.value)} />
      <input class="field within" aria-label="Collection" placeholder="Any collection" value=${within}
        onInput=${(event) => setWithin(event.target.value)} />
      <button type="submit" class="button main">${kind === 'answer' ? 'Ask' : 'Search'}</button></form>
    ${query && html`<div class="found"><${KINDS[kind].Results} query=${query} collection=${collection || undefined} /></div>`}`;
}

function progress(indexes) {
  const [text, vectors, verdicts] = ['text', 'vector', 'verdict'].map((kind) => indexes.find((index) => index.kind === kind));
  const all = some(text.documents, 'document');
  const waiting = (index, what) => (index?.pending ? ` ${index.pending} still wait for ${what}${index.resting ? `: ${index.resting}` : ''}.` : '');
  const ways = vectors ? 'found by words and by meaning.' : 'found by words. Search by meaning needs a model named encoder.';
  return `${all}, ${ways}${waiting(vectors, 'vectors')}${waiting(verdicts, 'their scan')}`;
}

const nothing = () => html`<${Blank} title="Nothing found"><p>Try fewer or other words.</p><//>`;

function Words({ query, collection }) {
  const [cursor, setCursor] = useState();
  const found = useData(
    async (abort) => {
      const asked = { q: query, syntax: 'boolean', collection, cursor, limit: 30, buffer: CONTEXT_CHARACTERS };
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
    ({ id, title, collection: name, hits }) => html`<article><div class="row"><h2><a href=${placeOf(hits[0])}>${title || id}</a></h2>
      <span class="small quiet">${some(hits.length, 'hit')}${name && ` in ${name}`}</span></div><ul>${hits.map(line)}</ul></article>`,
  )}<p class="row pages">${cursor && html`<button type="button" class="button" onClick=${() => setCursor()}>First hits</button>`}
    ${next && html`<button type="button" class="button" onClick=${() => setCursor(next)}>More hits</button>`}</p>`}<//>`;
}

function Passages({ query, collection }) {
  const found = useData((abort) => call('findPassages', { abort, body: { query, collection } }));
  const wordsOf = (text) => [...new Intl.Segmenter('en', { granularity: 'word' }).segment(text)].filter((word) => word.isWordLike);
  const stem = ({ segment }) => segment.toLowerCase().replace(/(?<=...)s$/u, '').slice(0, STEM_LETTERS);
  const wanted = new Set(wordsOf(query).filter(({ segment }) => !/^[a-z]{1,2}$/iu.test(segment) && !FILLERS.test(segment.toLowerCase())).map(stem));
  const marksOf = (text) =>
    wordsOf(text).filter((word) => wanted.has(stem(word))).map(({ index, segment }) => ({ tag: 'mark', start: index, end: index + segment.length }));
  const passage = (hit) => html`<article class=${hit.quarantined ? 'quarantined' : ''}><div class="row">
      <h2><a href=${placeOf(hit)}>${hit.title || hit.document_id}</a></h2><span class="small quiet">version ${hit.version}${locationOf(hit) && html`, <bdi>${locationOf(hit)}</bdi>`}</span>
      ${hit.quarantined && html`<span class="tag bad">quarantined</span><span class="small bad">A scan finds an attack here, so answers leave it out.</span>`}</div>
    <p class="passage" dir="auto">${marked(hit.text, marksOf(hit.text), { start: 0, end: hit.text.length })}</p></article>`;
  return html`<${Loaded} data=${found}>${({ data }) => (data.length > 0 ? data.map(passage) : nothing())}<//>`;
}
