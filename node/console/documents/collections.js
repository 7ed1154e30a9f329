// The collections of documents: their names for a field, their sizes, and the dialog that moves a document.
import { call } from '../api.js';
import { Field, ask, bytes, html, some, titleOf, useData } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** One page of the API. The name of a further collection can still be typed. */
export const COLLECTIONS_MAX = 1_000;
/** A longer list is folded, so that the documents stay in sight. */
const UNFOLDED_MAX = 12;

/** @returns {{ value?: Row[], reload: () => unknown }} */
export const useCollections = () =>
  useData(
    async (/** @type {AbortSignal} */ abort) =>
      (await call('collectionSizes', { abort, query: { order: 'asc', limit: COLLECTIONS_MAX } })).data,
  );

/** The suggestions of the fields with `list="collections"`. @param {{ collections?: Row[] }} props */
export const Names = ({ collections = [] }) =>
  html`<datalist id="collections">${collections.map(({ name, documents }) => html`<option value=${name} label=${some(documents, 'document')} />`)}</datalist>`;

/** A field of a dialog. @param {object} props */
export const CollectionField = (props) =>
  html`<${Field} name="collection" maxlength="200" list="collections" autocomplete="off" ...${props} /><${Names} collections=${useCollections().value} />`;

/** @param {{ collections?: Row[], chosen: string, pick: (name: string) => void }} props */
export const Sizes = ({ collections = [], chosen, pick }) =>
  collections.length > 0 &&
  html`<details class="sizes" open=${collections.length <= UNFOLDED_MAX}>
  <summary class="small quiet">Collections</summary><div class="row counts">${collections.map(
    (one) => html`
    <button type="button" class="button" aria-pressed=${String(one.name === chosen)} onClick=${() => pick(one.name === chosen ? '' : one.name)}>
      <bdi>${one.name}</bdi> <span class="small quiet">${some(one.documents, 'document')}, ${bytes(one.bytes)}</span></button>`,
  )}</div></details>`;

/** @param {Row} stored @param {(collection: string | null) => Promise<void>} save */
export const move = (stored, save) =>
  ask(
    `Move ${titleOf(stored)}`,
    html`<${CollectionField} label="Collection (empty for none)" defaultValue=${stored.collection ?? ''} />
    <p class="quiet">The new collection may change who sees the document, and how long it is kept.</p>`,
    {
      act: 'Move',
      done: (/** @type {FormData} */ form) => save(String(form.get('collection')).trim() || null),
    },
  );
