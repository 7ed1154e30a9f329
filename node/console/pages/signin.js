// The sign-in page: a password, single sign-on or a key. It also resets passwords, confirms addresses and creates trial tenants.
import { NOT_VALID, ROOT, arrival, call, ended, session, signIn, signOut, stored, target } from '../api.js';
import { Dome, Field, NewPassword, clock, html, secret, span, tell, useData } from '../parts.js';
import { Address, textOf } from '../people/common.js';
import { Code, setUpFactor } from '../people/factor.js';
import { Tokens, begin, redeem } from '../session.js';
import { useEffect, useState } from '../vendor.js';

/** @import { Row } from '../lists.js' */
/**
 * @typedef {object} View The properties of each view of this page.
 * @property {URLSearchParams} [query] Of the link that has led here.
 * @property {{ signup?: boolean, mail?: boolean }} offers
 * @property {string} [note]
 * @property {string} [email] The address that was typed in the view before.
 * @property {string} [tenant] The tenant in which a password was just set.
 * @property {(state: object) => void} go
 * @property {(note?: string, email?: unknown, tenant?: string) => void} back
 */

const UNITS = Array.from({ length: 112 }, () => 'done');
const KEY_FORM = /^sk_(?:live|admin)_\w+$/u;
/** Holds the page and the choice to stay signed in while the browser is at the identity provider. */
const BEFORE_SSO = 'skep.sso';
const ERROR_CHARACTERS_MAX = 300;
/** @type {Record<string, string>} */
const REFUSALS = {
  sso_required: 'Your organisation takes no passwords. Use single sign-on.',
  user_suspended: 'Your account is suspended. Ask an admin of your organisation.',
};

export default function SignIn() {
  const [{ view, note, email, tenant }, go] = useState({ view: 'start' });
  /** @type {Row} */
  const { value: offers = {} } = useData((/** @type {AbortSignal} */ abort) =>
    call('signInOptions', { abort, key: null }),
  );
  const link = arrival.value;
  /** @type {View['back']} */
  const back = (text, address, home) => {
    arrival.value = null;
    go({ view: 'start', note: text, email: address, tenant: home });
  };
  const View = VIEWS[link?.view ?? view];
  return html`<div class="signin">
    <div aria-hidden="true"><${Dome} units=${UNITS} /></div>
    <${View} key=${String(link?.query)} query=${link?.query} offers=${offers} note=${note} email=${email} tenant=${tenant} go=${go} back=${back} /></div>`;
}

/** A form with its problem. `done` gets the form's data. @param {Row} props */
function Form({ title, act, done, back, wrong: first = '', note, more, below, children }) {
  const [wrong, setWrong] = useState(first);
  const [busy, setBusy] = useState(false);
  useEffect(() => document.querySelector('input')?.focus(), []);
  const submit = async (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    setBusy(true);
    setWrong('');
    await done(new FormData(event.target)).catch((/** @type {Row} */ problem) => setWrong(inWords(problem)));
    setBusy(false);
  };
  return html`<form onSubmit=${submit}><h1 tabindex="-1">skep</h1>${title && html`<h2>${title}</h2>`}${children}
    <p id="why" role="status" class=${`small ${wrong ? 'bad' : 'quiet'}`}>${wrong || note}</p>
    <div class="row"><button class="button main" disabled=${busy}>${act}</button>${more}
      ${back && html`<button type="button" class="button" onClick=${() => back()}>Cancel</button>`}</div>${below}</form>`;
}

/** @param {Row} problem */
function inWords({ status, code, retry_after_ms: wait, errors, message }) {
  if (code in REFUSALS) return REFUSALS[code];
  if (status === 429 && wait)
    return `Too many attempts. Try again in ${span(wait)}, at ${clock(Date.now() + wait).slice(0, 5)}.`;
  return errors?.map((/** @type {Row} */ { pointer, detail }) => `${pointer.slice(1)} ${detail}`).join('; ') || message;
}

/** Gives a problem of this status other words. @type {(status: number, text: string) => (problem: Row) => Promise<never>} */
const meaning = (status, text) => (problem) => Promise.reject(problem.status === status ? new Error(text) : problem);
const Mail = (/** @type {object} */ props) => html`<${Address} autocomplete="username" ...${props} />`;
const Tenant = (/** @type {object} */ props) =>
  html`<${Field} label="Organisation (optional)" name="named" autocomplete="off" placeholder="Its domain or id" ...${props} />`;
const Key =
  () => html`<details open=${ended.value === NOT_VALID}><summary class="small quiet">Use a key instead</summary>
  <${Field} label="Key" name="key" class="field id" type="password" autocomplete="off" placeholder="sk_live_… or sk_admin_…" aria-describedby="why" /></details>`;
