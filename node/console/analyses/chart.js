// The chart of a number: its values, the expected ones and the findings.
import { html, some, when } from '../parts.js';

/** @typedef {{ at: string, value: number, expected: number | null, finding: boolean }} Point */
export const figure = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 }).format;

/**
 * Positions are percentages, so that texts and dots keep their size at any width. `children` stand before the legend.
 * @param {{ name: string, points: Point[], band?: number[], children?: unknown }} props
 */
export function Chart({ name, points: given, band, children }) {
  const points = given.map((one) => ({ ...one, at: Date.parse(one.at) })).sort((a, b) => a.at - b.at);
  const values = [...(band ?? []), ...points.flatMap(({ value, expected }) => [value, expected ?? value])];
  const low = Math.min(...values);
  const high = Math.max(...values);
  const began = points[0].at;
  const ended = points[points.length - 1].at;
  /** @param {number} at */
  const x = (at) => 1 + ((at - began) / (ended - began || 1)) * 98;
  /** @param {number} value */
  const y = (value) => 79 - ((value - low) / (high - low || 1)) * 69;
  /** @param {'value' | 'expected'} key */
  const line = (key) => {
    const places = points.flatMap(({ at, [key]: value }) =>
      value === null ? [] : `${x(at).toFixed(2)} ${y(value).toFixed(2)}`,
    );
    return places.length > 0 ? `M${places.join('L')}h0` : '';
  };
  const odd = points.filter(({ finding }) => finding);
  return html`<div class="row">${children}<ul class="row push legend small"><li class="line">value</li><li class="ahead">expected</li>
      ${band && html`<li class="band">two deviations</li>`}<li class="loss">anomaly</li></ul></div>
    <svg class="curve chart" role="img" aria-label=${`${name}: ${some(points.length, 'value')}, ${odd.length} of them unusual`}>
      ${band && html`<rect class="band" width="100%" y=${`${y(band[1])}%`} height=${`${y(band[0]) - y(band[1])}%`} />`}
      ${[low, high].map((value) => html`<line class="grid" x2="100%" y1=${`${y(value)}%`} y2=${`${y(value)}%`} />`)}
      <svg viewBox="0 0 100 100" preserveAspectRatio="none"><path class="ahead" d=${line('expected')} /><path class="line" d=${line('value')} /></svg>
      ${[low, high].map((value) => html`<text y=${`${y(value)}%`} dy=${value === high ? -4 : 14}>${figure(value)}</text>`)}
      ${odd.map((one) => html`<circle class="loss" cx=${`${x(one.at)}%`} cy=${`${y(one.value)}%`} r="4"><title>${one.value} at ${when(one.at)}</title></circle>`)}
      <text y="98%">${when(began)}</text><text x="100%" y="98%" text-anchor="end">${when(ended)}</text></svg>`;
}
