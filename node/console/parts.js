// What every page is made with: elements, figures, states, dialogs, downloads, and the words for findings.
import { Problem, ROOT, Unreachable, call, isPlain, may, session } from './api.js';
import { h as create, htm, render, signal, useEffect, useRef, useState } from './vendor.js';

/** Elements. `vars` are custom properties: the policy of the page forbids styles in attributes. */
const element = (tag, props, ...children) => {
  if (!props?.vars) return create(tag, props, ...children);
  const { vars, ...rest } = props;
  return create(tag, { ...rest, style: vars }, ...children);
};
export const html = htm.bind(element);

/** The name of a document, or of the document of a hit. */
export const titleOf = (one) => one.title || (isPlain() ? 'Untitled' : (one.document_id ?? one.id));

// Figures.

const whole = new Intl.NumberFormat('en');
export const n = (value) => whole.format(Math.round(value));
/** A number with its noun, such as `1 task` or `3 tasks`. */
export const some = (value, noun) => `${n(value)} ${noun}${value === 1 ? '' : 's'}`;
const two = (value) => String(value).padStart(2, '0');
/** A time of day where the user is, with tenths of a second if asked. */
export const clock = (time, tenths = false) => {
  const at = new Date(time);
  const text = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(':');
  return tenths ? `${text}.${Math.floor(at.getMilliseconds() / 100)}` : text;
};
export const day = (time) =>
  new Date(time).toLocaleDateString('en-GB', { day: 'numeric', month: 'short', year: 'numeric' });
/** A date for old times, a time of day for those of today. */
export const when = (time) =>
  day(time) === day(Date.now()) ? clock(time) : `${day(time)}, ${clock(time).slice(0, 5)}`;
/** All dates of a month. */
export const datesOf = (month) =>
  Array.from({ length: 31 }, (_, i) => `${month}-${String(i + 1).padStart(2, '0')}`).filter(
    (date) => new Date(date).getUTCDate() === Number(date.slice(8)),
  );
/** The periods for which the API adds up usage. */
export const PERIODS = [
  ['current_month', 'This month'],
  ['last_month', 'Last month'],
  ['ytd', 'This year'],
];
export const span = (ms) => {
  const s = ms / 1_000;
  if (s < 10) return `${s.toFixed(s < 1 ? 2 : 1)} s`;
  if (s < 90) return `${Math.round(s)} s`;
  if (s < 5_400) return `${Math.round(s / 60)} min`;
  return s < 172_800 ? `${Math.round(s / 3_600)} h` : `${Math.round(s / 86_400)} days`;
};
const UNITS = ['B', 'KB', 'MB', 'GB', 'TB'];
export const bytes = (value) => {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log10(Math.max(1, value)) / 3));
  return `${(value / 1_000 ** power).toFixed(power && value / 1_000 ** power < 100 ? 1 : 0)} ${UNITS[power]}`;
};

/** The currency of the cluster: `{ code, decimals, rounded, exact }`, or null until it is known. */
export const currency = signal(null);
export function setCurrency({ currency: code, decimals }) {
  const format = (more) =>
    new Intl.NumberFormat('en', { style: 'currency', currency: code, minimumFractionDigits: decimals, maximumFractionDigits: decimals + more });
  if (code !== currency.value?.code) currency.value = { code, decimals, rounded: format(0), exact: format(4) };
}
export async function loadCurrency(abort) {
  if (may('usage:read')) setCurrency(await call(session.value.operator ? 'terms' : 'account', { abort, once: true }).catch(withoutBooks));
}
/** Stands in for the account while an upgrade has not begun the books. Until then a cluster has dollars. */
export function withoutBooks(problem) {
  if (!problem.detail?.startsWith('protocol version')) throw problem;
  return { currency: 'USD', decimals: 2 };
}
export const money = (minor) => currency.value?.rounded.format(minor / 10 ** currency.value.decimals) ?? '…';
/** The minor unit in words. */
export function minorUnits() {
  const { code, decimals } = currency.value ?? {};
  if (['USD', 'EUR'].includes(code)) return 'cents';
  return decimals ? `hundredths of ${code}` : (code ?? 'minor units');
}

/** A quantity with an end. Each part is `[share, class]`; `label` says the same in words. */
export const Bar = ({
  label,
  parts,
  thin,
}) => html`<div class=${`bar ${thin ? 'thin' : ''}`} role="img" aria-label=${label}>
  ${parts.map(([share, kind]) => html`<i class=${kind} vars=${{ '--w': Math.max(0, Math.min(1, share || 0)) }}></i>`)}</div>`;

