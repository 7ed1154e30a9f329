// The frame of the console: the rail, the router, the session, the log of calls, the palette and the theme.
import {
  NOT_VALID, ROOT, addressOf, arrival, calls, curl, isDown, isPlain, lastCall, leave, lost, map, may, prefer, request,
  session, signIn, signOut, storedKey, waiting, watchCluster,
} from './api.js';
import { Palette, entryFor } from './palette.js';
import { Copy, Pending, Wrong, ask, html, loadCurrency, notice, open, some, tell, useData } from './parts.js';
import { inPlainWords } from './plain.js';
import { askForSession, offerSession, takeTicket } from './tabs.js';
import { render, signal, useEffect, useRef, useState } from './vendor.js';

/**
 * Pages by name. `scope` is the right that a tenant's key or user needs, and `credential` the field that the session
 * must have. Only operators see those of `operator`. Their rail has no room for `minor` pages, which they open from Jobs,
 * Analyses or a tenant.
 */
const PAGES = {
  cluster: { title: 'Cluster', group: 'operator' },
  tenants: { title: 'Tenants', group: 'operator' },
  plans: { title: 'Plans', group: 'operator' },
  books: { title: 'Books', group: 'operator' },
  models: { title: 'Models', group: 'operator' },
  audit: { title: 'Audit', group: 'operator', scope: 'audit:read' },
  backups: { title: 'Backups', group: 'operator' },
  encryption: { title: 'Encryption', group: 'operator' },
  operators: { title: 'Operator keys', group: 'operator' },
  quickstart: { title: 'Quick start', group: 'tenant', scope: 'documents:write', credential: 'key' },
  playground: { title: 'Playground', group: 'tenant', scope: 'scan' },
  jobs: { title: 'Jobs', group: 'tenant', scope: 'jobs:read' },
  quarantine: { title: 'Quarantine', group: 'tenant', scope: 'jobs:read' },
  documents: { title: 'Documents', group: 'tenant', scope: 'documents:read' },
  search: { title: 'Search', group: 'tenant', scope: 'documents:read' },
  extraction: { title: 'Extraction', group: 'tenant', scope: 'scan' },
  analyses: { title: 'Analyses', group: 'tenant', scope: 'jobs:read' },
  incidents: { title: 'Incidents', group: 'tenant', scope: 'jobs:read', minor: true },
  pipelines: { title: 'Pipelines', group: 'tenant', scope: 'jobs:read', minor: true },
  schedules: { title: 'Schedules', group: 'tenant', scope: 'jobs:read' },
  watches: { title: 'Watches', group: 'tenant', scope: 'jobs:read' },
  events: { title: 'Events', group: 'tenant', scope: 'jobs:read', minor: true },
  webhooks: { title: 'Webhooks', group: 'tenant', scope: 'jobs:read' },
  usage: { title: 'Usage and limits', group: 'tenant', scope: 'usage:read' },
  billing: { title: 'Billing', group: 'tenant', scope: 'usage:read', minor: true },
  keys: { title: 'Keys', group: 'tenant', scope: 'keys:read' },
  users: { title: 'Users', group: 'tenant', scope: 'keys:read' },
  protection: { title: 'Data protection', group: 'tenant', scope: 'documents:read' },
  account: { title: 'Account', group: 'tenant', credential: 'tokens' },
};
const CHORDS = {
  c: 'cluster',
  t: 'tenants',
  p: 'playground',
  j: 'jobs',
  d: 'documents',
  s: 'search',
  u: 'usage',
  k: 'keys',
  a: 'audit',
  b: 'backups',
};
/** Pages that begin a block of the rail. */
const BLOCKS = ['documents', 'analyses', 'usage'];
/** Pages that show the cluster map as it changes. */
const WATCHING = ['cluster', 'jobs'];
/** Pages that show amounts. */
const PRICED = ['tenants', 'plans', 'books', 'pipelines', 'usage', 'billing'];
const PLAIN_MENU = ['documents', 'search', 'account'];

