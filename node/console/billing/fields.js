// Amounts and addresses in forms, for tenants and operators.
import { quiet } from '../lists.js';
import { Field, currency, html } from '../parts.js';
import { Address, textOf } from '../people/common.js';

/** @import { Row } from '../lists.js' */

/** The API's units in one dollar, euro or yen. The name of a field says which unit it has. @param {string} name */
const scaleOf = (name) => 10 ** (currency.value.decimals + (name.endsWith('_micros') ? 4 : 0));

/** `amount`, `min` and `max` are in the API's unit; a person writes whole currency. @param {Row} props */
export function Amount({ label, name = 'amount_minor', amount, min = 0, max, ...props }) {
  if (!currency.value) return null;
  /** @param {number | null | undefined} units */
  const text = (units) => (typeof units === 'number' ? String(units / scaleOf(name)) : undefined);
  return html`<${Field} label=${`${label}, in ${currency.value.code}`} name=${name} type="number" step=${text(1)} min=${text(min)} max=${text(max)}
    defaultValue=${text(amount)} ...${props} />`;
}

/** The value of an `Amount`; null if it is empty. @param {FormData} form */
export function amountOf(form, name = 'amount_minor') {
  if (!form.has(name)) throw new Error('The currency is not known yet. Try again in a moment.');
  return form.get(name) === '' ? null : Math.round(Number(form.get(name)) * scaleOf(name));
}

/** @param {Row} props */
export const TextArea = ({ label, ...props }) =>
  html`<label><span>${label}</span><textarea class="field" rows="3" ...${props} /></label>`;

/** The fields of a seller or a buyer. @param {Row} party */
export const partyFields = (
  party,
) => html`<${Field} label="Name" name="name" maxlength="200" defaultValue=${party.name} autofocus />
  <${TextArea} label="Postal address" name="address" maxlength="500" defaultValue=${party.address} />
  <div class="fields"><${Field} label="Tax number" name="tax_id" maxlength="64" defaultValue=${party.tax_id} />
    <${Address} required=${false} defaultValue=${party.email} /></div>`;

/** @param {FormData} form */
export const partyOf = (form) =>
  Object.fromEntries(['name', 'address', 'tax_id', 'email'].map((name) => [name, textOf(form, name) ?? '']));

/** @param {Row} party */
export function partyLines({ name, address, tax_id: taxId, email }) {
  const lines = [name, ...address.split('\n'), taxId, email].filter(Boolean);
  return lines.length > 0 ? lines.map((line) => html`<div>${line}</div>`) : quiet('not set');
}