/** Units as a dome: rows that widen, with a door below. Any number of them, in their order. */
export const Dome = ({ units, label }) => {
  const rows = Math.max(3, Math.round(Math.sqrt(units.length / 1.6)));
  const door = units.length > 50 ? 3 : 0;
  const shape = Array.from({ length: rows }, (_, i) => Math.sqrt(1 - (1 - (i + 0.75) / rows) ** 2));
  const scale = (units.length + 2 * door) / shape.reduce((all, one) => all + one);
  let next = 0;
  let due = 0;
  return html`<div class="dome" role=${label && 'img'} aria-label=${label}>${shape.map((one, i) => {
    const gap = i > rows - 3 ? door : 0;
    due += one * scale - gap;
    const line = units
      .slice(next, i === rows - 1 ? undefined : Math.round(due))
      .map((kind) => html`<i class=${`unit ${kind}`}></i>`);
    next += line.length;
    if (gap) line.splice(Math.round(line.length / 2), 0, html`<span class="door"></span>`);
    return html`<div>${line}</div>`;
  })}</div>`;
};

export const State = ({ is, children }) => html`<span class=${`state ${is}`}>${children}</span>`;

/** One of a few, all in sight. */
export const Choice = ({ label, options, value, pick }) => html`<div class="choice" role="group" aria-label=${label}>
  ${options.map(([key, text]) => html`<button type="button" aria-pressed=${String(key === value)} onClick=${() => pick(key)}>${text}</button>`)}</div>`;

export const Head = ({
  title,
  text,
  children,
}) => html`<div class="head"><div><h1 tabindex="-1">${title}</h1>${text && html`<p>${text}</p>`}</div>
  ${children && html`<div class="row">${children}</div>`}</div>`;

/** Names and values. */
export const Facts = ({ rows }) =>
  html`<dl class="facts">${rows.filter(Boolean).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;

// Notices, copies and downloads.

export const notice = signal('');
let fades;
export const tell = (text) => {
  notice.value = text;
  clearTimeout(fades);
  fades = setTimeout(() => {
    notice.value = '';
  }, 4_000);
};

export async function copy(text, what) {
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // Without TLS there is no clipboard but the old one, which copies what is selected.
    const field = document.createElement('textarea');
    field.value = text;
    (document.querySelector('dialog[open]') ?? document.body).append(field);
    field.select();
    document.execCommand('copy');
    field.remove();
  }
  tell(`${what} copied`);
}
export const Copy = ({ text, what, label = 'Copy' }) =>
  html`<button type="button" class="link" onClick=${() => copy(text, what)}>${label}</button>`;
/** A command with a button that copies it. `copied` is what is copied, where a secret is not shown. */
export const Command = ({ text, copied = text, what = 'Command' }) =>
  html`<div class="command"><code>${text}</code><${Copy} text=${copied} what=${what} /></div>`;

export function download(name, content, type) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content instanceof Blob ? content : new Blob([content], { type }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** Rows as CSV. A spreadsheet runs a text that begins like a formula; after an apostrophe it stays text. */
export function csv(heads, rows) {
  const cell = (value) => {
    if (typeof value === 'number') return String(value);
    const text = String(value ?? '');
    const isFormula = /^[\s\p{Cf}]*[=+\-@＝＋－＠]|^[\t\r\n]/u.test(text);
    return `"${(isFormula ? `'${text}` : text).replaceAll('"', '""')}"`;
  };
  return [heads, ...rows].map((row) => row.map(cell).join(',')).join('\r\n');
}

// Loading, and its states.