/** A role that reads no documents was made for its other pages, so it keeps them. */
const isInMenu = ([name]) => !isPlain() || !may('documents:read') || PLAIN_MENU.includes(name);
const pagesOf = (group) =>
  Object.entries(PAGES)
    .filter(([, page]) => {
      if (page.credential && !session.value[page.credential]) return false;
      if (session.value.operator) return page.group === group && (group === 'operator' || may(page.scope));
      return group === 'tenant' && (page.scope ? may(page.scope) : page.group === group);
    })
    .sort(([, a], [, b]) => (a === PAGES.account) - (b === PAGES.account) || (a.group !== group) - (b.group !== group));
/** The pages that the session may open; those of a tenant need one. */
const mine = () => [
  ...(session.value.operator ? pagesOf('operator') : []),
  ...(session.value.tenant ? pagesOf('tenant') : []),
];
function home() {
  if (session.value.operator) return 'cluster';
  const isLockedOut = ['suspended', 'expired'].includes(session.value.tenant.status);
  if (isLockedOut && may(PAGES.billing.scope) && may('keys:write')) return 'billing';
  if (session.value.tokens && may(PAGES.documents.scope)) return 'documents';
  return pagesOf('tenant')[0]?.[0] ?? 'quickstart';
}

// The theme. This file blocks the first paint, so that a chosen theme does not flash.

