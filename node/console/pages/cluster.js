// The cluster: nodes, shards and their leaders, now and at every moment that the console saw.
import { addressOf, backups, call, can, failovers, history, isDown, map, pictureAt, request } from '../api.js';
import { Choice, Command, Facts, Head, Pending, Select, State, ask, attempt, clock, day, html, n, secret, some, span, tell, useData } from '../parts.js';
import { useEffect, useLayoutEffect, useRef, useState } from '../vendor.js';
import { problemsOf } from '../problems.js';

const VIEW_MS = 600_000;
/** Between two times under the timeline. */
const STEPS_MS = [1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 120_000, 300_000];
/** Time shown around a failover. */
const AROUND_MS = [800, 1_500];
const BAND = 38;
/** Changes of leaders that are told as one event. */
const TOGETHER_MS = 5_000;
const nameOf = (shard) => (Number(shard) ? `shard ${shard}` : 'the meta group');
const label = (shard) => (Number(shard) ? `Shard ${shard}` : 'Meta group');
const labels = (shards) =>
  shards.length > 1 ? `Shards ${shards.map((shard) => shard || 'M').join(', ')}` : label(shards[0]);

export default function Cluster() {
  const [at, setAt] = useState(null); // null is now
  const [zoom, setZoom] = useState(null); // the failover that is shown
  const [shard, setShard] = useState(null);
  const playing = useRef(0);
  useEffect(() => () => cancelAnimationFrame(playing.current), []);
  const view = map.value;
  const past = history.value;
  if (!view || !past) return html`<${Head} title="Cluster" /><${Pending} />`;

  const lost = failovers(past);
  const last = lost.at(-1);
  const range = zoom
    ? [zoom.at - AROUND_MS[0], Math.max(zoom.until, zoom.at + 1_000) + AROUND_MS[1]]
    : [Math.max(past.to - VIEW_MS, Math.min(past.from, past.to - VIEW_MS / 10)), past.to];
  const seen = pictureAt(past, at ?? Infinity);
  const back = () => {
    cancelAnimationFrame(playing.current);
    setZoom(null);
    setAt(null);
  };
  const look = (key) => {
    if (key === 'all') back();
    else {
      setZoom(last);
      setAt(last.at - AROUND_MS[0]);
    }
  };
  const replay = () => {
    cancelAnimationFrame(playing.current);
    const [from, to] = [last.at - AROUND_MS[0], Math.max(last.until, last.at + 1_000) + AROUND_MS[1]];
    const began = performance.now();
    setZoom(last);
    const frame = (time) => {
      const now = Math.min(to, from + time - began);
      setAt(now);
      if (now < to) playing.current = requestAnimationFrame(frame);
    };
    playing.current = requestAnimationFrame(frame);
  };

  return html`<${Head} title="Cluster" text=${html`<${Summary} at=${at} seen=${seen} view=${view} last=${last} />`}>
      <button type="button" data-needs="cluster" class="button" onClick=${addNode}>Add a node</button>
        <button type="button" data-needs="cluster" class="button" onClick=${rebalance}>Rebalance</button><//>
    <${NodeMap} ...${{ view, seen, shard, setShard, isNow: at === null }} />
    ${view.nodes.some(({ labels }) => labels?.region) && html`<${Regions} />`}
    <section class="part"><div class="row"><h2>Leadership over time</h2>
        <${Choice} label="Time shown" options=${[['all', 'Ten minutes'], ...(last ? [['one', 'Last failover']] : [])]} value=${zoom ? 'one' : 'all'} pick=${look} />
        ${at !== null && html`<button type="button" class="button" onClick=${back}>Back to now</button>`}
        ${last && html`<button type="button" class="button push" onClick=${replay}>Replay the failover</button>`}</div>
      <${Timeline} ...${{
        view,
        past,
        range,
        at,
        shard,
        seek: (time) => {
          cancelAnimationFrame(playing.current);
          setAt(!zoom && time > past.to - 900 ? null : time);
        },
      }} /></section>
    <div class="part columns"><section><h2>Events</h2><${Events} past=${past} lost=${lost} /></section>
      <section><h2>Problems</h2><${Problems} view=${view} /></section></div>`;
}