const Keep = () =>
  html`<label class="row"><input type="checkbox" name="keep" /><span>Stay signed in on this browser</span></label>`;

/** @param {object} body @param {boolean} keep */
async function signInAs(body, keep) {
  const answer = await call('createSession', { key: null, once: true, body }).catch(
    meaning(401, 'The mail address or the password is wrong.'),
  );
  await begin(Tokens.of(answer), keep);
}

/** @param {View} props */
function Start({ offers, note, email, tenant, go }) {
  const [tenants, setTenants] = useState([]);
  const [asksTenant, setAsksTenant] = useState(false);
  const [asksCode, setAsksCode] = useState(false);
  useEffect(() => document.getElementById('code')?.focus(), [asksCode]);
  const startOver = () => {
    setTenants([]);
    setAsksCode(false);
  };
  const done = async (/** @type {Row} */ form) => {
    const password = form.get('password');
    // A password manager may put a key that it has stored into the first field for passwords.
    const key = form.get('key').trim() || (!form.get('email') && KEY_FORM.test(password) && password);
    if (key && !/^[!-~]{20,}$/u.test(key)) throw new Error(NOT_VALID);
    if (key) return signIn(key, form.has('keep')).catch(meaning(401, NOT_VALID));
    if (!form.get('email') || !password) throw new Error('Enter your mail address and your password.');
    const named = form.get('tenant') || form.get('named')?.trim() || (form.get('email') === email ? tenant : undefined);
    const credentials = { email: form.get('email'), password, tenant: named, code: textOf(form, 'code') };
    return signInAs(credentials, form.has('keep')).catch((problem) => {
      if (problem.code === 'code_required') return setAsksCode(true);
      if (problem.code === 'second_factor_missing')
        return setUpFactor(credentials, form.has('keep'), 'Your organisation demands a second factor.');
      if (asksCode) throw problem;
      // The cluster does not find every tenant of an address by itself.
      setAsksTenant(!problem.tenants);
      if (!problem.tenants) throw problem;
      setTenants(
        problem.tenants.map((/** @type {string} */ id, /** @type {number} */ i) => ({
          id,
          name: problem.tenant_names?.[i],
        })),
      );
    });
  };
  /** @type {(view: string) => (event: Row) => void} */
  const to = (view) => (event) => go({ view, email: event.target.form.elements.email.value });
  const isDistinct = (/** @type {string} */ name) =>
    name && tenants.filter((/** @type {Row} */ one) => one.name === name).length === 1;
  const more = html`<button type="button" class="button" onClick=${to('sso')}>Single sign-on</button>
    ${offers.signup && html`<button type="button" class="link" onClick=${to('signup')}>Sign up</button>`}`;
  return html`<${Form} act="Sign in" done=${done} more=${more} below=${html`<${Key} />`} wrong=${note ? '' : ended.value} note=${note}>
    <${Mail} required=${false} defaultValue=${email} onInput=${startOver} />
    <${Field} label="Password" name="password" type="password" autocomplete="current-password" onInput=${startOver} />
    ${
      tenants.length > 0 &&
      html`<fieldset><legend>This password opens several organisations. Choose one.</legend>${tenants.map(
        (/** @type {Row} */ { id, name }, /** @type {number} */ i) =>
          html`<label class="row"><input type="radio" name="tenant" value=${id} defaultChecked=${i === 0} /><span class="wrap"><bdi>${name}</bdi> ${!isDistinct(name) && html`<span class="id small quiet">${id}</span>`}</span></label>`,
      )}</fieldset>`
    }
    ${asksTenant && html`<${Tenant} />`}
    ${asksCode && html`<${Code} id="code" label="Code of your app, or a recovery code" />`}
    ${offers.mail && html`<button type="button" class="link" onClick=${to('reset')}>Forgot your password?</button>`}
    <${Keep} /><//>`;
}

/** @param {View} props */
function Reset({ email, back }) {
  const done = async (/** @type {Row} */ form) => {
    await call('resetPassword', {
      key: null,
      once: true,
      body: { email: form.get('email'), tenant: form.get('named').trim() || undefined },
    });
    back(
      'If this address has an account, a mail with a link is on its way. The link works for an hour.',
      form.get('email'),
    );
  };
  return html`<${Form} title="Reset your password" act="Send a link" done=${done} back=${back}><${Mail} defaultValue=${email} /><${Tenant} /><//>`;
}