const THEME = 'skep.theme';
const THEMES = { light: 'Light theme', dark: 'Dark theme', '': 'Theme of the system' };
function setTheme(theme) {
  if (theme) document.documentElement.dataset.theme = theme;
  else delete document.documentElement.dataset.theme;
}
try {
  setTheme(localStorage.getItem(THEME));
} catch {
  /* private windows may refuse */
}
const isDark = () =>
  (document.documentElement.dataset.theme ||
    (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')) === 'dark';
const chooseTheme = (theme) => {
  setTheme(theme);
  try {
    localStorage.setItem(THEME, theme);
  } catch {
    /* it lasts until the page is closed */
  }
  tell(THEMES[theme]);
};

// The router: `#/page/rest`.

const place = signal([]);
const here = () => location.hash.replace(/^#\/?/u, '').split('/').map(decodeURIComponent);
addEventListener('hashchange', () => {
  if (signInByLink()) return;
  takeArrival();
  takeTicket();
  calls.value = [];
  place.value = here();
  document.body.classList.remove('menu');
  scrollTo(0, 0);
});

/** Takes a key out of the address: `skep dev` prints such a link, and a console whose node died opens another one with it. */
function signInByLink() {
  const link = new URLSearchParams(location.hash.slice(1));
  const key = link.get('key');
  if (!key) return false;
  history.replaceState(null, '', `#/${link.get('go') ?? ''}`);
  const own = storedKey();
  if (link.has('tenant') && (own ?? key) === key) prefer(link.get('tenant'));
  begin(own ?? key);
  // A link of somebody else must not lead a user into another tenant unnoticed.
  if (own && own !== key)
    ask(
      'Use the key of this link?',
      html`<p>You are signed in already. The link would end that session.</p>`,
      {
        act: 'Use the key of the link',
        done: async () => {
          await session.value?.tokens?.end();
          await begin(key);
        },
      },
    );
  return true;
}

/** Takes the token of a mail or of single sign-on out of the address, and hands it to the sign-in page. */
function takeArrival() {
  const [, view, query] = /^#\/(sso|password|email)(?:\?(.*))?$/u.exec(location.hash) ?? [];
  if (view) history.replaceState(null, '', '#/');
  arrival.value = view ? { view, query: new URLSearchParams(query) } : null;
}

const start = signal({ busy: true });
async function begin(key) {
  place.value = here();
  if (!start.value.problem) start.value = { busy: true };
  try {
    if (key?.startsWith('{')) await (await import('./session.js')).resume(key);
    else if (key) await signIn(key);
    start.value = {};
  } catch (problem) {
    if (problem.status === 401) {
      signOut(problem.why ?? NOT_VALID);
      start.value = {};
      return;
    }
    start.value = { problem, key };
    // A shard may be without an owner for a moment.
    if (problem.retryable)
      setTimeout(() => {
        if (start.value.problem === problem) begin(key);
      }, 1_500);
  }
}

// Pages are loaded when they are asked for.

const loaded = signal({});
const RELOADED = 'skep.reloaded';
async function load(name) {
  const { default: shown } = await import(`./pages/${name}.js`);
  loaded.value = { ...loaded.value, [name]: shown };
  sessionStorage.removeItem(RELOADED);
}

/** A node of another build does not have the files of this one: then the page loads itself again, once. */
async function missing(name, error) {
  const answers = await fetch(new URL('console/', ROOT), { cache: 'no-store' }).then(
    ({ ok }) => ok,
    () => false,
  );
  if (answers && sessionStorage.getItem(RELOADED) !== import.meta.url) {
    sessionStorage.setItem(RELOADED, import.meta.url);
    location.reload();
    return;
  }
  if (!answers) lost.value ??= Date.now();
  console.warn(`page ${name} is not loaded`, error);
  setTimeout(() => load(name).catch((again) => missing(name, again)), 2_000);
}

function Page({ name, rest }) {
  const Shown = loaded.value[name];
  useData((abort) => PRICED.includes(name) && loadCurrency(abort), [name]);
  useEffect(() => {
    if (!Shown) load(name).catch((error) => missing(name, error));
  }, [name]);
  useEffect(() => {
    if (!Shown) return;
    document.title = `${PAGES[name]?.title ?? 'Sign in'} · skep`;
    if (document.activeElement === document.body || document.activeElement?.closest('.rail'))
      document.querySelector('h1')?.focus({ preventScroll: true });
  }, [name, Boolean(Shown)]);
  return Shown ? html`<${Shown} rest=${rest} />` : html`<${Pending} />`;
}

// The frame.

function Rail({ name }) {
  const { operator, tenant, user } = session.value;
  const links = (group) =>
    pagesOf(group).filter(isInMenu).filter(([, { minor }]) => !(operator && minor)).map(
      ([key, { title }]) => html`<a href=${`#/${key}`} class=${BLOCKS.includes(key) && !isPlain() ? 'apart' : undefined} aria-current=${key === name ? 'page' : undefined}>${title}</a>`,
    );
  useEffect(() => void document.querySelector('.rail [aria-current]')?.scrollIntoView({ block: 'nearest' }), [name]);
  const toggle = () => document.body.classList.toggle('menu');
  return html`<header class="rail">
    <a class="brand" href=${`#/${home()}`} aria-label="skep, to the first page"><${Logo} />skep</a>
    <button type="button" class="menu-button" onClick=${toggle}>Menu</button>
    <nav aria-label="Pages">
      ${operator && html`<div><h2>Operator</h2>${links('operator')}</div>`}
      <div><h2>${!isPlain() && html`<span>Tenant</span>`}${
        operator
          ? html`<button type="button" aria-label=${`Tenant ${tenant?.name ?? 'none'}, choose another`} onClick=${() => openPalette('tenant ')}>${tenant?.name ?? 'none'}</button>`
          : html`<b>${tenant.name}</b>`
      }</h2>${(tenant || !operator) && links('tenant')}</div>
    </nav>
    <div class="foot">
      ${user && html`<p><bdi>${(user.display_name ?? user.email ?? user.name).split(/(?=@)/u).flatMap((part) => [part, html`<wbr />`])}</bdi>, <bdi>${user.role}</bdi></p>`}
      <button type="button" onClick=${() => openPalette('')}>Go to… <kbd>Ctrl K</kbd></button>
      <button type="button" onClick=${() => chooseTheme(isDark() ? 'light' : 'dark')}>Light or dark</button>
      <button type="button" onClick=${leave}>Sign out</button>
    </div></header>`;
}

const Logo = () =>
  html`<svg viewBox="0 0 32 32" aria-hidden="true">
    <path d="M13 6h6M9 13h14M6.500 20h19M5 27h6.500M20.500 27H27" /></svg>`;

/** Every call of the page: the console has no API of its own, so what it does can be copied. */
function Calls() {
  const [isOpen, setOpen] = useState(false);
  const last = lastCall.value;
  const status = (one) => one.status || 'no answer';
  return html`<aside class="calls" aria-label="Calls to the API">
    <button type="button" aria-expanded=${String(isOpen)} onClick=${() => setOpen(!isOpen)}>
      <span class="quiet">${isOpen ? 'Hide calls' : some(calls.value.length, 'call')}</span>
      ${last && html`<span class="id">${last.method} ${last.path}</span>
        <span class="quiet">${status(last)}, ${last.ms.toFixed(1)} ms${last.node && `, answered by ${last.node}`}</span>`}</button>
    ${
      isOpen &&
      html`<div class="list" tabindex="0" role="region" aria-label="Calls of this page"><table>
      <thead><tr><th>Call</th><th>Status</th><th>Time</th><th>Node</th><th>Owner</th><th>Request</th><th>
        <span class="sr">Copy</span></th></tr></thead>
      <tbody>${calls.value.map(
        (one) => html`<tr>
          <td class="id">${one.method} ${one.path}${one.times > 1 && html` <span class="quiet">× ${one.times}</span>`}</td>
        <td class=${one.status > 399 || !one.status ? 'bad' : ''}>${status(one)}</td><td>${one.ms.toFixed(1)} ms</td>
          <td>${one.node}${one.scored && html` <span class="quiet">scored by ${one.scored}</span>`}</td>
          <td>${one.owner}</td>
        <td class="id quiet">${one.id}</td><td class="num">
          <${Copy} text=${curl(one)} what="curl command" label="Copy as curl" /></td></tr>`,
      )}</tbody></table></div>`
    }</aside>`;
}

/** The node of this page does not answer: the others are named, each with a way to go on there. */
function Lost() {
  const [isLong, setLong] = useState(false);
  const since = lost.value;
  useEffect(() => {
    if (!since) {
      setLong(false);
      return undefined;
    }
    const late = setTimeout(() => setLong(true), 800);
    const asks = setInterval(() => request('alive', { raw: true, once: true }).catch(() => {}), 1_000);
    return () => {
      clearTimeout(late);
      clearInterval(asks);
    };
  }, [since]);
  if (!isLong || !since) return null;
  const served = map.value?.nodes.find(({ id }) => id === map.value.reported_by);
  const others = othersOf(served);
  return html`<div class="lost" role="alert"><p><b>${served?.id ?? (isPlain() ? 'skep' : 'The node of this page')} does not answer.</b>
    ${others.length ? ' The cluster goes on without it. So does this page, at another node:' : ' This page goes on when it is back.'}</p>
    <div class="row">${others.map((node) => html`<button type="button" class="button" onClick=${() => goOn(node)}>Go on at ${node.id}</button>`)}</div></div>`;
}

/** Other nodes, if this page came from a node itself and not through a proxy, which has its own way to them. */
function othersOf(served) {
  const port = (node) => addressOf(node).split(':').at(-1);
  const isDirect = served && location.protocol === 'http:' && port(served) === (location.port || '80');
  return isDirect ? map.value.nodes.filter((node) => node !== served && !isDown(node.state)) : [];
}

function goOn(node) {
  const address = addressOf(node).replace(/^(?:0\.0\.0\.0|\[::\])(?=:)/u, location.hostname);
  const link = new URLSearchParams({ key: session.value.key, go: location.hash.replace(/^#\/?/u, '') });
  location.assign(`${location.protocol}//${address}/console/#${link}`);
}

function Frame() {
  const { busy, problem, key } = start.value;
  const forget = () => {
    signOut();
    start.value = {};
  };
  if (problem && !arrival.value && !session.value)
    return html`<main id="main" class="failed"><${Wrong} problem=${key?.startsWith('{') ? { message: inPlainWords(problem) } : problem} again=${() => begin(key)} />
      <button type="button" class="link" onClick=${forget}>Sign out</button></main>`;
  if (busy) return html`<main id="main"><${Pending} /></main>`;
  if (!session.value || arrival.value) return html`<main id="main" class="bare"><${Page} name="signin" /></main>`;
  const [asked, ...rest] = place.value;
  // A grant opens a document also to a role that may not list documents.
  const mayBeGranted = session.value.user && asked === 'documents' && rest[0];
  const name = mayBeGranted || mine().some(([page]) => page === asked) ? asked : home();
  const toMain = (event) => {
    event.preventDefault();
    document.querySelector('main').focus();
  };
  return html`<a class="skip" href="#main" onClick=${toMain}>Skip to the page</a>
    <${Rail} name=${name} />
    <main id="main" tabindex="-1">
      <${Lost} />${waiting.value && html`<p class="warm" role="status">${isPlain() ? 'skep is busy.' : 'The API asks to wait.'} Attempt ${waiting.value.attempt + 1} follows.</p>`}
      <${Page} key=${[name, ...rest, session.value.tenant?.id].join()} name=${name} rest=${rest} /></main>
    ${!isPlain() && html`<${Calls} />`}`;
}
/** A popover, so that it is above a dialog too. */
function Notice() {
  const box = useRef();
  const text = notice.value;
  useEffect(() => {
    box.current.hidePopover();
    if (text) box.current.showPopover();
  }, [text]);
  return html`<div class="notice" popover="manual" role="status" ref=${box}>${text}</div>`;
}

function openPalette(words) {
  if (document.querySelector('dialog[open]')) return;
  const pages = mine().filter(isInMenu).map(([name, { title }]) => entryFor(title, 'page', name));
  const themes = Object.entries(THEMES).map(([theme, text]) => ({ text, kind: 'theme', take: () => chooseTheme(theme) }));
  open('Go to', (close) => html`<${Palette} words=${words} pages=${pages} themes=${themes} close=${close} />`, 'palette');
}

let chord = 0;
addEventListener('keydown', (event) => {
  if (!session.value) return;
  if ((event.metaKey || event.ctrlKey) && event.key === 'k') {
    event.preventDefault();
    openPalette('');
    return;
  }
  if (
    event.metaKey ||
    event.ctrlKey ||
    event.altKey ||
    event.target.matches?.('input, textarea, select') ||
    document.querySelector('dialog[open]')
  )
    return;
  if (event.key === '/') {
    const field = document.querySelector('main [type=search]');
    if (field) {
      event.preventDefault();
      field.focus();
    }
  }
  if (event.key === 'g') {
    chord = event.timeStamp;
    return;
  }
  if (event.timeStamp - chord < 1_200 && PAGES[CHORDS[event.key]] && isInMenu([CHORDS[event.key]])) {
    location.hash = `#/${CHORDS[event.key]}`;
    document.activeElement.blur();
  }
  chord = 0;
});

const [root, notices] = [document.createElement('div'), document.createElement('div')];
root.id = 'app';
document.body.replaceChildren(root, notices);
render(html`<${Frame} />`, root);
render(html`<${Notice} />`, notices);
takeArrival();
const ticket = takeTicket();
if (ticket && !storedKey()) askForSession(ticket).then(begin);
else if (!signInByLink()) begin(storedKey());
for (const type of ['click', 'auxclick', 'contextmenu']) addEventListener(type, offerSession);
watchCluster(() => (WATCHING.includes(place.value[0] || 'cluster') ? 1_000 : 5_000));
