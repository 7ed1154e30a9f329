// The documents of a tenant: their list, and one of them with its versions. `#/documents/ID/VERSION` shows what the
// version changed, and `…/START/END` marks a place in it.
import { Problem, ROOT, call, inUnits, may } from '../api.js';
import { Blank, Field, Head, Loaded, ask, attempt, html, n, some, tell, useData, useSettled, when } from '../parts.js';
import { useEffect, useState } from '../vendor.js';

/** Browsers take seconds to lay out millions of characters, so the middle of a longer unchanged part is left out. */
const SHOWN_MAX = 100_000;

export default function Documents({ rest: [id, version, start, end] }) {
  const place = end && { start: Number(start), end: Number(end) };
  return id ? html`<${One} id=${id} version=${version} place=${place} />` : html`<${List} />`;
}

function List() {
  const [typed, setTyped] = useState('');
  const [cursor, setCursor] = useState();
  const title = useSettled(typed.trim());
  const from = cursor?.title === title ? cursor.next : '';
  const page = useData((abort) => call('documents', { abort, query: { order: 'desc', title, cursor: from } }), [title, from]);
  const row = (one) => html`<tr key=${one.id}><td><a href=${`#/documents/${one.id}`}>${one.title || one.id}</a></td>
    <td data-label="Collection">${one.collection}</td><td data-label="Version" class="num">${n(one.version)}</td>
    <td data-label="Characters" class="num">${n(one.characters)}</td><td data-label="Changed">${when(one.updated_at)}</td></tr>`;
  const table = (data) => html`<div class="wide"><table class="list"><thead><tr><th>Title</th><th>Collection</th>
    <th class="num">Version</th><th class="num">Characters</th><th>Changed</th></tr></thead>
    <tbody>${data.map(row)}</tbody></table></div>`;
  const blank = html`<${Blank} title="No documents">
    <p>${title ? 'No title has these words.' : html`Upload files, or run <code>skep documents import FILE</code>.`}</p><//>`;
  return html`<${Head} title="Documents" text="Each change makes a version, and the next search finds it.">
      ${may('jobs:write') && html`<button type="button" class="button main" onClick=${() => upload(page.reload)}>Upload</button>`}<//>
    <div class="row filters"><input class="field query" type="search" aria-label="Title" placeholder="Title"
      value=${typed} onInput=${(event) => setTyped(event.target.value)} /></div>
    <${Loaded} data=${page}>${({ data, next_cursor: next }) => html`${data.length > 0 ? table(data) : blank}<p class="row">
      ${from && html`<button type="button" class="button" onClick=${() => setCursor()}>Newest</button>`}
      ${next && html`<button type="button" class="button" onClick=${() => setCursor({ title, next })}>Older</button>`}</p>`}<//>`;
}

const upload = (reload) =>
  ask(
    'Upload documents',
    html`<${Field} label="Files: text, HTML, PDF, office files, books, mail or tables" name="files" type="file" multiple required />
      <${Field} label="Collection (optional)" name="collection" maxlength="200" />`,
    {
      act: 'Upload',
      command: 'skep documents import FILE…',
      done: async (form) => {
        const [files, failures, partial] = [form.getAll('files'), [], []];
        for (const file of files) {
          const stored = await store(file, form.get('collection').trim() || undefined).catch((error) => {
            const reason = error instanceof Problem ? (error.errors?.[0]?.detail ?? error.detail) : error.message;
            failures.push(html`<li><b>${file.name}</b>: ${reason}</li>`);
          });
          for (const { part, reason } of stored?.unread ?? []) partial.push(html`<li><b>${file.name}</b>, ${part}: ${reason}</li>`);
        }
        reload();
        tell(`${some(files.length - failures.length, 'document')} stored`);
        const title = failures.length > 0 ? 'These files were not stored' : 'These parts were not read';
        const left = html`<ul>${failures}</ul>${failures.length > 0 && partial.length > 0 && html`<p>These parts were not read:</p>`}<ul>${partial}</ul>`;
        if (failures.length + partial.length > 0) setTimeout(() => ask(title, left));
      },
    },
  );

