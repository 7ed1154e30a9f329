// Schedules: jobs that are submitted at fixed times, and their runs.
import { act, bad, every, pageOf, quiet, state, write } from '../lists.js';
import { Field, Select, html, n, some, when } from '../parts.js';

const CATCH_UP = { last: 'the newest runs', all: 'the newest 100 run', none: 'none runs' };
const JOB = '{"type": "scan", "documents": [{"id": "a", "content": "Hello."}]}';

export default pageOf({
  noun: 'schedule',
  title: 'Schedules',
  text: 'A schedule submits the same job at fixed times. No failover repeats or loses a tick.',
  name: (one) => one.job_name ?? one.pipeline ?? one.id,
  columns: [
    [
      'When',
      (one) => (one.cron ? html`<code>${one.cron}</code> ${quiet(one.time_zone)}` : every(one.every_s)),
      'words',
    ],
    ['Next run', (one) => (one.next_run_at ? when(one.next_run_at) : quiet('none'))],
    ['Jobs', (one) => n(one.submitted), 'num'],
    ['Missed', (one) => (one.missed ? bad(n(one.missed)) : quiet('0')), 'num'],
  ],
  facts: (one) => [
    ['Type of job', one.job_type],
    ['Of overdue ticks', CATCH_UP[/** @type {'all'} */ (one.catch_up)]],
  ],
  acts: ({ id }) => act('Run now', () => write('runSchedule', { path: { id } }, 'A run is added'), 'button main'),
  form: {
    command: '--cron "30 2 * * MON-FRI" JOB.json',
    fields: () => html`<${Field} label="Name of its jobs" name="name" maxlength="200" autofocus />
      <${Field} label="When: a cron expression, or seconds between two jobs" name="when" defaultValue="30 2 * * MON-FRI" required />
      <div class="fields"><${Field} label="Time zone" name="zone" defaultValue=${Intl.DateTimeFormat().resolvedOptions().timeZone} required />
        <${Select} label="Of overdue ticks" name="catch_up" options=${Object.entries(CATCH_UP)} /></div>
      <label><span>The job, as JSON</span><textarea class="field id wrap" name="job" rows="4" required defaultValue=${JOB}></textarea></label>`,
    body: (form) => {
      const time = form.get('when').trim();
      const job = JSON.parse(form.get('job'));
      const ticks = /^\d+$/u.test(time)
        ? { every_s: Number(time) }
        : { cron: time, time_zone: form.get('zone').trim() };
      return { ...ticks, catch_up: form.get('catch_up'), job: { ...job, name: form.get('name').trim() || job?.name } };
    },
  },
  history: () => ({
    title: 'Runs',
    route: 'scheduleRuns',
    blank: quiet('It has not run yet.'),
    columns: [
      ['Due', (one) => when(one.due_at)],
      ['Status', (one) => state(one.status)],
      ['Cause', (one) => (one.ticks ? some(one.ticks, 'tick') : 'on request')],
      [
        'Job',
        ({ job_id: job, run_id: run, error }) =>
          job || run
            ? html`<a class="id" href=${run ? `#/pipelines/${run}` : `#/jobs/${job}`}>${run ?? job}</a>`
            : bad(error),
        'wrap',
      ],
    ],
  }),
});
