// The changes of a document as a whole: a new file, its title, its collection, and its deletion.
import { call } from '../api.js';
import { Field, ask, html, tell, titleOf } from '../parts.js';
import { mayDelete, mayOn } from '../people/access.js';
import { withUpload } from '../upload.js';
import { move } from './collections.js';
import { Remark, remarkOf } from './redline.js';

/** @import { Review } from '../markup/review.js' */
/** @import { Stored } from '../pages/document.js' */

/** Fails if the document has changed since it was read. @param {Review} review @param {string} route @param {object} body */
export const write = ({ stored: { id, version }, reload }, route, body) =>
  call(route, { path: { id }, body, headers: { 'If-Match': `"${version}"` } }).catch((problem) => {
    if (problem.status !== 412) throw problem;
    reload();
    throw Object.assign(problem, {
      message: 'The document has got a newer version. Close this window, and look at it first.',
    });
  });

/** @param {Review} review @param {(next: Stored) => Promise<void>} done */
export const uploadVersion = (review, done) =>
  ask(
    'Upload the next version',
    html`<p>The text of the file becomes version ${review.stored.version + 1}, with all its tracked changes accepted.
      ${' '}To decide on each change, use <b>Their file</b>.</p>
    <${Field} label="File" name="file" type="file" required /><${Remark} />`,
    {
      act: 'Upload',
      done: async (/** @type {FormData} */ form) => {
        const file = /** @type {File} */ (form.get('file'));
        await done(
          await withUpload(file, (id) => write(review, 'putDocumentText', { file_id: id, ...remarkOf(form) })),
        );
      },
    },
  );

/** @param {{ review: Review }} props */
export function Filing({ review }) {
  const { stored } = review;
  const change = async (/** @type {object} */ body, /** @type {string} */ notice) => {
    await write(review, 'changeDocument', body);
    await review.reload();
    tell(notice);
  };
  const renameTo = (/** @type {string} */ title) => change({ title }, 'The document is renamed');
  const moveTo = (/** @type {string | null} */ collection) => change({ collection }, 'The document is moved');
  return (
    mayOn(stored, 'editor') &&
    html`<span class="filing"><button type="button" class="link" onClick=${() => rename(stored, renameTo)}>Rename</button>
    ${
      mayDelete(stored) &&
      html`<button type="button" class="link" onClick=${() => move(stored, moveTo)}>Move</button>
      <button type="button" class="link" onClick=${() => remove(stored)}>Delete</button>`
    }</span>`
  );
}

/** @param {Stored} stored @param {(title: string) => Promise<void>} save */
export const rename = (stored, save) =>
  ask(
    `Rename ${titleOf(stored)}`,
    html`<${Field} label="New title" name="title" maxlength="200" pattern=${'.*\\S.*'} required autocomplete="off"
    defaultValue=${stored.title ?? ''} onFocus=${(/** @type {{ target: HTMLInputElement }} */ event) => event.target.select()} />`,
    {
      act: 'Rename',
      done: (/** @type {FormData} */ form) => save(String(form.get('title')).trim()),
    },
  );

/** @param {Stored} stored */
const remove = (stored) =>
  ask(`Delete ${titleOf(stored)}?`, html`<p>All its versions and comments are deleted. This cannot be undone.</p>`, {
    act: 'Delete',
    grave: true,
    command: `skep documents delete ${stored.id}`,
    done: async () => {
      await call('deleteDocument', { path: { id: stored.id } });
      location.hash = '#/documents';
    },
  });
