// The API of skep: the session, calls with their retries, streams, and the cluster map over time.
import { inPlainWords } from './plain.js';
import { ROUTES } from './routes.js';
import { signal } from './vendor.js';

/** Routes that belong to one tenant: an operator names it in `X-Tenant-Id`. */
const OF_A_TENANT = /^\/v1\/(?!tenants|plans|models|books)/u;
/** This file is at `console/DIGEST/api.js` below the root of the API, also behind a proxy with a prefix. */
export const ROOT = new URL('../../', import.meta.url);

/** What a 401 means. */
export const NOT_VALID = 'This key is not valid: it was revoked, has expired, or was never issued.';
const ATTEMPTS_MAX = 5;
const WAIT_MS_MAX = 10_000;
const CALLS_MAX = 40;
/** A longer body is not copied into a command. */
const CURL_BODY_MAX = 4_000;

/** An answer that is not a success, as `application/problem+json` describes it. */
export class Problem extends Error {
  constructor(body) {
    super(isPlain() ? inPlainWords(body) : body.detail || body.title || 'the call failed');
    Object.assign(this, body);
  }
}

/** No answer came: the node, or the way to it, is gone. */
export class Unreachable extends Error {
  title = 'No answer';
  retryable = true;
}

/**
 * The caller: `{ key, tokens, user, operator, operatorKey, rights, scopes, tenant }`, or null. A user who has signed in
 * has `tokens` (see `session.js`) instead of `key`. An operator chooses the tenant.
 */
export const session = signal(null);
/** Why the last session ended, for the sign-in page. */
export const ended = signal('');
/** A link from a mail or from single sign-on that the sign-in page has yet to handle: `{ view, query }`. */
export const arrival = signal(null);
/** Calls of the current page, newest first, and the last one of all. */
export const calls = signal([]);
export const lastCall = signal(null);
/** Since when the node of this page does not answer; null while it does. */
export const lost = signal(null);
/** A call that waits before it is repeated: `{ route, attempt }`. */
export const waiting = signal(null);

export const pause = (ms) =>
  new Promise((done) => {
    setTimeout(done, ms);
  });

/** Calls a route. Gives the JSON of the answer; with `raw` the answer itself. */
export async function call(route, options = {}) {
  const { body } = await request(route, options);
  return body;
}

/**
 * Calls a route. Repeats what the API asks to repeat, and writes that got no answer: their Idempotency-Key makes that
 * safe. With `key: null` the call has no credential.
 */
export async function request(route, options = {}) {
  const { body, headers, abort, key = session.value?.key, tenant = session.value?.tenant?.id, raw, once } = options;
  const { tokens = key === undefined ? session.value?.tokens : undefined } = options;
  const [method, path] = target(route, options);
  const sent = { ...(key && { Authorization: `Bearer ${key}` }), ...headers };
  if (key?.startsWith('sk_admin_') && OF_A_TENANT.test(path) && tenant) sent['X-Tenant-Id'] = tenant;
  if (method !== 'GET') sent['Idempotency-Key'] = random();
  const isFile = body instanceof Blob;
  if (body !== undefined) sent['Content-Type'] = isFile ? 'application/x-tar' : 'application/json';
  const content = isFile || body === undefined ? body : JSON.stringify(body);
  const shown = { method, path, tenant: sent['X-Tenant-Id'], body: isFile ? undefined : JSON.stringify(body, masked) };
  const send = (token) => {
    if (token) sent.Authorization = `Bearer ${token}`;
    return answerOf(shown, { method, headers: sent, body: content, signal: abort, cache: 'no-store' }, raw);
  };
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await (tokens ? tokens.use(send) : send());
    } catch (error) {
      const wait = error instanceof Unreachable && method !== 'GET' ? 1_000 : error.retry_after_ms;
      const again = !once && attempt < ATTEMPTS_MAX && wait <= WAIT_MS_MAX && (error.retryable || error.status === 429);
      if (error.status === 401 && key && key === session.value?.key) signOut(NOT_VALID);
      if (!again || abort?.aborted) throw error;
      waiting.value = { route, attempt };
      await pause(wait);
    } finally {
      if (waiting.value?.route === route) waiting.value = null;
    }
  }
}