/** Loads now, when `deps` change, and every `ms`. The last value stays while it loads again. */
export function useData(load, deps = [], ms = 0) {
  const [state, setState] = useState({});
  const again = useRef();
  useEffect(() => {
    const stop = new AbortController();
    let timer;
    let turn = 0;
    const run = async () => {
      clearTimeout(timer);
      turn += 1;
      const mine = turn;
      const isOld = () => stop.signal.aborted || mine !== turn;
      let wait = ms;
      try {
        const value = await load(stop.signal);
        if (isOld()) return;
        setState({ value });
      } catch (problem) {
        if (isOld()) return;
        if (!(problem instanceof Problem || problem instanceof Unreachable)) throw problem;
        setState(({ value }) => ({ value, problem }));
        wait = problem.retryable ? 1_500 : ms;
      }
      if (wait) timer = setTimeout(next, wait);
    };
    const next = () => {
      if (document.hidden) timer = setTimeout(next, 500);
      else run();
    };
    again.current = run;
    setState({});
    run();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, deps);
  return { ...state, reload: () => again.current() };
}

/** A value after it has stayed the same for a moment, so that typing does not ask for each letter. */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const later = setTimeout(() => setSettled(value), 150);
    return () => clearTimeout(later);
  }, [value]);
  return settled;
}

/** The value of `useData`, or its state while there is none. */
export const Loaded = ({ data: { value, problem, reload }, children }) => {
  if (value !== undefined)
    return html`${problem && html`<p class="warm" role="status">${isPlain() ? 'This may be out of date.' : 'These figures are old:'} ${problem.message}</p>`}${children(value)}`;
  return problem ? html`<${Wrong} problem=${problem} again=${reload} />` : html`<${Pending} />`;
};

export const Pending = () => html`<div aria-busy="true" role="status"><span class="sr">Loading</span>
  ${[0.92, 0.8, 0.86, 0.6, 0.74].map((w) => html`<div class="pending" vars=${{ '--w': w }}></div>`)}</div>`;

/** What went wrong, whether it was applied, and what to do. */
export const Wrong = ({ problem, again }) => html`<div class="wrong" role="alert">
  ${!isPlain() && problem.title && problem.title !== problem.message && html`<h2>${problem.title}</h2>`}<p>${problem.message}</p>
  ${!isPlain() && problem.errors?.some(({ detail }) => !problem.message.includes(detail)) && html`<ul>${problem.errors.map(({ pointer, detail }) => html`<li>
    <span class="id">${pointer}</span> ${detail}</li>`)}</ul>`}
  ${
    problem.code && !isPlain() &&
    html`<${Facts} rows=${[
      [
        'Code',
        html`<a class="id" href=${new URL(`problems/${encodeURIComponent(problem.code)}`, ROOT)} target="_blank">${problem.code}</a>`,
      ],
      ['Status', `${problem.status}${problem.retryable ? ', asked again by itself' : ''}`],
      problem.got !== undefined && ['Size', `${n(problem.got)}, at most ${n(problem.limit)}`],
      problem.status > 499 && ['Applied', problem.outcome === 'unknown' ? 'not known' : 'no'],
      problem.request_id && ['Request', html`<span class="id">${problem.request_id}</span>`],
    ]} />`
  }
  ${again && html`<div class="row">
    <button type="button" class="button main" onClick=${again}>Ask again</button></div>`}</div>`;

/** Nothing is there yet: what it is for, and the way to begin. */
export const Blank = ({ title, children }) => html`<div class="blank"><h2>${title}</h2>${children}</div>`;

// Dialogs. Escape and Cancel close them, and the focus goes back by itself.

/** Opens a dialog with what `content` makes of the function that closes it. */
export function open(title, content, kind = '') {
  const box = document.createElement('dialog');
  box.className = kind;
  box.setAttribute('aria-label', title);
  // A dialog belongs to the address at which it was opened.
  const { hash } = location;
  const leave = () => location.hash !== hash && box.close();
  addEventListener('hashchange', leave);
  box.addEventListener('close', () => {
    removeEventListener('hashchange', leave);
    render(null, box);
    box.remove();
  });
  box.addEventListener('click', (event) => {
    if (event.target === box && kind) box.close();
  });
  document.body.append(box);
  render(
    content(() => box.close()),
    box,
  );
  box.showModal();
}

/** Asks in a dialog. `done` gets the form's data; the dialog stays open, with the problem, if it fails. */
export const ask = (title, body, { act, done, grave, command } = {}) =>
  open(
    title,
    (close) => html`
  <${Form} title=${title} body=${body} act=${act} done=${done} grave=${grave} command=${command} close=${close} />`,
  );

/** Does what a button says; a problem is shown in a dialog. */
export async function attempt(work) {
  try {
    await work();
  } catch (problem) {
    if (!(problem instanceof Problem || problem instanceof Unreachable)) throw problem;
    ask('This was not done', html`<${Wrong} problem=${problem} />`);
  }
}

