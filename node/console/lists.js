// Lists that follow their route, buttons that change something, and the pages of things that can be paused.
import { call, may } from './api.js';
import { Blank, Command, Facts, Head, Loaded, State, ask, attempt, html, secret, tell, useData } from './parts.js';
import { signal, useEffect, useRef, useState } from './vendor.js';

/** @typedef {ReturnType<JSON['parse']>} Row An object of the API, as `/openapi.json` describes it. */
/** @typedef {[name: string, cell: (row: Row) => unknown, kind?: string]} Column Only the kind `wrap` breaks words. */
/** @typedef {{ route: string, columns: Column[], blank: unknown, path?: object, query?: object, ms?: number }} Listing */
/**
 * @typedef {object} Kind
 * @property {string} noun Its command, and the name of its route. Other routes are `pauseNoun` and the like.
 * @property {string} title
 * @property {string} text
 * @property {(one: Row) => string} name
 * @property {Column[]} columns
 * @property {(one: Row) => unknown[]} facts Rows that only its own page has.
 * @property {(one: Row) => unknown} [acts]
 * @property {{ fields: () => unknown, body: (form: Row) => object, command: string }} form
 * @property {(one: Row) => Listing & { title: string }} history
 */

/** @type {Record<string, string>} */
const LOOKS = {
  active: 'on',
  delivered: 'on',
  submitted: 'on',
  ready: 'on',
  released: 'on',
  completed: 'on',
  running: 'busy',
  pending: 'busy',
  learning: 'busy',
  failed: 'off',
  refused: 'off',
  quarantined: 'off',
  missed: 'off',
  confirmed: 'off',
};
/** @param {string} status */
export const state = (status) => html`<${State} is=${LOOKS[status] ?? 'wait'}>${status}<//>`;
/** @param {string} text */
export const quiet = (text) => html`<span class="quiet">${text}</span>`;
/** @param {unknown} text */
export const bad = (text) => text && html`<span class="bad">${text}</span>`;
/** @param {number} seconds */
export function every(seconds) {
  const [size, unit] = /** @type {const} */ ([
    [86_400, 'day'],
    [3_600, 'hour'],
    [60, 'minute'],
  ]).find(([one]) => seconds % one === 0) ?? [1, 'second'];
  return seconds === size ? `every ${unit}` : `every ${seconds / size} ${unit}s`;
}

const writes = signal(0);
/** Calls a route that changes something; the lists in sight then load again. @type {(route: string, options: object, told?: string) => Promise<Row>} */
export async function write(route, options, told) {
  const answer = await call(route, options);
  writes.value += 1;
  // A delivery or a first check follows in the background.
  setTimeout(() => (writes.value += 1), 700);
  if (told) tell(told);
  return answer;
}

/** The answer of a route, kept up to date. @type {(route: string, options: object, ms?: number) => Row} */
export function useRoute(route, options, ms = 5_000) {
  const data = useData(
    (/** @type {AbortSignal} */ abort) => call(route, { ...options, abort }),
    [route, JSON.stringify(options)],
    ms,
  );
  const first = useRef(writes.value);
  useEffect(() => void (writes.value !== first.current && data.reload()), [writes.value]);
  return data;
}

/** A button for keys that may write. @type {(text: string, work: () => unknown, kind?: string) => unknown} */
export const act = (text, work, kind = 'button') =>
  may('jobs:write') && html`<button type="button" class=${kind} onClick=${() => attempt(work)}>${text}</button>`;

/** @param {{ columns: Column[], rows: Row[] }} props */
export const Table = ({ columns, rows }) => html`<table class="list steady">
  <thead><tr>${columns.map(([name, , kind]) => html`<th class=${kind}>${name || html`<span class="sr">Actions</span>`}</th>`)}</tr></thead>
  <tbody>${rows.map(
    (row) =>
      html`<tr key=${row.id}>${columns.map(
        ([name, cell, kind], i) => html`<td class=${kind} data-label=${i && name ? name : undefined}>${cell(row)}</td>`,
      )}</tr>`,
  )}</tbody></table>`;

/** The pages of a route, newest first. @param {Listing} props */
export function List({ route, path, query, columns, blank, ms }) {
  const [cursors, setCursors] = useState([]);
  const page = useRoute(route, { path, query: { order: 'desc', limit: 25, ...query, cursor: cursors.at(-1) } }, ms);
  return html`<${Loaded} data=${page}>${(/** @type {Row} */ { data, next_cursor: next }) => html`
    ${data.length > 0 ? html`<${Table} columns=${columns} rows=${data} />` : blank}
    <${Pager} back=${cursors.length > 0 && (() => setCursors(cursors.slice(0, -1)))} next=${next && (() => setCursors([...cursors, next]))} />`}<//>`;
}

