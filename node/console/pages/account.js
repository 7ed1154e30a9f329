// The account of the user who is signed in: role, address, password, second factor and sessions.
import { isPlain, session } from '../api.js';
import { useRoute, write } from '../lists.js';
import { Facts, Field, Head, NewPassword, ask, html } from '../parts.js';
import { Address, textOf } from '../people/common.js';
import { Code, setUpFactor } from '../people/factor.js';
import { fullNameOf } from '../people/names.js';
import { Sessions } from '../people/sessions.js';
import { exportData } from '../protection/export.js';

/** @import { Row } from '../lists.js' */

export default function Account() {
  const { user, tenant, scopes } = session.value;
  const own = useRoute('sessions', { query: { user: user.name, order: 'desc', limit: 1_000 } });
  const offers = useRoute('signInOptions', { key: null }, 0);
  const hasPassword = own.value?.data.some((/** @type {Row} */ { method }) => method === 'password');
  return html`<${Head} title="Account" text=${fullNameOf(user)}>
      <button type="button" class="button" onClick=${() => exportData(user.name)}>Export my data</button>
      ${hasPassword && offers.value?.mail && html`<button type="button" class="button" onClick=${changeAddress}>Change or verify address</button>`}
      ${hasPassword && html`<button type="button" class="button main" onClick=${changePassword}>Change password</button>`}<//>
    <${Facts} rows=${[['Organisation', tenant.name], ['Role', user.role], !isPlain() && ['Scopes', scopes.join(', ') || 'none']]} />
    ${
      hasPassword &&
      html`<section class="part"><h2>Second factor</h2><p class="quiet">With one, signing in also needs a code of an authenticator app.</p>
      <p class="row pages"><button type="button" class="button" onClick=${replaceFactor}>Set up or replace</button>
        <button type="button" class="button" onClick=${removeFactor}>Remove</button></p></section>`
    }
    <section class="part"><h2>Sessions</h2><${Sessions} user=${user.name} /></section>`;
}

const Current = () => html`<input hidden autocomplete="username" value=${session.value.user.email} />
  <${Field} label="Current password" name="current" type="password" autocomplete="current-password" required autofocus />`;

const changePassword = () =>
  ask(
    'Change password',
    html`<${Current} /><${NewPassword} />
  <p class="quiet">Your other sessions end.</p>`,
    {
      act: 'Change the password',
      done: (/** @type {FormData} */ form) =>
        write(
          'changePassword',
          { once: true, body: { current_password: form.get('current'), password: form.get('password') } },
          'The password is changed',
        ),
    },
  );

const changeAddress = () =>
  ask(
    'Change or verify address',
    html`<${Current} /><${Address} defaultValue=${session.value.user.email} />
  <p class="quiet">This address gets a link that confirms it. If it is a new one, your sessions then end.</p>`,
    {
      act: 'Send a link',
      done: (/** @type {FormData} */ form) =>
        write(
          'changeEmail',
          { once: true, body: { current_password: form.get('current'), email: textOf(form, 'email') } },
          'A mail with a link is on its way',
        ),
    },
  );

const replaceFactor = () =>
  askCredentials('Set up a second factor', 'Continue', (body) => setUpFactor(body, session.value.tokens.isKept));
const removeFactor = () =>
  askCredentials('Remove the second factor?', 'Remove', (body) =>
    write('removeFactor', { key: null, once: true, body }, 'You have no second factor now'),
  );

/** @param {string} title @param {string} act @param {(credentials: object) => Promise<unknown>} work */
function askCredentials(title, act, work) {
  const { user, tenant } = session.value;
  const done = (/** @type {FormData} */ form) =>
    work({ email: user.email, tenant: tenant.id, password: form.get('current'), code: textOf(form, 'code') }).catch(
      (problem) => {
        if (problem.code === 'code_required') throw new Error('You have a second factor. Enter one of its codes.');
        throw problem.status === 401 ? new Error('The password is wrong.') : problem;
      },
    );
  ask(title, html`<${Current} /><${Code} label="Code or recovery code, if you have a second factor" />`, { act, done });
}
