// The documents of a tenant: their list, and the upload of files. `#/documents/ID` is one document.
import { call, isPlain, may } from '../api.js';
import { rename } from '../documents/actions.js';
import { Names, Sizes, move, useCollections } from '../documents/collections.js';
import { Drop } from '../documents/drop.js';
import { Notes, storeNew } from '../documents/intake.js';
import { Blank, Field, Head, Loaded, ask, html, n, tell, titleOf, useData, useSettled, when } from '../parts.js';
import { mayDelete, mayOn, shareCollection } from '../people/access.js';
import { manage, textOf } from '../people/common.js';
import { useState } from '../vendor.js';
import Document from './document.js';

export default function Documents({ rest: [id] }) {
  return id ? html`<${Document} id=${id} />` : html`<${List} />`;
}

/** The filter and the page are kept in the entry of the browser's history, so they survive Back and a reload. */
function useView() {
  const [view, setView] = useState(history.state?.documents ?? { title: '', collection: '' });
  const change = (fields) => {
    const documents = { ...view, cursor: undefined, ...fields };
    setView(documents);
    history.replaceState({ documents }, '');
  };
  return [view, change];
}

function List() {
  const [view, change] = useView();
  const [outcomes, setOutcomes] = useState([]);
  const settled = useSettled(view);
  const query = { title: settled.title.trim(), collection: settled.collection.trim(), cursor: settled.cursor };
  const page = useData((abort) => call('documents', { abort, query: { order: 'desc', ...query } }), [settled]);
  const collections = useCollections();
  const reload = () => Promise.all([page.reload(), collections.reload()]);
  const add = (more) => {
    setOutcomes((old) => [...old, ...more]);
    reload();
  };
  const take = async (files, collection) => {
    setOutcomes([]);
    add(await storeNew(files, collection || undefined));
  };
  const pick = (collection) => change({ collection });
  const field = (name, label, list) => html`<input class="field find" type="search" aria-label=${label} placeholder=${`Filter by ${label.toLowerCase()}`} list=${list}
    value=${view[name]} onInput=${(event) => change({ [name]: event.target.value })} />`;
  const blank = html`<${Blank} title="No documents"><p>${query.title || query.collection ? 'No document fits the filter.' : advice()}</p><//>`;
  const mayWrite = may('documents:write');
  return html`<${Head} title="Documents" text=${mayWrite && 'Drop files on this page to upload them.'}>
      ${mayWrite && html`<button type="button" class="button main" onClick=${() => upload(query.collection, take)}>Upload</button>`}<//>
    ${mayWrite && html`<${Drop} hint=${`Drop the files to upload them${query.collection && ` to ${query.collection}`}`} take=${(files) => take(files, query.collection)} />`}
    <${Notes} outcomes=${outcomes} add=${add} remove=${(outcome) => setOutcomes(outcomes.filter((one) => one !== outcome))} />
    <div class="row filters">${field('title', 'Title')}${field('collection', 'Collection', 'collections')}
      ${query.collection && manage('Share the collection', () => shareCollection(query.collection))}
      <${Names} collections=${collections.value} /></div>
    <${Sizes} collections=${collections.value} chosen=${query.collection} pick=${pick} />
    <${Loaded} data=${page}>${({ data, next_cursor: next }) => html`
      ${data.length > 0 ? html`<${Table} documents=${data} pick=${pick} reload=${reload} />` : blank}<p class="row pages">
      ${query.cursor && html`<button type="button" class="button" onClick=${() => change({})}>Newest</button>`}
      ${next && html`<button type="button" class="button" onClick=${() => change({ cursor: next })}>Older</button>`}</p>`}<//>`;
}

function advice() {
  if (!may('documents:write')) return 'Documents that you may read appear here.';
  return isPlain() ? 'Press Upload, or drop files here.' : html`Upload files, or run <code>skep documents import FILE</code>.`;
}

function Table({ documents, pick, reload }) {
  const save = async ({ id }, body, told) => {
    await call('changeDocument', { path: { id }, body });
    await reload();
    tell(told);
  };
  const action = (verb, one, work) => html`<button type="button" class="link" aria-label=${`${verb} ${titleOf(one)}`} onClick=${work}>${verb}</button>`;
  const row = (one) => html`<tr key=${one.id}><td><a class="name" href=${`#/documents/${one.id}`}>${titleOf(one)}</a>
    ${one.restricted && html` <span class="tag">restricted</span>`}
    ${one.unread?.length > 0 && html` <span class="tag">${one.ocr === 'pending' ? 'waits for OCR' : 'read in part'}</span>`}</td>
    <td class="wrap" data-label="Collection">${one.collection && html`<button type="button" class="link" onClick=${() => pick(one.collection)}>${one.collection}</button>`}</td>
    <td data-label="Version" class="num">${n(one.version)}</td>
    ${!isPlain() && html`<td data-label="Characters" class="num">${n(one.characters)}</td>`}<td data-label="Changed" class="num">${when(one.updated_at)}</td>
    <td class="num">${mayOn(one, 'editor') && action('Rename', one, () => rename(one, (title) => save(one, { title }, 'The document is renamed')))}
      ${mayDelete(one) && action('Move', one, () => move(one, (collection) => save(one, { collection }, 'The document is moved')))}</td></tr>`;
  return html`<div class="wide"><table class="list documents"><thead><tr><th>Title</th><th>Collection</th><th class="num">Version</th>
    ${!isPlain() && html`<th class="num">Characters</th>`}<th class="num">Changed</th><th><span class="sr">Actions</span></th></tr></thead>
    <tbody>${documents.map(row)}</tbody></table></div>`;
}

const upload = (chosen, take) =>
  ask('Upload documents', html`<${Field} label="Files: text, HTML, PDF, scans, office files, books, mail or tables" name="files" type="file" multiple required />
    <${Field} label="Collection (optional)" name="collection" maxlength="200" list="collections" defaultValue=${chosen} />`, {
    act: 'Upload',
    command: 'skep documents import FILE…',
    done: (form) => take(form.getAll('files'), textOf(form, 'collection')),
  });