/** A lag above this is shown as a problem. */
const LAG_MS_MAX = 10_000;

function Regions() {
  /** @type {{ name: string, state: string, serving: string, standby: string | null, shards: number[], lag_ms: number | null }[]} */
  const regions = useData((abort) => call('regions', { abort }), [], 2_000).value?.data ?? [];
  /** @type {(ms: number | null) => unknown} */
  const lag = (ms) => (ms !== null && ms <= LAG_MS_MAX ? span(ms) : html`<b class="bad">${ms === null ? 'unknown' : span(ms)}</b>`);
  const following = ({ name, serving, standby }) => (serving === name ? standby : name);
  const lost = regions.filter(({ state, standby }) => state === 'unreachable' && standby);
  return regions.length > 0 && html`<section class="part"><h2>Regions</h2><table class="list steady">
    <thead><tr><th>Region</th><th>State</th><th>Served in</th><th>Copies in</th><th class="num">Shards</th><th class="num">Lag</th></tr></thead>
    <tbody>${regions.map((region) => html`<tr key=${region.name}><td><b>${region.name}</b></td>
      <td><${State} is=${{ ready: 'on', unreachable: 'off' }[region.state] ?? 'wait'}>${region.state}<//></td>
      <td>${region.serving}</td><td>${following(region) ?? '–'}</td><td class="num">${n(region.shards.length)}</td>
      <td class="num">${region.standby ? lag(region.lag_ms) : '–'}</td></tr>`)}</tbody></table>
    ${lost.map((region) => html`<p key=${region.name}>If the nodes in ${region.serving} do not return, <code>skep cluster promote ${following(region)}</code> lets the copies serve. It first says what may be lost.</p>`)}</section>`;
}

function Summary({ at, seen, view, last }) {
  const orphans = Object.keys(seen.leaders).filter((shard) => !seen.leaders[shard]);
  const down = Object.keys(seen.nodes).filter((node) => isDown(seen.nodes[node]));
  const few =
    at === null
      ? view.shards.filter(
          (shard) => shard.replicas.filter(({ role }) => role === 'voter').length < shard.voters_wanted,
        )
      : [];
  return html`${at !== null && `At ${clock(at, true)}: `}${
    orphans.length > 0
      ? html`<b class="bad">${labels(orphans.map(Number))} ${orphans.length > 1 ? 'have' : 'has'} no owner.</b>`
      : html`Every shard has an owner. ${down.length > 0 && html`<b class="bad">${down.join(', ')} ${down.length > 1 ? 'are' : 'is'} down. </b>`}`
  }
    ${few.length > 0 && `${some(few.length, 'shard')} with fewer voters than wanted. `}
    ${at === null && last && orphans.length === 0 && `Last failover ${span(Date.now() - last.at)} ago: ${some(last.shards.length, 'shard')}${last.until > last.at ? `, ${span(last.until - last.at)} at most` : ''}.`}`;
}

// The map: a row for each node, a column for each shard. The marks lie over all rows, so that a leader can move.

