// The palette of Ctrl K: pages, documents, tenants, jobs and themes by name.
import { call, choose, isPlain, may, session } from './api.js';
import { html, tell, titleOf, useData, useSettled } from './parts.js';
import { useEffect, useRef, useState } from './vendor.js';

/** @import { Row } from './lists.js' */
/** @typedef {{ text: string, kind: string, take: () => unknown }} Entry */

const ENTRIES_MAX = 50;
const DOCUMENTS_MAX = 20;

/** @type {(text: string, kind: string, page: string) => Entry} */
export const entryFor = (text, kind, page) => ({ text, kind, take: () => (location.hash = `#/${page}`) });

/** @param {{ words: string, pages: Entry[], themes: Entry[], close: () => void }} props */
export function Palette({ words: first, pages, themes, close }) {
  const [words, setWords] = useState(first);
  const [at, setAt] = useState(0);
  const list = useRef();
  const found = useFound(words.trim(), pages, themes);
  useEffect(() => void list.current?.children[at]?.scrollIntoView({ block: 'nearest' }), [at]);
  const take = (/** @type {Entry | undefined} */ entry) => {
    close();
    entry?.take();
  };
  const press = (/** @type {KeyboardEvent} */ event) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step || event.key === 'Enter') event.preventDefault();
    if (step && found.length) setAt((at + step + found.length) % found.length);
    if (event.key === 'Enter') take(found[at]);
  };
  const type = (/** @type {Row} */ event) => {
    setWords(event.target.value);
    setAt(0);
  };
  const label = isPlain() ? 'Go to a document or a page' : 'Go to a page, a document, a tenant or a job';
  return html`<input type="text" role="combobox" aria-expanded="true" aria-controls="found" aria-activedescendant=${`found-${at}`} autocomplete="off" autofocus
      aria-label=${label} placeholder=${label} value=${words} onKeyDown=${press} onInput=${type} />
    <ul role="listbox" id="found" aria-label="Found" ref=${list}>${found.map(
      (entry, i) => html`
      <li role="option" id=${`found-${i}`} aria-selected=${String(i === at)} onClick=${() => take(entry)}>
        <bdi>${entry.text}</bdi><span>${entry.kind}</span></li>`,
    )}</ul>`;
}

/** @param {string} words @param {Entry[]} pages @param {Entry[]} themes */
function useFound(words, pages, themes) {
  const { operator, tenant } = session.value;
  const wanted = words.toLowerCase().split(/\s+/u);
  const mayRead = tenant && may('documents:read');
  // The API looks for one part of a title, so it gets the longest word.
  const title = useSettled(wanted.reduce((longest, word) => (word.length > longest.length ? word : longest)));
  const tenants = useRows(operator, 'tenants', { limit: 1_000 });
  const jobs = useRows(tenant && may('jobs:read') && !isPlain(), 'jobs', { limit: 20, order: 'desc' });
  const documents = useRows(mayRead, 'documents', { title, limit: title ? 100 : DOCUMENTS_MAX, order: 'desc' });
  const found = [
    ...pages,
    ...tenants.map((one) => ({ text: one.name, kind: 'tenant', take: () => showTenant(one) })),
    ...documents.map((one) => entryFor(titleOf(one), 'document', `documents/${one.id}`)),
    ...jobs.map((one) => entryFor(one.id, `job, ${one.status}`, `jobs/${one.id}`)),
    ...themes,
  ]
    .filter(({ text, kind }) => wanted.every((word) => `${text} ${kind}`.toLowerCase().includes(word)))
    .slice(0, ENTRIES_MAX);
  if (mayRead && words)
    found.push(entryFor(`Search for “${words}”`, 'search', `search/all/${encodeURIComponent(words)}`));
  return found;
}

/** The last rows stay while the next ones load. @param {boolean} isAllowed @param {string} route @param {object} query @returns {Row[]} */
function useRows(isAllowed, route, query) {
  const last = useRef([]);
  /** @type {Row} */
  const { value } = useData(
    (/** @type {AbortSignal} */ abort) => isAllowed && call(route, { abort, query }),
    [JSON.stringify(query)],
  );
  last.current = value?.data ?? last.current;
  return last.current;
}

/** @param {Row} tenant */
function showTenant(tenant) {
  choose(tenant);
  tell(`Tenant pages show ${tenant.name}`);
}
