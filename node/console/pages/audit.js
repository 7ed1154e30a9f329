// The audit: what was asked and answered, newest first, and its hash chain, checked in the browser.
import { call, request, session } from '../api.js';
import { Choice, Command, Copy, Facts, Head, Loaded, ask, attempt, download, html, n, useData, useSettled, when } from '../parts.js';
import { Sha256 } from '../hash.js';
import { program } from '../people/agents.js';
import { useActorNames } from '../people/names.js';
import { useState } from '../vendor.js';

const PAGE = 100;
const CHUNK = 1_000;
const NOTHING = '0'.repeat(64);
/** Fields that the hash of a record covers, in their order. */
const HASHED = [
  'prev',
  'seq',
  'time',
  'index',
  'request_id',
  'actor',
  'key_id',
  'method',
  'path',
  'address',
  'request_sha256',
  'status',
  'code',
  'response_sha256',
  'ms',
  'flags',
  'count',
];

/** Statuses of the choices. */
const STATUSES = { done: '2xx', refused: '4xx' };

const agentOf = (record) => record.user_agent ?? '';

/** Details that a row shows; the record has all. */
const DETAILS_SHOWN = 3;

/** One detail of a record in words, such as `user:author changed: viewer → admin`. */
function wordsOf({ action, target, before, after }) {
  const rights = [before, after].filter((some) => action === 'changed' || some.length > 0).map((some) => some.join(', ') || 'none');
  return `${target} ${action.replaceAll('_', ' ')}${rights.length > 0 ? `: ${rights.join(' → ')}` : ''}`;
}
const detailsOf = (record) => (record.details ?? []).map(wordsOf);

export default function Audit() {
  const { operator, tenant } = session.value;
  const [of, setOf] = useState(operator ? 'cluster' : 'tenant');
  const [words, setWords] = useState('');
  const [kind, setKind] = useState('all');
  const route = of === 'cluster' ? 'clusterAudit' : 'audit';
  // The API finds paths; other words are looked for in the records that are here.
  const path = useSettled(words.startsWith('/') ? words.trim() : '');
  const query = { order: 'desc', status: STATUSES[kind], path };
  const asked = JSON.stringify([of, query]);
  const [older, setOlder] = useState({ asked: null, records: [], cursor: undefined });
  const page = useData((abort) => call(route, { abort, query: { ...query, limit: PAGE } }), [asked], 5_000);
  const actorName = useActorNames(of === 'tenant');
  const callerOf = ({ actor }) => actorName(actor);
  const mine = older.asked === asked ? older : { records: [], cursor: undefined };
  const more = () =>
    attempt(async () => {
      const next = await call(route, {
        query: { ...query, limit: CHUNK, cursor: mine.cursor ?? page.value.next_cursor },
      });
      setOlder({ asked, records: [...mine.records, ...next.data], cursor: next.next_cursor });
    });
  const save = () =>
    attempt(async () => {
      const { body: answer } = await request(of === 'cluster' ? 'clusterExport' : 'auditExport', { raw: true });
      download(`audit-${of === 'cluster' ? 'cluster' : tenant.id}.jsonl`, await answer.blob());
      const trust = operator && (await call('trust'));
      if (trust) download('trust.json', JSON.stringify(trust, null, 1), 'application/json');
      ask(
        'The export is saved',
        html`<p>It ends with a checkpoint that a majority of the replicas signed. This checks the records and the signatures:</p>
      <${Command} text=${`skep audit verify audit-${of === 'cluster' ? 'cluster' : tenant.id}.jsonl${trust ? ' --trust trust.json' : ''}`} />`,
      );
    });
  const matches = (one) =>
    `${one.method} ${one.path} ${one.actor} ${callerOf(one)} ${one.code} ${one.address} ${agentOf(one)} ${one.request_id} ${detailsOf(one)}`
      .toLowerCase()
      .includes(words.toLowerCase().trim());
  return html`<${Head} title="Audit" text="Every change and every rejected call. Each record has the hash of the one before it.">
    <button type="button" class="button" onClick=${save}>Download with signatures</button><//>
    <div class="row filters">${
      operator &&
      tenant &&
      html`<${Choice} label="Whose audit" options=${[
        ['cluster', 'The cluster'],
        ['tenant', tenant.name],
      ]} value=${of} pick=${setOf} />`
    }
      <${Choice} label="Which records" options=${[
        ['all', 'All'],
        ['done', 'Accepted'],
        ['refused', 'Rejected'],
      ]} value=${kind} pick=${setKind} />
      <div class="find">
        <input type="search" class="field" placeholder="Route, caller, target or code" aria-label="Find records" value=${words} onInput=${(event) => setWords(event.target.value)} /></div>
        <${Check} key=${of} route=${route} /></div>
    <${Loaded} data=${page}>${({ data, has_more: hasMore }) => {
      const first = data.at(-1)?.seq ?? Infinity;
      const found = [...data, ...mine.records.filter(({ seq }) => seq < first)].filter(matches);
      return html`<div class="wide"><table class="list steady"><thead><tr><th>Time</th><th>Call</th><th>Answer</th>
        <th>Caller</th><th>From</th><th class="num">Record</th></tr></thead>
        <tbody>${found.map(
          (one) => html`<tr key=${one.seq}><td>${when(one.time)}</td><td class="id wrap most">${one.method} ${one.path}${detailsOf(one)
            .slice(0, DETAILS_SHOWN)
            .map((words) => html`<br /><span class="small quiet">${words}</span>`)}</td>
            <td data-label="Answer" class=${one.status > 399 ? 'bad' : ''}>${one.status} ${one.code}${one.count > 1 && `, ${n(one.count)} times`}</td>
          <td data-label="Caller" class=${callerOf(one) === one.actor ? 'id' : 'wrap'}>${callerOf(one)}</td><td data-label="From">${one.address}${agentOf(one) && html`<br /><span class="small quiet" title=${agentOf(one)}>${program(agentOf(one))}</span>`}</td>
            <td data-label="Record" class="num">
            <button type="button" class="link" onClick=${() => showRecord(one)}>${one.seq}</button></td></tr>`,
        )}
          ${found.length === 0 && html`<tr><td colspan="6">No record matches.</td></tr>`}</tbody></table></div>
        ${(older.asked === asked ? mine.cursor : hasMore) && html`<p class="pages">
          <button type="button" class="button" onClick=${more}>Show older records</button></p>`}`;
    }}<//>`;
}

