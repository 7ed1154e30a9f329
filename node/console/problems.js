// What is wrong with a cluster, by the rules of `skep cluster status`. Pure: a cluster map in, problems out.
import { isDown, spareVoters } from './api.js';
import { n, span } from './parts.js';

const LAG_MAX = 1_000;
const CLOCK_APART_MS = 1_000;
const CLOCK_WRONG_MS = 60_000;

/** `{ title, advice, grave }` for each problem, the worst first. */
export function problemsOf(cluster) {
  const { nodes, shards, reported_at: reported } = cluster;
  const found = [];
  const add = (grave, title, advice) => found.push({ grave, title, advice });
  const up = nodes.filter(({ state }) => !isDown(state));
  const name = (list) =>
    list.length === shards.length
      ? 'All shards'
      : `${list.length > 1 ? 'Shards' : 'Shard'} ${list
          .map(({ id }) => id || 'M')
          .slice(0, 20)
          .join(', ')}`;

  for (const { severity, detail, hint } of cluster.faults ?? [])
    add(severity === 'fail', `${detail.replace(/^the /, 'The ')}.`, `${hint[0].toUpperCase()}${hint.slice(1)}.`);
  for (const { id, state, last_seen_ms: heard } of nodes.filter((node) => !up.includes(node))) {
    add(
      true,
      `${id} is ${state}${heard === null ? '' : `, last heard of ${span(heard)} ago`}.`,
      'Start it again with its data directory. If that is lost, remove the node.',
    );
  }
  const votes = (shard) => shard.replicas.filter(({ role }) => role === 'voter');
  const alive = (shard) => votes(shard).filter(({ node }) => up.some(({ id }) => id === node)).length;
  const stopped = shards.filter((shard) => spareVoters({ nodes }, shard) < 0);
  const bare = shards.filter((shard) => alive(shard) < votes(shard).length && spareVoters({ nodes }, shard) === 0);
  const few = shards.filter((shard) => votes(shard).length < shard.voters_wanted);
  if (stopped.length) add(true, `${name(stopped)}: no quorum.`, 'Start the missing nodes.');
  if (bare.length)
    add(
      false,
      `${name(bare)}: the loss of one more node stops ${bare.length > 1 ? 'them' : 'it'}.`,
      'Start the missing nodes.',
    );
  if (few.length)
    add(false, `${name(few)}: fewer voters than wanted.`, 'New replicas are made where there is a node with room.');

  for (const {
    id,
    lag,
    corruptions,
    checkpoint_overdue_s: overdue,
    certificate_expires_at: ends,
    certificate_ttl_s: term,
    clock_offset_ms: ahead,
  } of up) {
    if (lag > LAG_MAX)
      add(
        false,
        `A replica on ${id} misses ${n(lag)} entries.`,
        'If it does not catch up, look at the disk and the network of the node.',
      );
    if (corruptions)
      add(
        false,
        `${id} found damaged files at its start.`,
        'They were made again from other replicas. Check the disk.',
      );
    if (overdue)
      add(
        false,
        `A checkpoint of ${id} is ${span(overdue * 1_000)} old.`,
        'Look for “checkpoint not written” in its log, and at the free disk space.',
      );
    const left = ends ? Date.parse(ends) - Date.parse(reported) - (ahead ?? 0) : Infinity;
    if (left <= 0) add(true, `The certificate of ${id} has expired.`, 'Look for “certificate not renewed” in its log.');
    else if (left < term * 250)
      add(
        false,
        `The certificate of ${id} expires in ${span(left)}.`,
        'Look for “certificate not renewed” in its log.',
      );
  }
  const clocks = up
    .filter((node) => node.clock_offset_ms !== null)
    .map((node) => node.clock_offset_ms)
    .sort((a, b) => a - b);
  const median = clocks[Math.floor((clocks.length - 1) / 2)];
  for (const { id, clock_offset_ms: ahead } of up) {
    const apart = ahead === null ? 0 : ahead - median;
    if (Math.abs(apart) > CLOCK_APART_MS)
      add(
        Math.abs(apart) > CLOCK_WRONG_MS,
        `The clock of ${id} is ${span(Math.abs(apart))} ${apart > 0 ? 'ahead' : 'behind'}.`,
        'Correct it with NTP.',
      );
  }
  const versions = [...new Set(nodes.map(({ version }) => version))];
  if (versions.length > 1) add(false, `The nodes run versions ${versions.join(' and ')}.`, 'Finish the upgrade.');
  for (const id of cluster.full_nodes ?? [])
    add(true, `The disk of ${id} is full, so it refuses new content.`, 'Delete some content, or enlarge the disk.');
  if (cluster.lost_content?.length)
    add(true, `Lost on every replica: ${cluster.lost_content[0]}.`, '“skep doctor” names all that is lost.');
  if (cluster.held_since)
    add(
      false,
      'Webhooks, callbacks, schedules and watches wait since a restore.',
      'Stop the old cluster, then run “skep cluster resume”.',
    );
  return found.sort((a, b) => b.grave - a.grave);
}