/** The link of an invitation or a reset leads here. @param {View} props */
function Password({ query, back }) {
  const done = async (/** @type {Row} */ form) => {
    const body = { token: query?.get('token') ?? '', password: form.get('password') };
    const user = await call('confirmPassword', { key: null, once: true, body }).catch(
      meaning(401, 'This link was used already or has expired. Ask for a new one.'),
    );
    back('The password is set. Sign in with it.', user.email, user.tenant);
  };
  return html`<${Form} title="Choose a password" act="Set the password" done=${done} back=${back}><${NewPassword} /><//>`;
}

/** The link to an address leads here. It waits for a press, because mail scanners open links too. @param {View} props */
function Email({ query, back }) {
  const done = async () => {
    const body = { token: query?.get('token') ?? '' };
    const user = await call('verifyEmail', { key: null, once: true, body }).catch(
      meaning(401, 'This link was used already or has expired. Ask for a new one.'),
    );
    const own = session.value?.user;
    if (own?.name === user.name && own.email !== user.email) signOut();
    if (session.value) tell('The address is confirmed');
    back('The address is confirmed. Sign in with it.', user.email);
  };
  return html`<${Form} title="Confirm your address" act="Confirm" done=${done} back=${back} note="If it is a new address, your sessions end." />`;
}

/** @param {View} props */
function SignUp({ email, back }) {
  const done = async (/** @type {Row} */ form) => {
    const user = { email: form.get('email'), password: form.get('password') };
    const made = await call('signUp', { key: null, once: true, body: { name: form.get('name').trim(), ...user } });
    secret(`${made.name} is ready`, 'This is its first API key. Store it now. It is shown only once.', made.api_key);
    await signInAs({ ...user, tenant: made.id }, false).catch(() =>
      back('The tenant is created. Sign in to it.', user.email),
    );
  };
  return html`<${Form} title="Sign up" act="Create the tenant" done=${done} back=${back} note="You get a trial tenant, and are its first admin.">
    <${Field} label="Name of your organisation" name="name" required maxlength="200" autocomplete="organization" />
    <${Mail} defaultValue=${email} /><${NewPassword} label="Password" /><//>`;
}

/** Leaves for the identity provider, and handles the way back. @param {View} props */
function Sso({ query, email, back }) {
  const token = query?.get('refresh_token');
  const [{ tokens, me, error = query?.get('error') }, setResult] = useState({});
  const enter = async (/** @type {Tokens} */ found) => {
    const { keep, hash } = stored(() => JSON.parse(sessionStorage.getItem(BEFORE_SSO) ?? '{}')) ?? {};
    stored(() => sessionStorage.removeItem(BEFORE_SSO));
    await begin(found, keep);
    arrival.value = null;
    if (hash) location.hash = hash;
  };
  const arrive = async (/** @type {string} */ refreshToken) => {
    const found = await redeem(refreshToken);
    // A link of somebody else must not lead a user into another account unnoticed.
    if (query?.has('confirm') || session.value)
      setResult({ tokens: found, me: await call('whoami', { key: null, tokens: found }) });
    else await enter(found);
  };
  useEffect(() => {
    if (token)
      arrive(token).catch((problem) =>
        setResult({ error: problem.status === 401 ? 'This link is no longer valid.' : inWords(problem) }),
      );
  }, []);
  if (me)
    return html`<${Form} key="confirm" title="Continue as this user?" act="Continue" done=${() => enter(tokens)} back=${() => tokens.end().then(() => back())}
      note=${session.value ? 'You are signed in already. That session would end.' : 'This browser did not begin the sign-in. Continue only if the account is yours.'}>
      <p><b><bdi>${me.email ?? me.display_name ?? me.name}</bdi></b> of <b><bdi>${me.tenant.name}</bdi></b></p><//>`;
  if (token && !error) return html`<form><h1 tabindex="-1">skep</h1><p role="status">Signing in…</p></form>`;
  return html`<${Form} title="Single sign-on" act="Continue" done=${leaveForProvider} back=${back}
    wrong=${error && `Single sign-on failed: ${error.slice(0, ERROR_CHARACTERS_MAX)}`}>
    <${Field} label="Mail address, domain or tenant id" name="tenant" required autocomplete="username" defaultValue=${email} /><${Keep} /><//>`;
}

/** @param {Row} form */
async function leaveForProvider(form) {
  const typed = form.get('tenant').trim().split('@').at(-1);
  const tenant = typed.includes('.') ? typed.toLowerCase() : typed;
  stored(() => sessionStorage.setItem(BEFORE_SSO, JSON.stringify({ keep: form.has('keep'), hash: location.hash })));
  const [, path] = target('startSso', { path: { tenant } });
  location.assign(new URL(`.${path}`, ROOT));
}

/** @type {Record<string, (props: View) => unknown>} */
const VIEWS = { start: Start, reset: Reset, password: Password, email: Email, signup: SignUp, sso: Sso };