/** @param {{ back: unknown, next: unknown }} props */
export const Pager = ({ back, next }) =>
  (back || next) &&
  html`<p class="row pages">
  <button type="button" class="button" disabled=${!back} onClick=${back || null}>Back</button>
  <button type="button" class="button" disabled=${!next} onClick=${next || null}>Next</button></p>`;

/** @param {{ parts?: Row[] }} props */
export const Unread = ({ parts = [] }) =>
  parts.length > 0 &&
  html`<div class="wrong" role="alert"><h2>These parts were not read</h2>
  <ul>${parts.map(({ part, reason }) => html`<li>${part}: ${reason}</li>`)}</ul></div>`;

/** Shows the secret of an answer, after the dialog that asked for it has closed. @param {Row} made */
export function showSecret(made) {
  const value = made.secret ?? made.callback_secret;
  if (value)
    setTimeout(() =>
      secret('Signing secret', 'The receiver checks each message with it. Store it now. It is shown only once.', value),
    );
}

/** The page of a kind: its list, and below `/ID` one of them with its history. @param {Kind} kind */
export function pageOf(kind) {
  const { noun, title, text, name, columns, form } = kind;
  const all = title.toLowerCase();
  /** @param {string} verb */
  const route = (verb) => verb + noun[0].toUpperCase() + noun.slice(1);
  const create = () =>
    ask(`New ${noun}`, form.fields(), {
      act: 'Create',
      command: `skep ${noun} create ${form.command}`,
      done: async (/** @type {FormData} */ data) =>
        showSecret(await write(route('create'), { body: form.body(data) }, `The ${noun} is created`)),
    });
  /** @type {(one: Row, look?: string) => unknown} */
  const toggle = ({ id, status }, look) => {
    if (status === 'paused')
      return act('Resume', () => write(route('resume'), { path: { id } }, `The ${noun} goes on`), look);
    return (
      status === 'active' && act('Pause', () => write(route('pause'), { path: { id } }, `The ${noun} is paused`), look)
    );
  };
  // The list replaces the page before the deletion is sent, because a reload of that page would then get 404.
  const deleted = signal('');
  /** @param {Row} one */
  const remove = (one) =>
    ask(`Delete this ${noun}?`, html`<p><b>${name(one)}</b> is deleted with its history. This cannot be undone.</p>`, {
      act: `Delete the ${noun}`,
      grave: true,
      command: `skep ${noun} delete ${one.id}`,
      done: async () => {
        deleted.value = one.id;
        try {
          await write(route('delete'), { path: { id: one.id } });
        } catch (error) {
          deleted.value = '';
          throw error;
        }
        location.hash = `#/${all}`;
      },
    });
  /** @type {Column[]} */
  const listed = [
    [route(''), (one) => html`<a href=${`#/${all}/${one.id}`}>${name(one)}</a>`, 'wrap'],
    ['Status', (one) => state(one.status)],
    ...columns,
    ['', (one) => toggle(one, 'link'), 'num'],
  ];
  const blank = html`<${Blank} title=${`No ${all} yet`}><p>Create the first one here, or in a terminal:</p><${Command} text=${`skep ${noun} create ${form.command}`} /><//>`;
  /** @param {{ id: string }} props */
  const One = ({ id }) => {
    const data = useRoute(noun, { path: { id } });
    const one = data.value;
    return html`<${Head} title=${one ? name(one) : route('')} text=${one && html`<span class="row">${state(one.status)} <span class="id">${noun} ${id}</span></span>`}>
      ${one && [kind.acts?.(one), toggle(one), act('Delete', () => remove(one), 'button grave')]}<//>
      <${Loaded} data=${data}>${() => html`<${Facts} rows=${[...columns.map(([label, cell]) => [label, cell(one)]), ...kind.facts(one)]} />
        <section class="part"><h2>${kind.history(one).title}</h2><${List} path=${{ id }} ...${kind.history(one)} /></section>`}<//>`;
  };
  return (/** @type {{ rest: string[] }} */ { rest: [id] }) =>
    id && id !== deleted.value
      ? html`<${One} id=${id} />`
      : html`<${Head} title=${title} text=${text}>${act(`New ${noun}`, create, 'button main')}<//><${List} route=${all} columns=${listed} blank=${blank} />`;
}

/** The names of the newest uploads. Results of a job have only the id of their file. @returns {(id: string) => string | undefined} */
export function useFileNames() {
  /** @type {Row} */
  const { value } = useData((/** @type {AbortSignal} */ abort) =>
    call('uploads', { abort, query: { order: 'desc', limit: 1000 } }),
  );
  const names = new Map(value?.data.map((/** @type {Row} */ file) => [file.file_id, file.name]));
  return (id) => names.get(id.split('#')[0])?.concat(id.replace(/^[^#]*/u, ''));
}