/** Uploads a file and gives its id. */
export async function send(file) {
  const { upload_urls: urls } = await call('createUpload', { body: { file_count: 1, file_names: [file.name] } });
  const [{ upload_url: url, headers, file_id: id }] = urls;
  // The page may connect only to its own node.
  const own = /\/(signed\/files\/.*)/u.exec(url);
  if (!own) throw new Error('uploads go to an S3 bucket here; use the command line');
  const answer = await fetch(new URL(own[1], ROOT), { method: 'PUT', headers, body: file });
  if (!answer.ok) throw new Error((await answer.json()).detail);
  return id;
}

const store = async (file, collection) => call('createDocument', { body: { file_id: await send(file), collection } });

function One({ id, version, place }) {
  const path = { id };
  const data = useData((abort) =>
    Promise.all([
      call('storedDocument', { abort, path, query: { text: true, version } }),
      call('documentVersions', { abort, path, query: { order: 'desc', limit: 1000 } }),
      version > 1 && !place && call('documentDiff', { abort, path, query: { from: version, to: version - 1, unit: 'utf16' } }),
    ]),
  );
  useEffect(() => document.querySelector('.prose :is(mark, ins, del)')?.scrollIntoView({ block: 'center' }), [data.value]);
  const restore = () => attempt(async () => show(await call('restoreDocument', { path, body: { version: Number(version) } })));
  return html`<${Loaded} data=${data}>${([one, { data: versions }, diff]) => html`
    <${Head} title=${one.title || one.id} text=${[some(one.characters, 'character'), one.collection].filter(Boolean).join(' in ')}>${
      may('jobs:write') &&
      html`${
        one.version === versions[0].version
          ? html`<button type="button" class="button main" onClick=${() => replace(one)}>Replace</button>`
          : html`<button type="button" class="button main" onClick=${restore}>Restore this version</button>`
      }<button type="button" class="button" onClick=${() => remove(one)}>Delete</button>`
    }<//>
    <div class="row filters"><select class="field query" aria-label="Version" value=${one.version}
      onChange=${(event) => show({ id, version: event.target.value })}>${versions.map(
        (it) => html`<option value=${it.version}>Version ${it.version}, ${when(it.created_at)}, ${it.author}</option>`,
      )}</select></div>
    <p class="prose" dir="auto">${marked(one.text, place ? [{ range: inUnits(one.text, [place])[0] }] : (diff?.changes ?? []))}</p>`}<//>`;
}

/** A text with marks. A `replacement` is what stood there before. Ranges count UTF-16 units. */
export function marked(text, places) {
  const plain = (part) =>
    part.length > SHOWN_MAX ? `${part.slice(0, SHOWN_MAX / 2)}\n\n[…]\n\n${part.slice(-SHOWN_MAX / 2)}` : part;
  let done = 0;
  const parts = places.flatMap(({ range: { start, end }, replacement: old }) => {
    const [before, own] = [plain(text.slice(done, start)), plain(text.slice(start, end))];
    done = end;
    if (old === undefined) return [before, html`<mark>${own}</mark>`];
    return [before, old && html`<del>${plain(old)}</del>`, own && html`<ins>${own}</ins>`];
  });
  return [...parts, plain(text.slice(done))];
}

function show({ id, version }) {
  location.hash = `#/documents/${id}/${version}`;
}

const replace = ({ id, version }) =>
  ask(
    'Replace a text',
    html`<${Field} label="Text to replace" name="text" required autofocus /><${Field} label="New text" name="new" />
      <${Field} label="Occurrence" name="occurrence" type="number" min="1" defaultValue="1" required />`,
    {
      act: 'Replace',
      command: `skep documents replace ${id} OLD NEW`,
      done: async (form) => {
        const target = { text: form.get('text'), occurrence: Number(form.get('occurrence')) };
        const documents = [{ id, if_version: version, changes: [{ target, replacement: form.get('new') }] }];
        const [result] = (await call('redline', { body: { documents } })).documents;
        if (result.reason) tell(`Nothing was changed: ${result.reason.replaceAll('_', ' ')}`);
        if (result.version) show(result);
      },
    },
  );

const remove = ({ id, title }) =>
  ask(`Delete ${title || id}?`, html`<p>All its versions are deleted. This cannot be undone.</p>`, {
    act: 'Delete',
    grave: true,
    command: `skep documents delete ${id}`,
    done: async () => {
      await call('deleteDocument', { path: { id } });
      location.hash = '#/documents';
    },
  });