/** Keeps secrets out of the log of calls. */
const masked = (name, value) => (/^(?:(?:current_)?password|(?:refresh_)?token|client_secret|code)$/u.test(name) ? '…' : value);

let hasBackupPlace = null;
/** The newest backups; null where backups have no place. The settings say so without an error in the log of the browser. */
export async function backups(abort) {
  hasBackupPlace ??= (await call('ready', { abort, query: { verbose: true } })).settings['backup.location_is_set'] ?? true;
  return hasBackupPlace ? (await call('backups', { abort })).data : null;
}

/** The method and the path of a call. */
export function target(route, { path = {}, query = {} }) {
  const [method, pattern] = ROUTES[route].split(' ');
  const filled = pattern.replace(/\{(\w+)\}/gu, (_, name) => encodeURIComponent(path[name]));
  const asked = Object.entries(query).filter(([, value]) => value !== undefined && value !== null && value !== '');
  const search = new URLSearchParams(asked).toString();
  return [method, search ? `${filled}?${search}` : filled];
}

async function answerOf(shown, init, raw) {
  const began = performance.now();
  let response;
  try {
    response = await fetch(new URL(`.${shown.path}`, ROOT), init);
  } catch (error) {
    if (init.signal?.aborted) throw error;
    lost.value ??= Date.now();
    note({ ...shown, status: 0, ms: performance.now() - began });
    throw new Unreachable('No answer came. The page asks again by itself.');
  }
  lost.value = null;
  const header = (name) => response.headers.get(name);
  const ms = performance.now() - began;
  note({
    ...shown,
    status: response.status,
    ms,
    node: header('skep-node'),
    owner: header('skep-owner'),
    scored: header('skep-scored-by'),
    id: header('x-request-id'),
  });
  if (response.ok) return { body: raw ? response : await response.json(), headers: response.headers, ms };
  const told = await response.json().catch(() => ({}));
  throw new Problem({
    status: response.status,
    title: `The answer is ${response.status}`,
    request_id: header('x-request-id'),
    ...told,
  });
}

/** Adds a call to the log. Repeated reads share a line, so that the list does not run away. */
function note(one) {
  lastCall.value = one;
  const known = calls.value.findIndex(
    (old) => one.method === 'GET' && old.method === 'GET' && old.path === one.path && old.tenant === one.tenant,
  );
  if (known < 0) calls.value = [{ ...one, times: 1 }, ...calls.value].slice(0, CALLS_MAX);
  else calls.value = calls.value.with(known, { ...one, times: calls.value[known].times + 1 });
}

