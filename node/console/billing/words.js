// Meters, amounts below a cent, prices and statuses in words, for the pages of bills, plans and tenants.
import { State, html, n } from '../parts.js';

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
const LOOKS = { paid: 'on', confirmed: 'on', active: 'on', open: 'busy', pending: 'busy', failed: 'off' };
const exact = new Intl.NumberFormat('en', { minimumFractionDigits: 2, maximumFractionDigits: 6 });

/** @param {string} meter */
export const meterName = (meter) => (meter === 'base' ? 'Base fee, in days' : (METERS[meter] ?? meter));
/** Millionths of a dollar without rounding, because a day or a unit often costs less than a cent. @param {number} micros */
export const price = (micros) => `$${exact.format(micros / 1e6)}`;
/** The status of an invoice, a credit or a payment. @param {Row} one */
export const statusOf = ({ status }) => html`<${State} is=${LOOKS[status] ?? 'wait'}>${status}<//>`;

/** The price of a meter in a plan, one step a line. The API counts the end of a tier after the included units. @param {Row} price */
export function steps({ included, limit, tiers }) {
  /** @param {Row} tier */
  const step = ({ up_to: end, unit_micros: micros }) => `${price(micros)} each${end === null ? '' : ` up to ${n(included + end)}`}`;
  const paid = tiers.length > 0 ? [included > 0 && `${n(included)} included`, ...tiers.map(step)] : ['free'];
  return [...paid, limit !== null && `at most ${n(limit)}`].filter(Boolean).map((line) => html`<div>${line}</div>`);
}
