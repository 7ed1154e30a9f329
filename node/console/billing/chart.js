// The usage and the cost of an invoice's period: a chart by day, and the sum of each meter.
import { Table, quiet, useRoute } from '../lists.js';
import { Choice, Loaded, datesOf, html, n } from '../parts.js';
import { useState } from '../vendor.js';
import { meterName, price } from './words.js';

/** @import { Column, Row } from '../lists.js' */
/** @typedef {'quantity' | 'amount_micros'} Figure */

const FIGURES = [
  ['amount_micros', 'Cost'],
  ['quantity', 'Usage'],
];
/** A day with any usage stays visible beside a much larger one. */
const HEIGHT_MIN = 0.04;

/** @type {(rows: Row[], figure: Figure) => number} */
const sum = (rows, figure) => rows.reduce((all, row) => all + row[figure], 0);

/** `id` is that of an invoice, or `upcoming`. @param {{ id: string, period: string }} props */
export function Meters({ id, period }) {
  const usage = useRoute('invoiceUsage', { path: { id } });
  return html`<section class="part meters"><h2>Usage and cost by meter</h2><${Loaded} data=${usage}>${(
    /** @type {Row} */ { data },
  ) =>
    data.length > 0
      ? html`<${ByMeter} rows=${data} period=${period} />`
      : quiet('Nothing was used in this period.')}<//></section>`;
}

/** @param {{ rows: Row[], period: string }} props */
function ByMeter({ rows, period }) {
  const [chosen, setChosen] = useState('');
  const [chosenFigure, setFigure] = useState('amount_micros');
  const meters = [...new Set(rows.map((row) => row.meter))];
  const meter = meters.includes(chosen) ? chosen : '';
  // The quantities of different meters have no sum.
  const figure = meter ? chosenFigure : 'amount_micros';
  /** @param {string} name */
  const rowsOf = (name) => rows.filter((row) => !name || row.meter === name);
  /** @type {Column[]} */
  const columns = [
    ['Meter', ({ id }) => meterName(id)],
    ['Usage', ({ id }) => n(sum(rowsOf(id), 'quantity')), 'num'],
    ['Cost', ({ id }) => price(sum(rowsOf(id), 'amount_micros')), 'num'],
  ];
  return html`<div class="columns"><div><div class="row filters">
      <select class="field find" aria-label="Meter of the chart" value=${meter} onChange=${(/** @type {Row} */ event) => setChosen(event.target.value)}>
        <option value="">Cost of all meters</option>${meters.map((one) => html`<option value=${one}>${meterName(one)}</option>`)}</select>
      ${meter && html`<${Choice} label="Figure of the chart" options=${FIGURES} value=${figure} pick=${setFigure} />`}</div>
    <${Days} rows=${rowsOf(meter)} period=${period} figure=${figure} /></div>
    <${Table} columns=${columns} rows=${meters.map((id) => ({ id }))} /></div>`;
}

/** @param {{ rows: Row[], period: string, figure: Figure }} props */
function Days({ rows, period, figure }) {
  const shown = figure === 'quantity' ? n : price;
  // After a change of the time zone, a day of the period may lie outside its month.
  const dates = [...new Set([...datesOf(period), ...rows.map((row) => row.date)])].sort();
  const values = dates.map((date) =>
    sum(
      rows.filter((row) => row.date === date),
      figure,
    ),
  );
  const most = Math.max(...values);
  return html`<div class="bins days" vars=${{ '--days': dates.length }}>${values.map(
    (value, i) => html`
    <span role="img" title=${`${dates[i]}: ${shown(value)}`} aria-label=${`${dates[i]}: ${shown(value)}`}>
      <i vars=${{ '--h': value && Math.max(HEIGHT_MIN, value / most) }}></i></span>`,
  )}</div>
    <p class="row between quiet small"><span>${dates[0]}</span><span>highest day: ${shown(most)}</span><span>${dates.at(-1)}</span></p>`;
}
