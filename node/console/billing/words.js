// Meters, prices and statuses in words.
import { State, clock, currency, day, html, money, n } from '../parts.js';

/** @import { Row } from '../lists.js' */

/** The meters in the order of an invoice's lines. @type {Record<string, string>} */
export const METERS = {
  requests: 'Requests',
  documents: 'Documents',
  searches: 'Searches',
  answers: 'Answers',
  redlines: 'Redlines',
  pages: 'Pages',
  analyses: 'Analyses',
  ocr_pages: 'Pages read by OCR',
  stored_mib_days: 'Storage, in MiB-days',
};
/** @type {Record<string, string>} */
const FEES = { base: 'Base fee, in days', allowance: 'Included units used before leaving' };
/** @type {Record<string, string>} */
const LOOKS = {
  paid: 'on',
  confirmed: 'on',
  active: 'on',
  open: 'busy',
  pending: 'busy',
  processing: 'busy',
  failed: 'off',
  overdue: 'off',
  past_due: 'off',
  unpaid: 'off',
};
const BALANCES = {
  open_minor: 'Open',
  overdue_minor: 'Overdue',
  processing_minor: 'Processing',
  prepaid_minor: 'Prepaid',
};

/** @param {string} meter */
export const meterName = (meter) => FEES[meter] ?? METERS[meter] ?? meter;
/** 10,000ths of the minor unit without rounding, because a day or a unit often costs less than a cent. @param {number} micros */
export const price = (micros) => currency.value?.exact.format(micros / 10 ** (currency.value.decimals + 4)) ?? '…';
/** A deadline. It has its time of day, because the tenant's midnight may not be the reader's. @param {string} time */
export const moment = (time) => `${day(time)} at ${clock(time).slice(0, 5)}`;
/** @param {Row} one */
export const statusOf = ({ status }) => html`<${State} is=${LOOKS[status] ?? 'wait'}>${status.replace('_', ' ')}<//>`;

/** The status of a payment, with its failure, its refunds and its dispute. @param {Row} payment */
export function paymentStatus({ status, failure, refunded_minor: refunded, dispute }) {
  const notes = [
    status === 'failed' && failure?.replaceAll('_', ' '),
    refunded > 0 && `${money(refunded)} refunded`,
    dispute && `dispute ${dispute}`,
  ];
  return html`<div>${statusOf({ status })}${notes.filter(Boolean).map((note) => html`<div class="quiet small">${note}</div>`)}</div>`;
}

/** The figures of one customer or of all. @param {Row} sums */
export const balances = (sums) =>
  Object.entries(BALANCES).map(([field, name]) => html`<div><dt>${name}</dt><dd>${money(sums[field])}</dd></div>`);

/** Whether a plan has any price. @param {Row} plan */
export const isPaid = (plan) =>
  plan.base_minor > 0 ||
  plan.unit_price_micros > 0 ||
  Object.values(plan.prices ?? {})
    .flatMap(({ tiers }) => tiers)
    .some((tier) => tier.unit_micros > 0);

/** The price of a meter in a plan, one step a line. The API counts the end of a tier after the included units. @param {Row} price */
export function steps({ included, limit, tiers }) {
  /** @param {Row} tier */
  const step = ({ up_to: end, unit_micros: micros }) =>
    `${price(micros)} each${end === null ? '' : ` up to ${n(included + end)}`}`;
  const paid = tiers.length > 0 ? [included > 0 && `${n(included)} included`, ...tiers.map(step)] : ['free'];
  return [...paid, limit !== null && `at most ${n(limit)}`].filter(Boolean).map((line) => html`<div>${line}</div>`);
}