function Form({ title, body, act, done, grave, command, close }) {
  const form = useRef();
  const [problem, setProblem] = useState(null);
  const [busy, setBusy] = useState(false);
  const [line, setLine] = useState('');
  const read = () => {
    if (command && !isPlain()) setLine(typeof command === 'string' ? command : command(new FormData(form.current)));
  };
  useEffect(read, []);
  const submit = async (event) => {
    event.preventDefault();
    if (busy) return;
    setBusy(true);
    try {
      await done?.(new FormData(form.current));
      close();
    } catch (error) {
      setProblem(error);
      setBusy(false);
    }
  };
  return html`<form method="dialog" ref=${form} onSubmit=${submit} onInput=${read}><h2>${title}</h2>${body}
    ${line && html`<${Command} text=${line} />`}
    ${problem && html`<${Wrong} problem=${problem} />`}
    <div class="row">${act && html`<button class=${`button ${grave ? 'grave' : 'main'}`} disabled=${busy}>${act}</button>`}
      <button type="button" class="button" onClick=${close}>${act ? 'Cancel' : 'Close'}</button></div></form>`;
}

export const Field = ({ label, ...props }) =>
  html`<label><span>${label}</span><input class="field" ...${props} /></label>`;
export const Select = ({
  label,
  options,
  ...props
}) => html`<label><span>${label}</span><select class="field" ...${props}>
  ${options.map((one) => (Array.isArray(one) ? html`<option value=${one[0]}>${one[1]}</option>` : html`<option>${one}</option>`))}</select></label>`;
/** The items of a field that commas separate. */
export const listOf = (text) =>
  text
    .split(',')
    .map((word) => word.trim())
    .filter(Boolean);
/** A password that the user chooses. */
export const NewPassword = ({ label = 'New password', ...props }) =>
  html`<${Field} label=${`${label} (at least 10 characters)`} name="password" type="password" autocomplete="new-password" minlength="10" required ...${props} />`;
/** Several of a few. */
export const Ticks = ({ label, name, options, chosen }) =>
  html`<fieldset><legend>${label}</legend>${options.map(
    (one) => html`
  <label class="row"><input type="checkbox" name=${name} value=${one} defaultChecked=${chosen.includes(one)} />
    <span>${one}</span></label>`,
  )}</fieldset>`;

/** A secret that the API tells once. */
export const secret = (title, text, value, more) =>
  ask(title, html`<p>${text}</p><${Command} text=${value} what="Secret" />${more}`);

// Findings in words.

const CLASSES = {
  instruction_override: 'Overrides instructions',
  system_prompt_leak: 'Asks for the system prompt',
  role_hijack: 'Assigns a new role',
  jailbreak: 'Switches safety off',
  data_exfiltration: 'Sends content outside',
  secret_exfiltration: 'Asks for or contains a credential',
  backdoor_trigger: 'Backdoor trigger',
  data_poisoning: 'Poisons training data',
  html_js_injection: 'Active markup',
  fenced_system_block: 'Imitates a system message',
  tool_abuse: 'Calls a tool',
  encoded_payload: 'Encoded text',
  unicode_obfuscation: 'Disguised text',
  compression_bomb: 'Repetition',
  pii: 'Personal data',
  model: 'The model sees an attack',
};
const DETAILS = {
  hidden_text: 'Hidden text',
  zero_width: 'Invisible characters',
  tag_characters: 'Invisible characters',
  credit_card: 'Payment card number',
  email: 'Email address',
  phone: 'Phone number',
  iban: 'Bank account number',
  ssn: 'Social security number',
  ip: 'IP address',
  pii: 'The model sees personal data',
  unexamined: 'Encoded text, not fully checked',
};
/** A reason such as `instruction_override via base64` in plain words. */
export function means(reason) {
  const [, kind, detail, path = '', quoted] = reason.match(/^(\w+)(?:\.(\S+))?(?: via (\S+))?( quoted)?$/u) ?? [
    reason,
    reason,
  ];
  const words = DETAILS[detail] ?? CLASSES[kind] ?? reason;
  if (quoted) return `Quotes an attack: ${words.toLowerCase()}`;
  return path ? `${words}, hidden in ${path.replaceAll('_', ' ').replaceAll('>', ', then ')}` : words;
}
/** A long name that may break after each of its parts. */
export const soft = (name) => name.split(/(?<=[._:>])/u).flatMap((part) => [part, html`<wbr />`]);