const showRecord = (one) =>
  ask(
    `Record ${one.seq}`,
    html`<${Facts} rows=${Object.entries(one).map(([name, value]) => [name, html`<span class="id wrap">${name === 'details' ? detailsOf(one).join('; ') : String(value ?? '')}</span>`])} />
  <p><${Copy} text=${JSON.stringify(one)} what="Record" /></p>`,
  );

/** The hash of a record: each field as text, with its length in eight bytes before it. */
function hashOf(record) {
  const hash = new Sha256();
  for (const name of HASHED) {
    const text = new TextEncoder().encode(String(record[name] ?? ''));
    const length = new DataView(new ArrayBuffer(8));
    length.setUint32(4, text.length);
    hash.update(new Uint8Array(length.buffer)).update(text);
  }
  return hash.hex();
}

/** Reads the whole chain and checks each link. */
function Check({ route }) {
  const [told, setTold] = useState(null);
  const run = () =>
    attempt(async () => {
      let [seq, prev, cursor] = [0, NOTHING];
      do {
        const page = await call(route, { query: { limit: CHUNK, order: 'asc', cursor } });
        for (const record of page.data) {
          seq += 1;
          const fault =
            record.seq !== seq
              ? 'is missing'
              : record.prev !== prev || hashOf(record) !== record.hash
                ? 'was changed'
                : null;
          if (fault) {
            setTold({ bad: true, text: `Record ${seq} ${fault}.` });
            return;
          }
          prev = record.hash;
        }
        setTold({ text: `${n(seq)} records checked…` });
        cursor = page.next_cursor;
      } while (cursor);
      setTold({ text: `All ${n(seq)} records are whole.` });
    });
  return html`<button type="button" class="button" onClick=${run}>Check the hash chain</button>
    <span role="status" class=${told?.bad ? 'bad' : 'quiet'}>${told?.text}</span>`;
}
