// The flags and the configuration of a tenant, on its page for operators.
import { can, request } from '../api.js';
import { Table, quiet, useRoute, write } from '../lists.js';
import { FEATURES } from '../pages/plans.js';
import { Field, Loaded, State, ask, attempt, html, useData, when } from '../parts.js';

/** @import { Column, Row } from '../lists.js' */

const VERSIONS_SHOWN = 10;

/** A button for operators with the right `tenants`. @type {(text: string, work: () => unknown, kind: string, name?: string) => unknown} */
export const button = (text, work, kind, name) =>
  can('tenants') &&
  html`<button type="button" class=${kind} aria-label=${name} onClick=${() => attempt(work)}>${text}</button>`;

/** @param {{ id: string }} props */
export function Flags({ id }) {
  const flags = useRoute('flags', { path: { id } });
  /** @type {Column[]} */
  const columns = [
    ['Flag', (flag) => html`<b>${flag.name}</b>`, 'wrap'],
    [
      'State',
      ({ enabled, per_mille: share }) =>
        html`<${State} is=${enabled ? 'on' : 'wait'}>${enabled ? 'on' : 'off'}${enabled && typeof share === 'number' && ` for ${share / 10} %`}<//>`,
    ],
    [
      '',
      (flag) => [
        button('Change', () => editFlag(id, flag), 'link', `Change ${flag.name}`),
        button(
          'Delete',
          () => write('deleteFlag', { path: { id, flag: flag.name } }, `The flag ${flag.name} is deleted`),
          'link bad',
          `Delete ${flag.name}`,
        ),
      ],
      'num',
    ],
  ];
  return html`<section><div class="row filters"><h2>Flags</h2>${button('New flag', () => editFlag(id), 'button push')}</div>
    <${Loaded} data=${flags}>${(/** @type {Row} */ { data }) => (data.length > 0 ? html`<${Table} columns=${columns} rows=${data} />` : quiet('There is no flag.'))}<//></section>`;
}

/** @param {string} id @param {Row} [flag] */
const editFlag = (id, flag) =>
  ask(
    flag ? `Change ${flag.name}` : 'New flag',
    html`
  ${
    !flag &&
    html`<${Field} label="Name" name="name" required autofocus autocomplete="off" list="features" />
    <datalist id="features">${FEATURES.map((name) => html`<option value=${name} />`)}</datalist>
    <p class="quiet">A flag that is named like a feature opens or closes it, whatever the plan says: ${FEATURES.join(', ')}.</p>`
  }
  <label class="row"><input type="checkbox" name="enabled" defaultChecked=${flag?.enabled ?? true} />On</label>
  <${Field} label="Share of subjects, in % (all, if empty)" name="share" type="number" min="0" max="100" step="0.1"
    defaultValue=${typeof flag?.per_mille === 'number' ? String(flag.per_mille / 10) : ''} />`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) => {
        const name = flag?.name ?? String(form.get('name')).trim();
        const body = {
          enabled: form.has('enabled'),
          per_mille: form.get('share') ? Math.round(Number(form.get('share')) * 10) : undefined,
        };
        return write('putFlag', { path: { id, flag: name }, body }, `The flag ${name} is saved`);
      },
    },
  );

/** @param {{ id: string }} props */
export function Config({ id }) {
  const path = { id };
  const versions = useRoute('configVersions', { path, query: { order: 'desc', limit: VERSIONS_SHOWN } });
  const newest = versions.value?.data[0]?.version;
  const config = useData(() => read(id), [newest]);
  /** @type {Column[]} */
  const columns = [
    ['Version', (one) => `Version ${one.version}`],
    ['Stored', (one) => when(one.created_at)],
    [
      '',
      (one) =>
        one.version === newest
          ? quiet('in force')
          : button('Restore', () => restore(id, one), 'link', `Restore version ${one.version}`),
      'num',
    ],
  ];
  return html`<section><div class="row filters"><h2>Configuration</h2>${button('Change the values', () => editConfig(id), 'button push')}</div>
    <${Loaded} data=${config}>${(/** @type {Row} */ { text }) => (text === '{}' ? quiet('There is no value.') : html`<${Values} text=${text} />`)}<//>
    ${versions.value?.data.length > 0 && html`<div class="pages"><${Table} columns=${columns} rows=${versions.value.data} /></div>`}</section>`;
}

/** @param {{ text: string }} props */
const Values = ({ text }) => html`<pre class="values" tabindex="0">${text}</pre>`;

/** Reads JSON so that its numbers are written again digit by digit; a double would round a long id. @param {string} text */
function exact(text) {
  const { rawJSON } = /** @type {Row} */ (JSON);
  return JSON.parse(text, (_, value, /** @type {Row} */ context = {}) =>
    typeof value === 'number' && rawJSON ? rawJSON(context.source) : value,
  );
}

/** @param {string} id @param {number} [version] @returns {Promise<{ text: string, etag: string }>} */
async function read(id, version) {
  const { body: response, headers } = await request('config', { path: { id }, query: { version }, raw: true });
  return { text: JSON.stringify(exact(await response.text()).values, null, 2), etag: headers.get('etag') };
}

/** @param {string} id */
async function editConfig(id) {
  const { text, etag } = await read(id);
  ask(
    'Configuration',
    html`<label><span>Values, as a JSON object</span>
    <textarea class="field id" name="values" rows="12" spellcheck=${false} required defaultValue=${text} /></label>`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) =>
        write(
          'putConfig',
          { path: { id }, headers: { 'If-Match': etag }, body: { values: exact(String(form.get('values'))) } },
          'The configuration is saved',
        ),
    },
  );
}

/** @param {string} id @param {Row} old */
async function restore(id, { version }) {
  const { text } = await read(id, version);
  ask(`Restore version ${version}?`, html`<p>These values become the next version.</p><${Values} text=${text} />`, {
    act: 'Restore',
    done: () => write('restoreConfig', { path: { id }, body: { version } }, `Version ${version} is restored`),
  });
}
