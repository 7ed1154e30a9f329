// The dialogs of the second factor. Their routes take the password and no token, so they also work before a sign-in.
import { call, signOut } from '../api.js';
import { Command, Copy, Field, ask, attempt, html } from '../parts.js';
import { Tokens, begin } from '../session.js';

export const Code = (/** @type {object} */ props) =>
  html`<${Field} name="code" autocomplete="one-time-code" autocapitalize="none" spellcheck=${false} maxlength="64" ...${props} />`;

/** Shows a new secret. Its first code begins a session, which replaces all others. @param {object} credentials @param {boolean} keep */
export async function setUpFactor(credentials, keep, reason = '') {
  const { secret, url } = await call('beginFactor', { key: null, once: true, body: credentials });
  const done = async (/** @type {FormData} */ form) => {
    const made = await call('confirmFactor', {
      key: null,
      once: true,
      body: { ...credentials, code: form.get('code') },
    });
    signOut();
    // The codes must be shown also if the new session cannot be entered.
    setTimeout(() => showRecoveryCodes(made.recovery_codes));
    attempt(() => begin(Tokens.of(made.session), keep));
  };
  setTimeout(() =>
    ask(
      'Set up an authenticator app',
      html`<p>${reason} Enter this secret in your app, or <a href=${url}>open it in an app on this device</a>.</p>
    <${Command} text=${secret} what="Secret" /><${Code} label="Code of the app" inputmode="numeric" required autofocus />
    <p class="quiet">Your other sessions end.</p>`,
      { act: 'Confirm', done },
    ),
  );
}

/** @param {string[]} codes */
const showRecoveryCodes = (codes) =>
  ask(
    'Recovery codes',
    html`<p>Each stands in for a code of the app, once. Store them now. They are not shown again.</p>
  <ul class="fields id">${codes.map((code) => html`<li>${code}</li>`)}</ul><p><${Copy} text=${codes.join('\n')} what="Recovery codes" /></p>`,
  );
