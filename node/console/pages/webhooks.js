// Webhooks: the URLs that get events, and what each delivery was answered.
import { act, bad, pageOf, quiet, showSecret, state, write } from '../lists.js';
import { Field, Select, Ticks, ask, html, n, when } from '../parts.js';

/** @import { Row } from '../lists.js' */
export const EVENTS = [
  'job.completed',
  'job.failed',
  'job.cancelled',
  'analysis.finding',
  'schedule.missed',
  'watch.changed',
  'watch.failed',
  'usage.threshold',
  'invoice.created',
  'invoice.paid',
  'payment.confirmed',
  'document.created',
  'document.changed',
  'document.marked',
  'document.deleted',
  'redline.refused',
  'pipeline.completed',
  'pipeline.failed',
  'cluster.restored',
  'audit.recorded',
  'user.created',
  'user.changed',
  'user.deleted',
  'key.created',
  'key.changed',
  'key.deleted',
  'plan.changed',
  'flag.changed',
  'incident.opened',
  'incident.escalated',
  'incident.acknowledged',
  'incident.expected',
  'incident.closed',
];
const TEST = { type: 'scan', name: 'Test of a webhook', documents: [{ id: 'test', content: 'Hello.' }] };

/** The API sends only real events, so a test causes one. */
const test = () =>
  ask(
    'Send a test',
    html`<p>A job with one short document runs and is billed. Every active webhook with the event <code>job.completed</code> gets its end.</p>`,
    {
      act: 'Run the job',
      done: () => write('submitJob', { body: TEST }, 'The delivery follows when the job has ended'),
    },
  );

/** @param {number} id */
const rotate = (id) =>
  ask(
    'Rotate the secret',
    html`<${Select} name="overlap" label="The old secret also signs" options=${[
      [86_400, 'for a day'],
      [3_600, 'for an hour'],
      [0, 'no longer'],
    ]} />`,
    {
      act: 'Rotate',
      done: async (/** @type {Row} */ form) =>
        showSecret(await write('rotateWebhook', { path: { id }, body: { overlap_s: Number(form.get('overlap')) } })),
    },
  );

export default pageOf({
  noun: 'webhook',
  title: 'Webhooks',
  text: 'A webhook gets the events that you choose as signed messages. A failed delivery is tried again.',
  name: (one) => one.url,
  columns: [
    ['Events', (one) => one.events.join(', '), 'words'],
    ['Created', (one) => when(one.created_at)],
  ],
  facts: ({ pause_reason: reason, previous_secret_expires_at: end }) => [
    reason && ['Paused', reason],
    end && ['Old secret ends', when(end)],
  ],
  acts: ({ id, status, events }) => [
    status === 'active' && events.includes('job.completed') && act('Send a test', test, 'button main'),
    act('Rotate the secret', () => rotate(id)),
  ],
  form: {
    command: 'URL',
    fields: () =>
      html`<${Field} label="URL" name="url" type="url" required autofocus /><${Ticks} label="Events" name="events" options=${EVENTS} chosen=${EVENTS.slice(0, 3)} />`,
    body: (form) => ({ url: form.get('url'), events: form.getAll('events') }),
  },
  history: ({ id, status }) => ({
    title: 'Deliveries',
    route: 'deliveries',
    blank: quiet('There were no events in the last 7 days.'),
    columns: [
      ['Time', (one) => when(one.created_at)],
      ['Event', (one) => one.event],
      ['Status', (one) => state(one.status)],
      ['Answer', (one) => (one.status === 'delivered' ? 'accepted' : bad(one.error) || quiet('none yet')), 'wrap'],
      ['Attempts', (one) => n(one.attempts), 'num'],
      ['Next try', (one) => one.next_attempt_at && when(one.next_attempt_at)],
      [
        '',
        (one) =>
          status === 'active' &&
          act(
            one.status === 'pending' ? 'Try now' : 'Send again',
            () => write('retryDelivery', { path: { id, delivery_id: one.id } }, 'The delivery is queued'),
            'link',
          ),
        'num',
      ],
    ],
  }),
});
