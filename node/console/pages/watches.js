// Watches: web pages that are checked at an interval, and how their text changed.
import { bad, every, pageOf, quiet } from '../lists.js';
import { Field, html, n, when } from '../parts.js';

/** @param {number} share */
const percent = (share) => `${Number((share * 100).toPrecision(2))} %`;

/** A unified diff without its headers. @param {import('../lists.js').Row} event */
const changes = ({ diff, truncated }) =>
  html`<div class="prose lines">${diff
    .replace(/^--- .*\n\+\+\+ .*\n/u, '')
    .split('\n')
    .map((/** @type {string} */ line) => {
      const tag = { '-': 'del', '+': 'ins', ' ': 'span' }[line[0]];
      return tag && html`<p><${tag}>${line.slice(1)}<//></p>`;
    })}${truncated && quiet('More changes follow, which are not kept.')}</div>`;

export default pageOf({
  noun: 'watch',
  title: 'Watches',
  text: 'A watch reports when the main text of a web page changes. Each check is billed as one document.',
  name: (one) => one.url,
  columns: [
    ['When', (one) => every(one.every_s)],
    [
      'Last check',
      (one) => (one.checked_at ? html`${when(one.checked_at)} ${bad(one.error && 'failed')}` : quiet('not yet')),
    ],
    ['Checks', (one) => n(one.checks), 'num'],
  ],
  facts: (one) => [
    one.error && ['Error', bad(one.error)],
    one.next_run_at && ['Next check', when(one.next_run_at)],
    ['Reports', one.threshold ? `changes from ${percent(one.threshold)} of the words` : 'every change'],
    one.callback_url && ['Callback', one.callback_url],
  ],
  form: {
    command: 'URL',
    fields: () => html`<${Field} label="URL of the page" name="url" type="url" required autofocus />
      <div class="fields"><${Field} label="Minutes between two checks" name="minutes" type="number" min="1" defaultValue="60" required />
        <${Field} label="Least change, in % of the words" name="least" type="number" min="0" max="100" step="any" defaultValue="0" /></div>
      <${Field} label="Callback URL (may be empty)" name="callback" type="url" />`,
    body: (form) => ({
      url: form.get('url'),
      every_s: form.get('minutes') * 60,
      threshold: form.get('least') / 100,
      callback_url: form.get('callback') || undefined,
    }),
  },
  history: () => ({
    title: 'Changes',
    route: 'watchEvents',
    blank: quiet('The text has not changed.'),
    columns: [
      ['Time', (one) => when(one.created_at)],
      ['Words changed', (one) => one.change && percent(one.change), 'num'],
      ['Text', (one) => bad(one.error) || changes(one), 'wrap most'],
    ],
  }),
});
