// The data protection of a tenant: erasures, retention and legal holds, and the export of its data.
import { call, may, session } from '../api.js';
import { Head, ask, download, html } from '../parts.js';
import { Erasures } from '../protection/erasures.js';
import { AuditRetention, Collections } from '../protection/retention.js';

/** The scopes that the export of a tenant needs. */
const EXPORT_SCOPES = ['keys:write', 'jobs:read', 'usage:read', 'audit:read'];

export default function Protection() {
  const { user } = session.value;
  return html`<${Head} title="Data protection" text="An erasure removes data from the files of every node, and ends with a signed certificate.">
      ${user && html`<button type="button" class="button" onClick=${() => exportData(user.name)}>Export my data</button>`}
      ${EXPORT_SCOPES.every(may) && html`<button type="button" class="button" onClick=${() => exportData()}>Export the tenant</button>`}<//>
    <${Erasures} />${(!user || may('keys:write')) && html`<${Collections} />`}${may('audit:read') && html`<${AuditRetention} />`}`;
}

/** Downloads the data of the calling user, or without a name that of the tenant. @param {string} [user] */
function exportData(user) {
  const content = user ? 'your documents, uploads, conversations and feedback' : 'the documents, users, settings, jobs and audit of the tenant';
  ask(user ? 'Export my data' : 'Export the tenant', html`<p>The tar file has ${content}. It is not encrypted.</p>
    <p class="quiet">The browser saves the file after it has received all of it. For a large export, use the command line.</p>`, {
    act: 'Download',
    command: user ? undefined : 'skep tenant export export.tar',
    done: async () => {
      const response = await call('exportData', { raw: true, query: { user } });
      const file = await response.blob().catch(() => Promise.reject(new Error('The export broke off, so no file was saved.')));
      download('export.tar', file);
    },
  });
}