function NodeMap({ view, seen, shard, setShard, isNow }) {
  const shards = view.shards.map(({ id }) => id);
  const rows = Object.fromEntries(view.nodes.map(({ id }, row) => [id, row]));
  const buttons = useRef();
  const step = (event, from) => {
    const by = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
    if (!by) return;
    event.preventDefault();
    buttons.current.querySelectorAll('button')[(from + by + shards.length) % shards.length].focus();
  };
  const alive = view.nodes.filter(({ state }) => !isDown(state));
  const sum = (key) => alive.reduce((all, node) => all + (node[key] ?? 0), 0);
  const figures = (pace, documents, isUp = true) =>
    isUp
      ? [`${n(pace)}/s`, n(documents), documents ? span((documents / Math.max(pace, 0.001)) * 1_000) : '0 s']
      : ['–', '–', '–'];
  return html`<section class="cluster-map" aria-label="Nodes and shards" vars=${{ '--shards': shards.length }}>
    <div class="node-row heads"><span>Node</span>
      <div class="numbers">${shards.map((id) => html`<span>${id || 'M'}</span>`)}</div>
      <span class="num pace">Rate</span><span class="num waiting">Waiting</span><span class="num done">Done in</span>
        <span></span></div>
    <div class="node-rows">${view.nodes.map((node) => {
      const state = seen.nodes[node.id] ?? 'not there yet';
      const isUp = !isDown(state) && state !== 'not there yet';
      const draining = ['draining', 'drained'].includes(node.state);
      return html`<div class=${`node-row ${isUp ? '' : 'away'}`}>
        <div class="node-name"><${State} is=${isUp ? (state === 'up' ? 'on' : 'wait') : 'off'}>
          <button type="button" class="link" onClick=${() => showNode(node)}><b>${node.id}</b></button><//>
          ${state === 'up' ? html`<span class="id quiet">${addressOf(node)}</span>` : html`<span class=${isUp ? 'quiet' : 'bad'}>${state}</span>`}</div>
        <div class="track"></div>
        ${figures(node.documents_per_s ?? 0, node.documents ?? 0, isUp && isNow).map((text, i) => html`<span class=${`num ${['pace', 'waiting', 'done'][i]}`}>${text}</span>`)}
        ${isNow && isUp ? html`<button type="button" data-needs="cluster" class="link" aria-label=${`${draining ? 'Undrain' : 'Drain'} ${node.id}`} onClick=${() => drain(node, draining)}>${draining ? 'Undrain' : 'Drain'}</button>` : html`<span></span>`}</div>`;
    })}
      <div class="marks" ref=${buttons}>${shards.map((id, column) => {
        const leader = seen.leaders[id];
        const others = (seen.replicas[id] ?? '').split(',').filter((node) => node && node !== leader);
        const told = `${label(id)}: ${leader ? `${leader} leads` : 'no leader'}, ${others.join(', ') || 'no node'} ${others.length > 1 ? 'follow' : 'follows'}.`;
        return html`<button type="button" class=${`column ${shard === id ? 'seen' : ''}`} vars=${{ '--c': column }} tabindex=${column ? -1 : 0} aria-label=${`${told}${can('cluster') ? ' Press to transfer the leadership.' : ''}`}
            onFocus=${() => setShard(id)} onMouseEnter=${() => setShard(id)} onKeyDown=${(event) => step(event, column)} onClick=${() => can('cluster') && transfer(id, leader, others)}></button>
          ${others.filter((node) => node in rows).map((node) => html`<i key=${`${id} ${node}`} class=${`follower ${isDown(seen.nodes[node]) ? 'gone' : ''}`} vars=${{ '--c': column, '--r': rows[node] }}></i>`)}
          <b key=${id} class=${`leader ${leader ? '' : 'gone'} ${shard === id ? 'seen' : ''}`} vars=${{ '--c': column, ...(leader in rows ? { '--r': rows[leader] } : {}) }}>${id || 'M'}</b>`;
      })}</div></div>
    <div class="sum">
      <${AboutShard} view=${view} id=${shard} />${figures(sum('documents_per_s'), sum('documents')).map((text) => html`<b class="num">${text}</b>`)}<span></span></div></section>`;
}

function AboutShard({ view, id }) {
  const shard = view.shards.find((one) => one.id === id);
  if (!shard)
    return html`<p class="quiet">A filled mark leads its shard, a ring follows. Point at a shard to see more; press it to transfer its leadership.</p>`;
  const others = shard.replicas.filter(({ node }) => node !== shard.leader);
  const lag = (replica) =>
    replica.lag === null ? 'not heard of' : replica.lag ? `${n(replica.lag)} entries behind` : 'up to date';
  return html`<p class="quiet">
    <b>${label(id)}</b> ${shard.leader ? `is led by ${shard.leader}` : 'has no leader'}, epoch ${n(shard.epoch)}. ${others.map((one) => `${one.node} is ${lag(one)}`).join(', ')}.${id === 0 ? ' It stores the cluster map, the plans and the models.' : ''}</p>`;
}

