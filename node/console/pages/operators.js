// Keys of operators: their rights, and how to make and revoke them.
import { call, can, session, signOut } from '../api.js';
import { Field, Head, Loaded, Ticks, ask, html, secret, tell, useData, when } from '../parts.js';

const RIGHTS = ['monitor', 'read', 'tenants', 'cluster', 'all'];

export default function OperatorKeys() {
  const keys = useData((abort) => call('operatorKeys', { abort }), [], 5_000);
  return html`<${Head} title="Operator keys" text="A key sees the whole cluster. Its rights say whether it reads the data of tenants, and what it may change.">
      ${can('all') && html`<button type="button" class="button main" onClick=${() => create(keys.reload)}>New operator key</button>`}<//>
    <${Loaded} data=${keys}>${({ data }) => html`<div class="wide"><table class="list"><thead><tr><th>Name</th><th>Key</th>
      <th>Rights</th><th>Created</th><th>Expires</th><th><span class="sr">Actions</span></th></tr></thead>
      <tbody>${data.map(
        (key) => html`<tr key=${key.key_id}><td><b>${key.name}</b>${key.key_id === session.value.operatorKey && html` <span class="tag">this session</span>`}</td>
        <td data-label="Key" class="id">${key.key_prefix}</td><td data-label="Rights">${key.rights.join(', ')}</td>
        <td data-label="Created">${when(key.created_at)}</td>
        <td data-label="Expires">${key.expires_at ? when(key.expires_at) : html`<span class="quiet">never</span>`}</td>
        <td class="num">${can('all') && html`<button type="button" class="link bad" aria-label=${`Revoke ${key.name}`} onClick=${() => revoke(key, keys.reload)}>Revoke</button>`}</td></tr>`,
      )}</tbody></table></div>`}<//>`;
}

const create = (reload) =>
  ask(
    'New operator key',
    html`<${Field} label="Name" name="name" required maxlength="200" autofocus />
    <${Ticks} label="Rights" name="rights" options=${RIGHTS} chosen=${['read']} />
    <${Field} label="Expires on (never, if empty)" name="expires" type="date" />`,
    {
      act: 'Create',
      command: (form) => `skep operator-key create NAME --right ${form.getAll('rights').join(',') || 'read'}`,
      done: async (form) => {
        const expires = form.get('expires');
        const made = await call('createOperatorKey', {
          body: {
            name: form.get('name').trim(),
            rights: form.getAll('rights'),
            ...(expires && { expires_at: `${expires}T00:00:00Z` }),
          },
        });
        reload();
        setTimeout(() => secret(`Operator key ${made.name}`, 'Store it now. It is shown only once.', made.api_key));
      },
    },
  );

const revoke = (key, reload) =>
  ask(
    `Revoke ${key.name}?`,
    html`<p>Every node rejects <span class="id">${key.key_prefix}</span> as soon as this is answered. This cannot be undone.</p>`,
    {
      act: `Revoke ${key.name}`,
      grave: true,
      command: `skep operator-key revoke ${key.key_id}`,
      done: async () => {
        await call('revokeOperatorKey', { path: { id: key.key_id } });
        if (key.key_id === session.value.operatorKey) {
          signOut('You revoked the key of this session.');
          return;
        }
        tell(`${key.name} is revoked on every node`);
        reload();
      },
    },
  );
