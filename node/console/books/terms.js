// The terms on which the cluster sells: its seller, its currency, and the rules of collection.
import { Amount, TextArea, amountOf, partyFields, partyLines, partyOf } from '../billing/fields.js';
import { quiet, useRoute, write } from '../lists.js';
import { Facts, Field, Loaded, ask, html, listOf, money, setCurrency } from '../parts.js';
import { Tick, textOf } from '../people/common.js';
import { button } from '../tenants/settings.js';
import { BOOKS_MS } from './lists.js';

/** @import { Row } from '../lists.js' */

const DAYS = Object.entries({
  due_days: 'Days to pay',
  grace_days: 'Days of grace',
  notice_days: 'Days of notice for prices',
});

export function Terms() {
  const data = useRoute('terms', {}, BOOKS_MS);
  return html`<section class="part"><h2>Terms</h2><${Loaded} data=${data}>${(
    /** @type {Row} */ terms,
  ) => html`<${Facts} rows=${[
    ['Seller', partyLines(terms.seller)],
    terms.footer && ['Footer', terms.footer],
    ['Currency', terms.currency],
    ['Collection', terms.collect ? 'automatic' : 'off'],
    ...DAYS.map(([name, label]) => [label, terms[name]]),
    ['Days between charges', terms.retry_days.join(', ') || quiet('no retry')],
    ['Smallest charge', money(terms.minimum_minor)],
  ]} /><div class="row">${button('Change the seller', () => changeSeller(terms), 'button')}
    ${button('Change the collection', () => changeCollection(terms), 'button')}${button('Change the currency', () => changeCurrency(terms), 'button')}</div>`}<//></section>`;
}

/** @type {(title: string, fields: unknown, bodyOf: (form: FormData) => object) => void} */
const change = (title, fields, bodyOf) =>
  ask(title, fields, {
    act: 'Save',
    done: async (/** @type {FormData} */ form) =>
      setCurrency(await write('changeTerms', { body: bodyOf(form) }, 'The terms are saved')),
  });

/** @param {Row} terms */
const changeSeller = ({ seller, footer }) =>
  change(
    'Seller of the next invoices',
    html`${partyFields(seller)}
  <${TextArea} label="Footer, such as your bank account" name="footer" maxlength="1000" defaultValue=${footer} />`,
    (form) => ({ seller: partyOf(form), footer: form.get('footer') }),
  );

/** @param {Row} terms */
const changeCurrency = ({ currency }) =>
  change(
    'Currency',
    html`
  <p>Prices are not converted: a fee of 4,900 cents becomes 4,900 pence or yen. The currency stays once the books have an amount.</p>
  <${Field} label="Code, such as EUR" name="currency" pattern="[A-Za-z]{3}" defaultValue=${currency} required />`,
    (form) => ({ currency: form.get('currency') }),
  );

/** @param {Row} terms */
const changeCollection = (terms) =>
  change(
    'Collection',
    html`
  <${Tick} label="Charge, remind and suspend customers for the invoices from now on" name="collect" isOn=${terms.collect} />
  <div class="fields">${DAYS.map(([name, label]) => html`<${Field} label=${label} name=${name} type="number" min="0" max="365" defaultValue=${String(terms[name])} required />`)}
    <${Field} label="Days between charges, with commas" name="retry_days" pattern="[0-9, ]*" defaultValue=${terms.retry_days.join(', ')} />
    <${Amount} label="Smallest charge" amount=${terms.minimum_minor} required />
    <${Field} label="Id of a tenant whose feed gets all entries" name="events_tenant" defaultValue=${terms.events_tenant ?? ''} /></div>`,
    (form) => ({
      collect: form.has('collect'),
      ...Object.fromEntries(DAYS.map(([name]) => [name, Number(form.get(name))])),
      retry_days: listOf(form.get('retry_days')).map(Number),
      // The shown minimum may be that of the provider, which must go on following the currency.
      minimum_minor: amountOf(form) === terms.minimum_minor ? undefined : amountOf(form),
      events_tenant: textOf(form, 'events_tenant') ?? null,
    }),
  );
