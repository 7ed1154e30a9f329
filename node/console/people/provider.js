// The identity provider of a tenant, through which its users sign in by OpenID Connect.
import { ROOT, call, session } from '../api.js';
import { Blank, Command, Facts, Field, Loaded, Select, ask, html, listOf, tell, useData } from '../parts.js';
import { Tick, givableRoles, manage, textOf } from './common.js';
import { Pairs, pairsOf } from './pairs.js';

/** @import { Row } from '../lists.js' */

/** The options that name a claim, with their defaults. */
const CLAIMS = [
  ['groups_claim', 'Claim of the groups', 'groups'],
  ['email_claim', 'Claim of the address', 'email'],
  ['name_claim', 'Claim of the name', 'name'],
];

const callback = () => new URL('v1/sso/callback', ROOT).href;

export function Provider() {
  /** @type {Row} */
  const data = useData((/** @type {AbortSignal} */ abort) =>
    call('provider', { abort }).catch((problem) => (problem.status === 404 ? null : Promise.reject(problem))),
  );
  const { tenant } = session.value;
  return html`<${Loaded} data=${data}>${(/** @type {Row} */ provider) =>
    provider
      ? html`<${Facts} rows=${[
          ['Issuer', provider.issuer],
          ['Client id', html`<span class="id">${provider.client_id}</span>`],
          ['Redirect URI', html`<span class="id">${provider.redirect_uri}</span>`],
          [
            'Groups',
            html`<ul>${Object.entries(provider.roles).map(([group, role]) => html`<li><bdi>${group}</bdi>: ${role}</li>`)}</ul>`,
          ],
          ['Other people', provider.default_role ?? 'are refused'],
          ...CLAIMS.map(([name, label, usual]) => [label, html`<span class="id">${provider[name] ?? usual}</span>`]),
          ['Scopes', provider.scopes.join(' ') || 'by the discovery document'],
          ['Allowed domains', provider.allowed_domains.join(', ') || 'all'],
          ['Links by address', provider.link_by_email ? 'yes' : 'no'],
          ['Asked at refresh', provider.check_at_refresh ? 'yes' : 'no'],
          ['Users enter', html`<span class="id">${tenant.domain ?? tenant.id}</span>`],
          ['Link that signs in', html`<span class="id">${provider.start_url}</span>`],
        ]} />
      <p class="row pages">${manage('Change', () => edit(provider, data.reload))}${manage('Remove', () => remove(data.reload), 'button grave')}</p>`
      : html`<${Blank} title="No identity provider">
      <p>Users can sign in through a provider of OpenID Connect, and their groups there decide their roles. Register skep there with this redirect URI:</p>
      <${Command} text=${callback()} what="Redirect URI" />
      <div class="pages">${manage('Set up single sign-on', () => edit(null, data.reload), 'button main')}</div><//>`}<//>`;
}

/** @param {Row} provider @param {() => unknown} reload */
async function edit(provider, reload) {
  const roles = await givableRoles();
  const pairs = Object.entries(provider?.roles ?? {}).map(([name, role]) => ({ name, role }));
  ask(
    'Identity provider',
    html`<${Field} label="Issuer (a URL)" name="issuer" type="url" required autofocus defaultValue=${provider?.issuer} />
    <div class="fields"><${Field} label="Client id" name="client_id" required autocomplete="off" defaultValue=${provider?.client_id} />
      <${Field} label="Client secret" name="client_secret" type="password" autocomplete="new-password" required /></div>
    <${Pairs} label="Roles of groups; the highest one wins" noun="Group" add="Add a group" pairs=${pairs} roles=${roles} />
    <${Select} label="People in none of these groups" name="default_role" value=${provider?.default_role ?? ''}
      options=${[['', 'are refused'], ...new Set([...roles, provider?.default_role].filter(Boolean))]} />
    <div class="fields">${CLAIMS.map(([name, label, usual]) => html`<${Field} label=${label} name=${name} placeholder=${usual} defaultValue=${provider?.[name] ?? ''} />`)}
      <${Field} label="Scopes, separated by spaces (optional)" name="scopes" defaultValue=${provider?.scopes.join(' ')} /></div>
    <${Field} label="Allowed domains, separated by commas (all, if empty)" name="allowed_domains" defaultValue=${provider?.allowed_domains.join(', ')} />
    <${Tick} label="A first sign-in takes over the user with the same verified address" name="link_by_email" isOn=${provider?.link_by_email} />
    <${Tick} label="Each refresh asks the provider about the person" name="check_at_refresh" isOn=${provider?.check_at_refresh} />`,
    {
      act: 'Save',
      done: async (/** @type {FormData} */ form) => {
        const texts = ['issuer', 'client_id', 'client_secret', 'default_role', ...CLAIMS.map(([name]) => name)];
        const body = {
          ...Object.fromEntries(texts.map((name) => [name, textOf(form, name)])),
          roles: Object.fromEntries(pairsOf(form).map(({ name, role }) => [name, role])),
          scopes: textOf(form, 'scopes')?.split(/\s+/u),
          allowed_domains: listOf(form.get('allowed_domains')),
          link_by_email: form.has('link_by_email'),
          check_at_refresh: form.has('check_at_refresh'),
        };
        await call('putProvider', { body });
        reload();
        tell('The identity provider is saved');
      },
    },
  );
}

/** @param {() => unknown} reload */
const remove = (reload) =>
  ask(
    'Remove the identity provider?',
    html`<p>Its users can no longer sign in through it, and their sessions end.</p>`,
    {
      act: 'Remove the provider',
      grave: true,
      done: async () => {
        await call('deleteProvider');
        reload();
        tell('The identity provider is removed');
      },
    },
  );
