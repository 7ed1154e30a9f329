// Makes documents of chosen or dropped files. A file that is stored already waits for a decision.
import { call, isPlain } from '../api.js';
import { Sha256 } from '../hash.js';
import { notesOf } from '../pages/document.js';
import { html, some, tell, titleOf } from '../parts.js';
import { withUpload } from '../upload.js';

/** @import { Row } from '../lists.js' */
/** @typedef {{ file: File, collection?: string }} Upload */
/** @typedef {Upload & { stored?: Row, same?: Row, failure?: string }} Outcome */

/** The page stays responsive between two parts. */
const HASHED_BYTES = 1 << 20;

/** @param {File[]} files @param {string | undefined} collection */
export async function storeNew(files, collection) {
  /** @type {Outcome[]} */
  const outcomes = [];
  for (const [i, file] of files.entries()) {
    tell(`Reading file ${i + 1} of ${files.length}`);
    // During an upgrade a node may refuse the question, which must not stop the upload.
    const same = await duplicateOf(file).catch(() => undefined);
    outcomes.push(same ? { file, collection, same } : await store({ file, collection }));
  }
  tellStored(outcomes);
  return outcomes;
}

/** @param {Outcome[]} outcomes */
function tellStored(outcomes) {
  const count = outcomes.filter(({ stored }) => stored).length;
  tell(count > 0 ? `${some(count, 'document')} stored` : 'Nothing was stored. The notes say why');
}

/** @param {Upload} upload @returns {Promise<Outcome>} */
const store = ({ file, collection }) =>
  withUpload(file, (id) => call('createDocument', { body: { file_id: id, collection } })).then(
    (stored) => ({ file, stored }),
    (error) => ({ file, failure: (!isPlain() && error.errors?.[0]?.detail) || error.message }),
  );

/** @param {File} file */
async function duplicateOf(file) {
  const hash = new Sha256();
  for (let at = 0; at < file.size; at += HASHED_BYTES)
    hash.update(new Uint8Array(await file.slice(at, at + HASHED_BYTES).arrayBuffer()));
  const digest = hash.hex();
  let cursor;
  do {
    /** @type {Row} */
    const page = await call('documents', { query: { source_sha256: digest, limit: 1, cursor } });
    if (page.data.length > 0) return page.data[0];
    cursor = page.next_cursor;
  } while (cursor);
  return undefined;
}

/** @param {{ outcomes: Outcome[], add: (outcomes: Outcome[]) => void, remove: (outcome: Outcome) => void }} props */
export function Notes({ outcomes, add, remove }) {
  const storeAgain = async (/** @type {Outcome} */ outcome) => {
    remove(outcome);
    tell(`Reading ${outcome.file.name}`);
    const next = await store(outcome);
    add([next]);
    tellStored([next]);
  };
  const lines = outcomes.flatMap((outcome) => {
    const { file, stored, same, failure } = outcome;
    const name = html`<b><bdi>${file.name}</bdi></b>`;
    if (stored) return notesOf(stored).map((text) => html`<li>${name}: ${text}</li>`);
    if (!same) return html`<li class="bad">${name}: not stored: ${failure}</li>`;
    return html`<li>${name} is already here as <a href=${`#/documents/${same.id}`}><bdi>${titleOf(same)}</bdi></a>${same.collection && ` in ${same.collection}`}.
      <p class="row"><button type="button" class="link" onClick=${() => storeAgain(outcome)}>Upload it anyway</button>
        <button type="button" class="link" onClick=${() => remove(outcome)}>Skip it</button></p></li>`;
  });
  return (
    lines.length > 0 && html`<div class="remarks" role="status"><h2>Notes on the files</h2><ul>${lines}</ul></div>`
  );
}
