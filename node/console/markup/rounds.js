// Takes in the other side's Word file, by a button or by a drop on the page.
import { Drop } from '../documents/drop.js';
import { Field, Select, ask, html, tell, when } from '../parts.js';
import { withUpload } from '../upload.js';

/** @import { Version } from '../documents/versions.js' */
/** @import { Review } from './review.js' */
/** @typedef {{ review: Review, versions: Version[], done: () => void }} Props */

/** @param {Props} props */
export function TheirFile(props) {
  const take = (/** @type {File[]} */ files) =>
    files.length === 1 ? receive(props, files[0]) : tell('Drop one file at a time');
  return html`<button type="button" class="button main" onClick=${() => receive(props)}>Their file</button>
    <${Drop} hint="Drop their Word file to see its changes" take=${take} />`;
}

/** @param {Props} props @param {File} [dropped] */
function receive({ review, versions, done }, dropped) {
  const options = versions.map(({ version, created_at: time }) => [version, `Version ${version}, ${when(time)}`]);
  const body = html`<p>Their changes become suggestions, also those that they did not track. Your text stays as it is until you accept them.</p>
    ${dropped ? html`<p><b><bdi>${dropped.name}</bdi></b></p>` : html`<${Field} label="Word file" name="file" type="file" accept=".docx" required />`}
    ${versions.length > 1 && html`<${Select} label="The version that they got" name="base" options=${options} />`}
    <${Field} label="Name for their untracked edits" name="author" maxlength="200" placeholder="The other side" />`;
  const compare = async (/** @type {FormData} */ form) => {
    const file = dropped ?? /** @type {File} */ (form.get('file'));
    if (!/\.docx$/iu.test(file.name))
      throw new Error('Only a Word file (.docx) can be compared. Save it in that format, or use “Upload a version”.');
    const fields = {
      author: String(form.get('author')).trim() || undefined,
      base_version: Number(form.get('base') ?? versions[0].version),
    };
    const { ids } = await withUpload(file, (id) => review.send('receiveRound', { file_id: id, ...fields }));
    done();
    tell(ids.length ? `${file.name} is ready for review` : `${file.name} has no new changes or comments`);
  };
  ask('Their file', body, { act: 'Compare', done: compare });
}