// The timeline: a line for each shard, in the band of the node that led it.

function Timeline({ view, past, range, at, shard, seek }) {
  const box = useRef();
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const sized = new ResizeObserver(([{ contentRect }]) => setWidth(Math.floor(contentRect.width)));
    sized.observe(box.current);
    return () => sized.disconnect();
  }, []);
  const [from, to] = range;
  const height = view.nodes.length * BAND;
  return html`<div class="timeline-box">
    <div class="names" aria-hidden="true">${view.nodes.map(({ id }) => html`<span>${id}</span>`)}</div>
    <div class="timeline-plot" ref=${box}>${
      width > 0 &&
      html`<svg class="timeline" width=${width} height=${height + 22} role="img" aria-label="Which node led each shard. The list of events says the same.">
        ${lines({ view, past, from, to, width, shard })}
        ${at !== null && html`<line class="now" x1=${((at - from) / (to - from)) * width} x2=${((at - from) / (to - from)) * width} y1="0" y2=${height} />`}</svg>`
    }
      <input type="range" min=${from} max=${to} step="10" value=${at ?? to} vars=${{ '--height': `${height}px` }} aria-label="Time that the map shows" aria-valuetext=${at === null ? 'now' : clock(at, true)}
        onInput=${(event) => seek(Number(event.target.value))} /></div></div>`;
}

function lines({ view, past, from, to, width, shard: chosen }) {
  const rows = Object.fromEntries(view.nodes.map(({ id }, row) => [id, row]));
  const x = (time) => Math.min(width + 9, Math.max(-9, ((time - from) / (to - from)) * width));
  const y = (node, place) => rows[node] * BAND + 3.5 + (place * (BAND - 7)) / view.shards.length;
  const band = (row, a, b, kind) =>
    html`<rect class=${kind} x=${Math.max(0, x(a))} width=${Math.max(0, Math.min(width, x(b)) - Math.max(0, x(a)))} y=${row * BAND + 1} height=${BAND - 3} rx="6" />`;
  const shapes = view.nodes.map((_, row) => band(row, from, to, 'band'));
  for (const { id } of view.nodes) {
    const states = [
      { at: past.from, state: past.start.nodes[id] ?? 'gone' },
      ...past.changes.filter(({ node }) => node === id),
      { at: to },
    ];
    states.slice(0, -1).forEach(({ at, state }, i) => {
      const next = states[i + 1].at;
      if (next < from || at > to || !(isDown(state) || state === 'gone')) return;
      shapes.push(band(rows[id], at, next, isDown(state) ? 'away' : 'away none'));
      if (x(next) - x(at) > 60)
        shapes.push(
          html`<text class="note" text-anchor="end" x=${Math.min(width, x(next)) - 8} y=${rows[id] * BAND + 23}>${isDown(state) ? `down${next < to ? ` for ${span(next - at)}` : ''}` : 'not there'}</text>`,
        );
    });
  }
  view.shards.forEach(({ id }, place) => {
    const own = past.changes.filter((one) => one.shard === id && one.leader !== undefined);
    const steps = [{ at: past.from, leader: past.start.leaders[id] }, ...own, { at: to }];
    let path = '';
    let gap = '';
    let last = null;
    for (let i = 0; i < steps.length - 1; i += 1) {
      const { at, leader } = steps[i];
      const [a, b] = [x(Math.max(at, past.from)), x(steps[i + 1].at)];
      if (!(leader in rows)) {
        if (last !== null) gap = `M${a} ${last}`;
        continue;
      }
      const here = y(leader, place);
      if (gap) {
        shapes.push(html`<path class="gap" d=${`${gap}L${a} ${here}`} />`);
        gap = '';
        path += `M${a} ${here}`;
      } else path += path ? `C${a + 5} ${last} ${a} ${here} ${a + 7} ${here}` : `M${a} ${here}`;
      path += `H${Math.max(a, b)}`;
      last = here;
    }
    shapes.push(
      html`<path class=${`line ${own.some(({ at }) => at > from) ? 'moved' : ''} ${chosen === id ? 'seen' : ''}`} d=${path} />`,
    );
  });
  if (past.from > from) view.nodes.forEach((_, row) => shapes.push(band(row, from, past.from, 'unseen')));
  const step = STEPS_MS.find((ms) => (to - from) / ms < width / 100) ?? STEPS_MS.at(-1);
  for (let time = Math.ceil(from / step) * step; time <= to; time += step) {
    const isLate = x(time) > width - 40;
    shapes.push(
      html`<text class="tick" x=${isLate ? width : x(time)} y=${view.nodes.length * BAND + 17} text-anchor=${isLate ? 'end' : x(time) < 30 ? 'start' : 'middle'}>${clock(time).slice(0, step < 60_000 ? 8 : 5)}</text>`,
    );
  }
  return shapes;
}

