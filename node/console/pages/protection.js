// The data protection of a tenant: erasures, retention and legal holds, and the export of its data.
import { may, session } from '../api.js';
import { Head, html } from '../parts.js';
import { Erasures } from '../protection/erasures.js';
import { exportData } from '../protection/export.js';
import { AuditRetention, Collections } from '../protection/retention.js';

/** The scopes that the export of a tenant needs. */
const EXPORT_SCOPES = ['keys:write', 'jobs:read', 'usage:read', 'audit:read'];

export default function Protection() {
  const { user } = session.value;
  return html`<${Head} title="Data protection" text="An erasure removes data from the files of every node, and ends with a signed certificate.">
      ${EXPORT_SCOPES.every(may) && html`<button type="button" class="button" onClick=${() => exportData()}>Export the tenant</button>`}<//>
    <${Erasures} />${(!user || may('keys:write')) && html`<${Collections} />`}${may('audit:read') && html`<${AuditRetention} />`}`;
}
