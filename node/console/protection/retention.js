// How long a tenant keeps its data: the retention and the legal hold of collections, and the retention of the audit.
import { may } from '../api.js';
import { List, quiet, useRoute, write } from '../lists.js';
import { Field, Loaded, State, ask, html, some } from '../parts.js';
import { manage, word } from '../people/common.js';

/** @import { Column, Row } from '../lists.js' */

/** @type {Column[]} */
const COLUMNS = [
  ['Collection', (one) => html`<b>${one.name}</b>`, 'wrap'],
  ['Retention', (one) => (one.retention_days ? some(one.retention_days, 'day') : quiet('unlimited'))],
  ['Legal hold', (one) => (one.legal_hold ? html`<${State} is="on">held<//>` : quiet('none'))],
  [
    '',
    (one) => [
      may('documents:write') &&
        manage('Change retention', () => setRetention(one), 'link', `Change retention of ${one.name}`),
      one.legal_hold
        ? manage('Lift hold', () => liftHold(one), 'link bad', `Lift hold on ${one.name}`)
        : manage('Hold', () => hold(one), 'link', `Hold ${one.name}`),
    ],
    'num',
  ],
];

export const Collections = () => html`<section class="part"><div class="row between"><h2>Retention and legal holds</h2>
  <div class="row">${may('documents:write') && manage('Set a retention', () => setRetention())}${manage('Place a hold', () => hold())}</div></div>
  <${List} route="collections" query=${{ order: 'asc' }} columns=${COLUMNS} blank=${quiet('No collection has a retention or a hold.')} /></section>`;

/** @param {Row} [one] */
const nameField = (one) =>
  !one && html`<${Field} label="Collection" name="name" maxlength="200" autocomplete="off" required autofocus />`;
/** @type {(form: FormData, one?: Row) => string} */
const nameOf = (form, one) => one?.name ?? String(form.get('name')).trim();
/** @param {number | null} [days] */
const daysField = (days) =>
  html`<${Field} label="Days (empty keeps all)" name="days" type="number" min="1" max="36500" defaultValue=${days ?? ''} />`;
/** @param {FormData} form */
const daysOf = (form) => Number(form.get('days')) || null;

// Each dialog sends only its own field, so that a new retention cannot lift a hold.

/** @param {Row} [one] */
const setRetention = (one) =>
  ask(
    one ? `Retention of ${one.name}` : 'Set a retention',
    html`${nameField(one)}${daysField(one?.retention_days)}
  <p class="warm">Each document is deleted so many days after its newest version, also those that are older already. This cannot be undone.</p>`,
    {
      act: 'Set the retention',
      grave: true,
      command: (/** @type {FormData} */ form) =>
        `skep collection set ${word(nameOf(form, one) || 'NAME')} ${daysOf(form) ? `--retention-days ${daysOf(form)}` : '--no-retention'}`,
      done: (/** @type {FormData} */ form) =>
        write(
          'putCollection',
          { path: { name: nameOf(form, one) }, body: { retention_days: daysOf(form) } },
          'The retention is set',
        ),
    },
  );

/** @param {Row} [one] */
const hold = (one) =>
  ask(
    one ? `Hold ${one.name}?` : 'Place a hold',
    html`${nameField(one)}
  <p>Until the hold is lifted, the documents of the collection and the tenant cannot be deleted or erased. The retention of the collection and that of the audit wait.</p>`,
    {
      act: 'Place the hold',
      command: (/** @type {FormData} */ form) =>
        `skep collection set ${word(nameOf(form, one) || 'NAME')} --legal-hold true`,
      done: (/** @type {FormData} */ form) =>
        write(
          'putCollection',
          { path: { name: nameOf(form, one) }, body: { legal_hold: true } },
          'The hold is in place',
        ),
    },
  );

/** @param {Row} one */
const liftHold = ({ name }) =>
  ask(
    `Lift the hold on ${name}?`,
    html`<p>Its documents can be deleted again. A retention or an erasure that waits for this hold goes on.</p>`,
    {
      act: 'Lift the hold',
      grave: true,
      command: `skep collection set ${word(name)} --legal-hold false`,
      done: () => write('putCollection', { path: { name }, body: { legal_hold: false } }, 'The hold is lifted'),
    },
  );

export function AuditRetention() {
  const data = useRoute('auditRetention', {});
  const days = data.value?.retention_days;
  return html`<section class="part"><div class="row between"><h2>Retention of the audit</h2>${data.value && manage('Change', () => setAuditRetention(days), 'button', 'Change the retention of the audit')}</div>
    <${Loaded} data=${data}>${() => html`<p>${days ? `Records are dropped after ${some(days, 'day')}.` : 'All records are kept.'}</p>`}<//></section>`;
}

/** @param {number | null} days */
const setAuditRetention = (days) =>
  ask(
    'Retention of the audit',
    html`${daysField(days)}
  <p class="warm">Older records are dropped at once, and the rest of the chain still verifies. This cannot be undone.</p>`,
    {
      act: 'Set the retention',
      grave: true,
      command: (/** @type {FormData} */ form) =>
        `skep audit retention ${daysOf(form) ? `--days ${daysOf(form)}` : '--off'}`,
      done: (/** @type {FormData} */ form) =>
        write('putAuditRetention', { body: { retention_days: daysOf(form) ?? undefined } }, 'The retention is set'),
    },
  );
