// The account of the user who is signed in: role, password and sessions.
import { session } from '../api.js';
import { useRoute, write } from '../lists.js';
import { Facts, Field, Head, NewPassword, ask, html } from '../parts.js';
import { Sessions } from '../people/sessions.js';

/** @import { Row } from '../lists.js' */

export default function Account() {
  const { user, tenant, scopes } = session.value;
  const own = useRoute('sessions', { query: { user: user.name, order: 'desc', limit: 1_000 } });
  const hasPassword = own.value?.data.some((/** @type {Row} */ { method }) => method === 'password');
  return html`<${Head} title="Account" text=${user.email ?? user.name}>
      ${hasPassword && html`<button type="button" class="button main" onClick=${changePassword}>Change password</button>`}<//>
    <${Facts} rows=${[['Tenant', tenant.name], ['Role', user.role], ['Scopes', scopes.join(', ') || 'none']]} />
    <section class="part"><h2>Sessions</h2><${Sessions} user=${user.name} /></section>`;
}

const changePassword = () => ask('Change password', html`<input hidden autocomplete="username" value=${session.value.user.email} />
  <${Field} label="Current password" name="current" type="password" autocomplete="current-password" required autofocus /><${NewPassword} />
  <p class="quiet">Your other sessions end.</p>`, {
  act: 'Change the password',
  done: (/** @type {FormData} */ form) =>
    write('changePassword', { once: true, body: { current_password: form.get('current'), password: form.get('password') } }, 'The password is changed'),
});