/** The call as a command. */
export function curl({ method, path, tenant, body = '' }) {
  const quoted = (text) => `'${text.replaceAll("'", `'\\''`)}'`;
  const data = body.length > CURL_BODY_MAX ? '@body.json' : quoted(body);
  return [
    `curl -s${method === 'GET' ? '' : ` -X ${method}`} "$SKEP_URL"${quoted(path)} -H "Authorization: Bearer $SKEP_KEY"`,
    tenant && `-H 'X-Tenant-Id: ${tenant}'`,
    body && `-H 'Content-Type: application/json' --data-binary ${data}`,
  ]
    .filter(Boolean)
    .join(' ');
}

/** Random hex digits. `crypto.randomUUID` does not exist on pages without TLS. */
export const random = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');

// The session. The key is kept in the tab, in the browser only if the user asks for it. The tokens of a user take its
// place there, as JSON.

export const KEY = 'skep.key';
/** Texts that the user has typed and not yet sent. */
export const DRAFTS = 'skep.drafts';
const TENANT = 'skep.tenant';
export const stored = (work) => {
  try {
    return work();
  } catch {
    return null;
  }
}; // private windows may refuse
export const storedKey = () => stored(() => sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY));

/** Checks a key and begins a session. */
export async function signIn(key, keep = false) {
  const { kind, key_id: id, rights = [] } = await call('whoami', { key });
  const operator = kind === 'operator';
  const found = operator ? await operatorOf(key) : await tenantOf(key);
  stored(() => sessionStorage.setItem(KEY, key));
  if (keep) stored(() => localStorage.setItem(KEY, key));
  ended.value = '';
  session.value = { key, operator, operatorKey: operator ? id : null, rights, ...found };
  document.documentElement.dataset.can = ['tenants', 'cluster'].filter(can).join(' ');
}

/** The first tenants. Their list needs every shard, and an operator must get in without it when a shard has failed. */
async function firstTenants(view, key) {
  if (view.shards.some((shard) => spareVoters(view, shard) < 0)) return [];
  try {
    return (await call('tenants', { key, query: { limit: 100 } })).data;
  } catch (error) {
    if (error.status >= 503) return [];
    throw error;
  }
}

async function operatorOf(key) {
  const view = await call('cluster', { key });
  learn(view, key);
  const data = await firstTenants(view, key);
  const chosen = stored(() => sessionStorage.getItem(TENANT));
  const tenant =
    data.find(({ id }) => id === chosen) ?? data.find(({ status }) => status === 'active') ?? data[0] ?? null;
  return { scopes: null, tenant };
}

async function tenantOf(key) {
  const { tenant, scopes, key: own, user } = await call('me', { key });
  return { tenant, scopes, user, keyId: own.key_id };
}

/** Signs out, and deletes the session of a user on the server. */
export const leave = async () => (session.value?.tokens ? session.value.tokens.end() : signOut());

/** Forgets the credential. */
export function signOut(why = '') {
  session.value?.tokens?.close();
  for (const storage of ['sessionStorage', 'localStorage']) stored(() => globalThis[storage].removeItem(KEY));
  for (const name of [HISTORY, DRAFTS]) stored(() => sessionStorage.removeItem(name));
  ended.value = why;
  session.value = null;
  calls.value = [];
  map.value = null;
  history.value = null;
}

export const prefer = (id) => stored(() => sessionStorage.setItem(TENANT, id));

/** The tenant that an operator looks at. */
export function choose(tenant) {
  prefer(tenant.id);
  session.value = { ...session.value, tenant };
}

/** Whether the caller is an operator with this right. Elements with `data-needs` are shown only to them. */
export const can = (right) => Boolean(session.value?.rights.some((one) => one === right || one === 'all'));
/** Whether the caller has this scope. Operators act for a tenant if they have the right, or else only read. */
export const may = (scope) =>
  session.value?.operator ? scope.endsWith(':read') || can('tenants') : [scope, scope.replace('documents:', 'jobs:')].some((it) => session.value?.scopes.includes(it));

const ADMINISTRATIVE_SCOPES = ['keys:read', 'keys:write', 'audit:read'];
/** Whether the caller is a signed-in user without an administrative scope, who is shown no route, id, node or command. */
export const isPlain = () => Boolean(session.value?.tokens) && !ADMINISTRATIVE_SCOPES.some(may);

// Streams.

/** Reads the events of a stream until its last, and goes on after a cut. `EventSource` could not send the key. */
export async function follow(route, options, take) {
  let last = 0;
  while (!options.abort.aborted) {
    try {
      const { body: response } = await request(route, {
        ...options,
        raw: true,
        headers: { 'Last-Event-ID': String(last) },
      });
      for await (const event of events(response.body)) {
        last = event.id;
        take(event);
        if (event.kind === 'done') return;
      }
    } catch (error) {
      if (options.abort.aborted) return;
      if (error instanceof Problem && !error.retryable) throw error;
    }
    await pause(500);
  }
}

async function* events(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    text += value;
    const parts = text.split('\n\n');
    text = parts.pop();
    for (const part of parts) {
      const fields = Object.fromEntries(
        part.split('\n').map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 2)]),
      );
      if (fields.data) yield { id: Number(fields.id), kind: fields.event, data: JSON.parse(fields.data) };
    }
  }
}

/** Places of spans count Unicode characters, those of JavaScript UTF-16 units: converts them. */
export function inUnits(text, spans) {
  const places = [0];
  for (const character of text) places.push(places.at(-1) + character.length);
  const unit = (place) => places[Math.min(place, places.length - 1)];
  return spans.map((span) => ({ ...span, start: unit(span.start), end: unit(span.end) }));
}

// The cluster map, and how it changed: first as the cluster recorded it, then as the console saw it.

/** The last answer of `GET /admin/v1/cluster`. */
export const map = signal(null);
/** `{ start, from, to, changes }`: the map when the history begins, and every change since. A change is
 *  `{ at, node, state }`, `{ at, shard, leader }` or `{ at, shard, replicas }`; `{ at, unseen }` is a time without a look. */
export const history = signal(null);

const HISTORY = 'skep.history';
const CHANGES_MAX = 2_000;
const UNSEEN_MS = 15_000;
/** Recorded events that are read when the console begins to look. */
const EVENTS = 500;
/** A transfer of a leadership takes less; it is no time without an owner. */
const TRANSFER_MS = 400;
/** The state of a node before and after an event. */
const STATES = { node_joined: ['gone', 'up'], node_up: ['down', 'up'], node_down: ['up', 'down'] };
/** States whose names in events differ from those of the map. */
const NAMES = { active: 'up', removed: 'gone' };
/** The address of a node without its scheme. */
export const addressOf = ({ http }) => http.replace(/^\w+:\/\//u, '');
export const isDown = (state) => state === 'down' || state === 'lost';
/** How many more voters a shard can lose; negative if it has no quorum. */
export function spareVoters({ nodes }, { replicas }) {
  const voters = replicas.filter(({ role }) => role === 'voter');
  const alive = voters.filter(({ node }) => nodes.some(({ id, state }) => id === node && !isDown(state)));
  return alive.length - Math.floor(voters.length / 2) - 1;
}

/** The map in short. The API names a dead node as leader until another takes over: such a shard has no owner. */
function pictureOf({ nodes, shards }) {
  const state = Object.fromEntries(nodes.map((node) => [node.id, node.state]));
  const owner = ({ leader }) => (leader && !isDown(state[leader]) ? leader : null);
  return {
    nodes: state,
    leaders: Object.fromEntries(shards.map((shard) => [shard.id, owner(shard)])),
    replicas: Object.fromEntries(shards.map((shard) => [shard.id, shard.replicas.map(({ node }) => node).join()])),
  };
}

/** Takes a new look at the cluster into the history. During the sign-in there is no session yet, only `key`. */
function learn(view, key) {
  const now = Date.now();
  const next = pictureOf(view);
  const past = history.value ?? stored(() => JSON.parse(sessionStorage.getItem(HISTORY)));
  map.value = view;
  if (past?.cluster !== view.cluster_id) {
    history.value = { cluster: view.cluster_id, start: next, from: now, to: now, changes: [] };
    // Without them, for example during an upgrade, the history begins now.
    call('events', { key, query: { order: 'desc', limit: EVENTS } }).then(
      ({ data }) => {
        history.value = recall(history.value, data.reverse());
      },
      () => {},
    );
    return;
  }
  const before = pictureAt(past, Infinity);
  const changes = [];
  if (now - past.to > UNSEEN_MS) changes.push({ at: past.to, unseen: now });
  const heard = Object.fromEntries(view.nodes.map(({ id, last_seen_ms: ms }) => [id, ms]));
  /** A dead node is noticed late; the time when it was last heard of is nearer to the truth. */
  const diedAt = (node) => Math.max(past.to - 1_000, now - (heard[node] ?? 0));
  for (const node of new Set([...Object.keys(before.nodes), ...Object.keys(next.nodes)])) {
    const state = next.nodes[node] ?? 'gone';
    if (state !== before.nodes[node]) changes.push({ at: isDown(state) ? diedAt(node) : now, node, state });
  }
  for (const [id, leader] of Object.entries(next.leaders)) {
    const shard = Number(id);
    const former = before.leaders[id];
    const died = former && isDown(next.nodes[former]);
    if (died && leader) changes.push({ at: diedAt(former), shard, leader: null });
    if (leader !== former) changes.push({ at: died && !leader ? diedAt(former) : now, shard, leader });
    if (next.replicas[id] !== before.replicas[id]) changes.push({ at: now, shard, replicas: next.replicas[id] });
  }
  const all = { ...past, to: now, changes: [...past.changes, ...changes].sort((a, b) => a.at - b.at) };
  while (all.changes.length > CHANGES_MAX) {
    all.start = pictureAt({ ...all, changes: all.changes.splice(0, 100) }, Infinity);
    all.from = all.changes[0].at;
  }
  history.value = all;
  if (changes.length) stored(() => sessionStorage.setItem(HISTORY, JSON.stringify(all)));
}

/** The history with recorded events, oldest first, in front of what the console saw. */
export function recall(past, events) {
  const start = { nodes: { ...past.start.nodes }, leaders: { ...past.start.leaders }, replicas: past.start.replicas };
  const changes = [];
  const known = {};
  for (const { at: time, kind, node, state, shard, gap_ms: gap } of events) {
    const at = Date.parse(time);
    if (at >= past.from || ['replica_moved', 'copy_promoted'].includes(kind) || !node) continue;
    if (kind === 'shard_opened') {
      if (!(shard in known)) start.leaders[shard] = null;
      if (gap > TRANSFER_MS) changes.push({ at: at - gap, shard, leader: null });
      changes.push({ at, shard, leader: node });
      known[shard] = node;
      continue;
    }
    const [before, after] = STATES[kind] ?? ['up', NAMES[state] ?? state];
    if (!(node in known)) start.nodes[node] = before;
    if (known[node] !== after) changes.push({ at, node, state: after });
    known[node] = after;
  }
  if (changes.length === 0) return past;
  // What no event says was so when the console began to look.
  const recorded = pictureAt({ start, changes }, Infinity);
  for (const [node, state] of Object.entries(past.start.nodes))
    if (recorded.nodes[node] !== state) changes.push({ at: past.from, node, state });
  for (const [shard, leader] of Object.entries(past.start.leaders))
    if (recorded.leaders[shard] !== leader) changes.push({ at: past.from, shard: Number(shard), leader });
  changes.sort((a, b) => a.at - b.at);
  return { ...past, start, from: changes[0].at, changes: [...changes, ...past.changes] };
}

/** The map as it was at a time. */
export function pictureAt({ start, changes }, time) {
  const now = { nodes: { ...start.nodes }, leaders: { ...start.leaders }, replicas: { ...start.replicas } };
  for (const { at, node, state, shard, leader, replicas } of changes) {
    if (at > time) break;
    if (node) now.nodes[node] = state;
    else if (replicas !== undefined) now.replicas[shard] = replicas;
    else if (leader !== undefined) now.leaders[shard] = leader;
  }
  return now;
}

/** Losses of nodes: `{ at, node, until, shards: [{ shard, leader, ms }] }`, oldest first. `leader` is null while a shard has none. */
export function failovers({ changes }) {
  return changes
    .filter(({ node, state }) => node && isDown(state))
    .map(({ at, node }) => {
      const orphaned = changes.filter((one) => one.leader === null && Math.abs(one.at - at) < 2_000);
      const shards = orphaned.map((one) => {
        const next = changes.find((other) => other.shard === one.shard && other.leader && other.at > one.at);
        return { shard: one.shard, leader: next?.leader ?? null, ms: next ? next.at - one.at : null };
      });
      const until = Math.max(at, ...shards.map(({ ms }) => at + (ms ?? 0)));
      return { at, node, until, shards };
    });
}

/** Looks at the cluster every `ms()` milliseconds while the tab is in sight, and at once while a shard has no owner. */
export async function watchCluster(ms) {
  const HURRY_MS = 50;
  const HURRY_LOOKS_MAX = 200;
  let hurried = 0;
  for (;;) {
    const isBroken = Boolean(map.value) && !Object.values(pictureOf(map.value).leaders).every(Boolean);
    hurried = isBroken ? hurried + 1 : 0;
    await pause(isBroken && hurried < HURRY_LOOKS_MAX ? HURRY_MS : ms());
    if (!session.value?.operator || document.hidden) continue;
    // The next look finds what this one does not.
    await call('cluster', { once: true }).then(learn, () => pause(500));
  }
}
