// Fields that give a role to each of several names, such as the groups of a provider.
import { html } from '../parts.js';
import { useRef, useState } from '../vendor.js';

/** @typedef {{ name: string, role: string }} Pair */

/** The first of `roles` is that of a new row. @param {{ label: string, noun: string, pairs: Pair[], roles: string[], add: string }} props */
export function Pairs({ label, noun, pairs, roles, add }) {
  /** @type {[(Pair & { key: number })[], (rows: object[]) => void]} */
  const [rows, setRows] = useState(pairs.map((pair, key) => ({ ...pair, key })));
  const next = useRef(pairs.length);
  const adder = useRef();
  const focused = useRef(pairs.length - 1);
  /** @param {number} key @param {HTMLInputElement | null} field */
  const focusNew = (key, field) => {
    if (!field || key <= focused.current) return;
    focused.current = key;
    field.focus();
  };
  /** @param {number} key */
  const remove = (key) => {
    setRows(rows.filter((row) => row.key !== key));
    adder.current.focus();
  };
  return html`<fieldset class="pairs"><legend>${label}</legend>${rows.map(
    ({ key, name, role }, i) => html`<div key=${key}>
      <input class="field" name="pair-name" aria-label=${`${noun} ${i + 1}`} placeholder=${noun} autocomplete="off" defaultValue=${name}
        ref=${(/** @type {HTMLInputElement | null} */ field) => focusNew(key, field)} />
      <select class="field" name="pair-role" aria-label=${`Role ${i + 1}`}>${[...new Set([...roles, role])].map(
        (one) => html`<option value=${one} defaultSelected=${one === role}>${one}</option>`,
      )}</select>
      <button type="button" class="link" aria-label=${`Remove row ${i + 1}`} onClick=${() => remove(key)}>Remove</button></div>`,
  )}
    <button type="button" class="link" ref=${adder} onClick=${() => setRows([...rows, { key: next.current++, name: '', role: roles[0] }])}>${add}</button></fieldset>`;
}

/** Reads the rows of `Pairs` that have a name. @param {FormData} form @returns {Pair[]} */
export function pairsOf(form) {
  const roles = form.getAll('pair-role');
  const pairs = form
    .getAll('pair-name')
    .map((name, i) => ({ name: String(name).trim(), role: String(roles[i]) }))
    .filter(({ name }) => name);
  const seen = new Set();
  for (const { name } of pairs) {
    if (seen.has(name)) throw new Error(`${name} is named twice.`);
    seen.add(name);
  }
  return pairs;
}