function Events({ past, lost }) {
  const rows = [{ at: past.from, title: 'The history begins' }];
  for (const { at, node, until, shards } of lost) {
    rows.push({
      at,
      title: `${node} stopped answering`,
      more: shards.length ? `${labels(shards.map(({ shard }) => shard))} had no owner.` : 'It led no shard.',
    });
    if (shards.length && shards.every(({ ms }) => ms !== null)) {
      rows.push({
        at: until,
        title: 'All shards have owners again',
        more: shards.map(({ shard, leader, ms }) => `${label(shard)}: ${leader} after ${span(ms)}`).join('. '),
      });
    }
  }
  for (const { at, node, state, unseen } of past.changes) {
    if (node && !isDown(state))
      rows.push({ at, title: `${node} is ${state === 'gone' ? 'not in the cluster any more' : state}` });
    if (unseen) rows.push({ at, title: 'The page was out of sight', more: `For ${span(unseen - at)} it saw nothing.` });
  }
  const moves = past.changes.filter(
    (one) => one.leader && !lost.some(({ at, until }) => one.at >= at && one.at <= until),
  );
  const groups = [];
  for (const { at, shard, leader } of moves) {
    const known = groups.find((group) => group.leader === leader && at - group.at < TOGETHER_MS);
    if (known) known.shards.push(shard);
    else groups.push({ at, leader, shards: [shard] });
  }
  for (const { at, leader, shards } of groups) rows.push({ at, title: `${leader} took over`, more: labels(shards) });
  rows.sort((a, b) => b.at - a.at);
  return html`<table class="events"><tbody>${rows.slice(0, 30).map(({ at, title, more }) => html`<tr>
    <td class="id quiet">${clock(at, true)}</td><td><b>${title}</b>${more && html`<br />
    <span class="quiet">${more}</span>`}</td></tr>`)}</tbody></table>`;
}

function Problems({ view }) {
  const { value: all } = useData(backups, [], 60_000);
  const found = problemsOf(view);
  if (all === null) found.push({ title: 'Backups have no place yet.', advice: 'Set backup.location on every node.' });
  const done = all?.find(({ state }) => state === 'complete');
  if (all && !done)
    found.push({
      title: 'There is no complete backup.',
      advice: html`Begin one under <a href="#/backups">Backups</a>.`,
    });
  return html`<ul class="watch">${found.map(({ grave, title, advice }) => html`<li>
    <b class=${grave ? 'bad' : 'warm'}>${title}</b> ${advice}</li>`)}
    ${found.length === 0 && html`<li>None.</li>`}${done && html`<li>The last complete backup is ${span(Date.now() - Date.parse(done.started_at))} old. <a href="#/backups">Backups</a></li>`}</ul>`;
}

// What an operator can do.

