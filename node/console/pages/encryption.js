// Encryption at rest: the root key, the files of each node, and the rotations of keys and certificates.
import { can, session } from '../api.js';
import { Table, bad, quiet, state, useRoute, write } from '../lists.js';
import { Command, Facts, Head, Loaded, Select, ask, bytes, html, when } from '../parts.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Record<string, string>} */
const ROOT_KEYS = { file: 'a file', vault: 'Vault', 'aws-kms': 'AWS KMS', cluster: 'not set' };
/** @type {(kind: string) => string} */
const rootKey = (kind) => ROOT_KEYS[kind] ?? kind;
/** @type {(size: number | null) => unknown} */
const size = (value) => (value === null ? quiet('not known') : bytes(value));
/** A button for operators that may change the cluster. @type {(text: string, work: () => unknown) => unknown} */
const button = (text, work) =>
  can('cluster') && html`<button type="button" class="button" onClick=${work}>${text}</button>`;

/** @type {Column[]} */
const NODES = [
  ['Node', (node) => html`<b>${node.node}</b>`],
  ['Root key', (node) => (node.root_key ? rootKey(node.root_key) : quiet('no answer, or an earlier release')), 'words'],
  ['Not encrypted', (node) => size(node.unencrypted_bytes), 'num'],
  [
    'Erased until',
    (node) => node.root_key && (node.erased_until ? when(node.erased_until) : quiet('not yet')),
    'words',
  ],
  ['Failure', (node) => node.root_key && (bad(node.failure) || quiet('none')), 'wrap'],
];

export default function Encryption() {
  const status = useRoute('encryption', {});
  const certificates = useRoute('certificateRotation', {});
  /** @type {Row[]} */
  const tenants = useRoute('tenants', { query: { limit: 1_000 } }).value?.data ?? [];
  return html`<${Head} title="Encryption" text="Each node encrypts its files, and the root key wraps its keys.">
      ${button('Wrap all keys again', wrapKeys)}${tenants.length > 0 && button('Rotate a tenant’s key', () => rotateTenant(tenants))}<//>
    <${Loaded} data=${status}>${(/** @type {Row} */ all) => html`<${NoRootKey} nodes=${all.nodes} />
      <${Facts} rows=${[
        ['Root key', rootKey(all.root_key)],
        ['Not encrypted', size(all.unencrypted_bytes)],
      ]} />
      <section class="part"><h2>Nodes</h2><${Table} columns=${NODES} rows=${all.nodes} /></section>
      <section class="part"><h2>Rotations of keys</h2><${Rotations} rotations=${all.rotations} tenants=${tenants} /></section>`}<//>
    <section class="part"><div class="row between"><h2>Certificates of the nodes</h2>
      ${certificates.value?.status !== 'running' && button('Rotate the certificates', rotateCertificates)}</div>
      <${Loaded} data=${certificates}>${certificateRotation}<//></section>`;
}

/** @param {{ nodes: Row[] }} props */
function NoRootKey({ nodes }) {
  const names = nodes.filter((node) => node.root_key === 'cluster').map(({ node }) => node);
  return (
    names.length > 0 &&
    html`<div class="wrong" role="alert"><h2>No root key is set on ${names.join(', ')}</h2>
    <p>The keys are stored beside the data, so a stolen disk or backup can be read. Set encryption.root_key on every node, and start them again one after the other.</p>
    <${Command} text="skep serve --set encryption.root_key=file:/etc/skep/root.key …" /></div>`
  );
}

/** @param {{ rotations: Row[], tenants: Row[] }} props */
function Rotations({ rotations, tenants }) {
  if (rotations.length === 0) return quiet('No key was rotated in the last 30 days.');
  const names = new Map(tenants.map(({ id, name }) => [id, name]));
  /** @type {Column[]} */
  const columns = [
    [
      'Keys',
      ({ tenant }) => (tenant ? html`Tenant <b><bdi>${names.get(tenant) ?? tenant}</bdi></b>` : 'All, wrapped again'),
      'wrap',
    ],
    ['Status', (one) => state(one.status)],
    ['Began', (one) => when(one.started_at)],
    ['Ended', (one) => one.completed_at && when(one.completed_at)],
  ];
  const newestFirst = [...rotations].sort((a, b) => Date.parse(b.started_at) - Date.parse(a.started_at));
  return html`<${Table} columns=${columns} rows=${newestFirst} />`;
}

/** @param {Row} rotation */
function certificateRotation(rotation) {
  if (rotation.status === 'none') return quiet('The cluster has its first certificate authority.');
  return html`<${Facts} rows=${[
    ['Rotation', state(rotation.status)],
    rotation.step && ['Step', rotation.step],
    rotation.waiting_for.length > 0 && ['Waits for', rotation.waiting_for.join(', ')],
    ['Began', when(rotation.started_at)],
    rotation.completed_at && ['Ended', when(rotation.completed_at)],
  ]} />`;
}

const wrapKeys = () =>
  ask(
    'Wrap all keys again?',
    html`<p>The keys of the nodes and of the backups are wrapped with the current root key. The cluster goes on meanwhile.</p>
  <p>After a change of the root key, keep encryption.previous_root_key until this rotation is completed and a new backup is made.</p>`,
    {
      act: 'Wrap the keys',
      done: () => write('rotateKeys', { body: {} }, 'The rotation is running'),
    },
  );

/** @param {Row[]} tenants */
function rotateTenant(tenants) {
  // The chosen tenant comes first, also if it is not among those that were listed.
  const chosen = session.value.tenant;
  const options = [...(chosen ? [chosen] : []), ...tenants.filter(({ id }) => id !== chosen?.id)].map(
    ({ id, name }) => [id, name],
  );
  ask(
    'Rotate a tenant’s key',
    html`<${Select} label="Tenant" name="tenant" options=${options} />
    <p>The tenant gets a new key, and every node encrypts its data again. The tenant can work meanwhile.</p>`,
    {
      act: 'Rotate the key',
      done: (/** @type {FormData} */ form) =>
        write('rotateKeys', { body: { tenant: form.get('tenant') } }, 'The rotation is running'),
    },
  );
}

const rotateCertificates = () =>
  ask(
    'Rotate the certificates?',
    html`<p>Every node gets a new key, and the cluster a new certificate authority. A node that is down holds the rotation back.</p>
  <p class="warm">All join tokens become invalid. If the keys of a node were stolen, remove that node first.</p>`,
    {
      act: 'Rotate the certificates',
      command: 'skep cluster rotate-certificates',
      done: () => write('rotateCertificates', { body: {} }, 'The rotation is running'),
    },
  );
