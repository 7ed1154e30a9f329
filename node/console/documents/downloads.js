// The dialog that downloads a document, and says what each file gives away.
import { request } from '../api.js';
import { useRequest } from '../markup/forms.js';
import { Select, ask, bytes, download, html, some, tell, when } from '../parts.js';
import { useState } from '../vendor.js';

/** @import { Review } from '../markup/review.js' */
/** @import { Version, View } from './versions.js' */
/** @typedef {{ review: Review, versions: Version[], view: View }} Props */

/** @param {Props} props */
export const openDownloads = (props) => ask(`Download version ${props.view.to}`, html`<${Downloads} ...${props} />`);

/** The other side must see each edit since the version that they got as a tracked change. @param {Props} props */
function baseOf({ review, view: { from, to } }) {
  const round = review.rounds.at(-1);
  if (from < to || !round) return from;
  return Math.min(to, round.base_version);
}

/** What the other side will not see as a tracked change. @param {Props & { from: number }} props */
function Unmarked({ review: { threads, rounds }, view: { to }, from }) {
  const rejected = threads.filter(
    ({ state, round }) => state === 'rejected' && round && round === rounds.at(-1)?.number,
  ).length;
  return html`${from === to && to > 1 && html`<p class="small warm">Edits up to this version are not marked in the Word file.</p>`}
    ${rejected > 0 && html`<p class="small warm">You rejected ${some(rejected, 'change')} of theirs. The Word file has your wording there, without a mark.</p>`}`;
}

/** @param {{ label: string, checked: boolean, set: (checked: boolean) => void }} props */
const Also = ({ label, checked, set }) =>
  html`<label class="also"><input type="checkbox" checked=${checked} onChange=${() => set(!checked)} />${label}</label>`;

/** @param {Props} props */
function Downloads(props) {
  const {
    review: { stored, pending, rounds },
    versions,
    view: { to },
  } = props;
  const { id, file } = stored;
  const [from, setFrom] = useState(baseOf(props));
  const [hasSuggestions, setHasSuggestions] = useState(true);
  const [hasOlder, setHasOlder] = useState(false);
  const [note, setNote] = useState(null);
  const { run, alert } = useRequest();
  const save = async (/** @type {object} */ query) => {
    const { body: response, headers } = await request('exportDocument', { path: { id }, query, raw: true });
    const name = decodeURIComponent(String(headers.get('content-disposition')).split("filename*=UTF-8''")[1]);
    download(name, await response.blob(), undefined);
    const isLost =
      /\.docx$/iu.test(file?.name ?? '') && Number(file?.version) <= from && headers.get('skep-formatting') === 'plain';
    setNote(headers.get('skep-note') ?? (isLost && 'formatting of the original is lost'));
    tell(`${name} is downloaded`);
  };
  const offer = (/** @type {string} */ label, /** @type {object} */ query, /** @type {string} */ about, tone = '') =>
    html`<li><button type="button" class="button ${tone}" onClick=${() => run(() => save(query))}>${label}</button><span class="quiet">${about}</span></li>`;
  const isCurrent = to === stored.version;
  // Only an export without `to` has the suggestions and comments.
  const tracked = {
    from,
    to: isCurrent ? undefined : to,
    suggestions: hasSuggestions ? undefined : 'false',
    comments: hasOlder ? 'all' : 'shared',
  };
  const open = pending.filter(({ changes, state }) => changes && state === 'open').length;
  const markup = isCurrent
    ? 'With the comments for the other side. Internal comments stay here.'
    : 'Without the suggestions and comments of the review.';
  const earlier = versions
    .filter(({ version }) => version < to)
    .map(({ version }) => [version, `Since version ${version}`]);
  return html`${
    earlier.length > 0 &&
    html`<${Select} label="Edits to show as tracked changes" options=${[[to, 'None'], ...earlier]} value=${from}
      onChange=${(/** @type {{ target: HTMLSelectElement }} */ { target }) => setFrom(Number(target.value))} />`
  }
    <${Unmarked} ...${props} from=${from} />
    ${isCurrent && open > 0 && html`<${Also} label="Include ${some(open, 'open suggestion')}" checked=${hasSuggestions} set=${setHasSuggestions} />`}
    <${Also} label="Include the comments in uploaded files, and the notes on versions" checked=${hasOlder} set=${setHasOlder} />
    ${hasOlder && html`<p class="small warm">These may be private. Read the file before you send it.</p>`}
    <ul class="downloads">${offer('Word file', { format: 'docx', ...tracked }, markup, 'main')}
      ${offer('Clean copy', { format: 'docx', from: to, to, comments: 'none' }, 'The accepted text for Word, without changes and comments.')}
      ${offer('HTML', { format: 'html', ...tracked }, 'The tracked changes as a web page.')}
      ${offer('Markdown', { format: 'markdown', from: to, to }, 'The text with its headings and tables.')}
      ${file && offer('Original', { format: 'original', to: file.version }, `The file of version ${file.version} (${bytes(file.bytes)}), with all that it contains.`)}
      ${rounds.map(({ number, file_name: name, received_at: time }) =>
        offer(
          `Their file ${number}`,
          { format: 'original', round: number },
          `${name ?? 'A Word file'}, received ${when(time)}.`,
        ),
      )}</ul>
    ${alert}${note && html`<p class="remarks" role="status">Note on the download: ${note}</p>`}`;
}