const transfer = (id, leader, others) =>
  ask(
    `Transfer the leadership of ${nameOf(id)}`,
    html`<p>${leader ? `${leader} leads it now.` : 'It has no leader now.'} Another voter takes over within milliseconds.</p>
      <${Select} name="to" label="New leader" options=${others} />`,
    {
      act: 'Transfer',
      command: (form) => `skep cluster transfer ${id} --to ${form.get('to')}`,
      done: async (form) => {
        await call('transfer', { path: { id }, body: { to: form.get('to') } });
        tell(`${form.get('to')} takes over ${nameOf(id)}`);
      },
    },
  );

function drain({ id }, isDrained) {
  if (isDrained) {
    attempt(async () => {
      await call('undrain', { path: { id } });
      tell(`${id} takes work again`);
    });
    return;
  }
  ask(
    `Drain ${id}`,
    html`<p>Leadership and new tasks move to other nodes. The replicas of ${id} stay, and it still votes.</p>`,
    {
      act: `Drain ${id}`,
      command: `skep cluster drain ${id}`,
      done: async () => {
        await call('drain', { path: { id } });
        tell(`${id} is draining`);
      },
    },
  );
}

function showNode(node) {
  const { id } = node;
  ask(
    id,
    html`<${Facts} rows=${[
      ['State', node.state],
      ['Clients connect to', html`<span class="id">${node.http}</span>`],
      ['Nodes connect to', html`<span class="id">${node.peer}</span>`],
      ['Version', `${node.version}, incarnation ${node.incarnation}`],
      ['Replicas', `${node.replicas}, of which it leads ${node.shards_led}`],
      ['Inference slots', node.slots ?? 'not known'],
      node.certificate_expires_at && [
        'Certificate',
        `until ${day(node.certificate_expires_at)}, ${clock(node.certificate_expires_at).slice(0, 5)}`,
      ],
      [
        'Labels',
        Object.entries(node.labels)
          .map(([name, value]) => `${name}=${value}`)
          .join(', ') || 'none',
      ],
    ]} />
    <h3>Restart all nodes, one after the other</h3><${Command} text="skep cluster restart --rolling" />
    <p><button type="button" data-needs="cluster" class="link bad" onClick=${() => remove(id)}>Remove ${id} from the cluster</button></p>`,
  );
}

const remove = (id) =>
  ask(`Remove ${id}?`, html`<p>Its replicas move to other nodes first. Then its process ends.</p>`, {
    act: `Remove ${id}`,
    grave: true,
    command: `skep cluster remove ${id}`,
    done: async () => {
      await call('removeNode', { path: { id } });
      tell(`${id} is being removed`);
    },
  });

const addNode = () =>
  ask('Add a node', html`<p>A join token lets one new node join, within an hour.</p>`, {
    act: 'Make a join token',
    command: 'skep cluster token --out FILE',
    done: async () => {
      const { body } = await request('joinToken', { body: {} });
      setTimeout(() =>
        secret(
          'Join token',
          'Store it in a file on the new machine. It is shown only now.',
          body.token,
          html`<p>Then run there:</p><${Command} text=${body.join} />`,
        ),
      );
    },
  });

const rebalance = () =>
  attempt(async () => {
    const { changes } = await call('placement');
    const told = { add_replica: 'gets a replica of', remove_replica: 'gives away its replica of', lead: 'leads' };
    ask(
      'Rebalance',
      changes.length
        ? html`<p>Replicas and leaders are evened out. Leaders that were transferred by hand are forgotten.</p>
          <ul>${changes.map(({ shard, change, node }) => html`<li>${node} ${told[change] ?? change} ${shard === null ? '' : nameOf(shard)}</li>`)}</ul>`
        : html`<p>Replicas and leaders are even. There is nothing to do.</p>`,
      {
        act: changes.length && 'Rebalance',
        command: 'skep cluster rebalance',
        done: async () => {
          await call('rebalance');
          tell('The cluster is rebalancing');
        },
      },
    );
  });
