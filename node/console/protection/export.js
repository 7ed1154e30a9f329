// The dialog that exports the data of a user or a tenant.
import { call } from '../api.js';
import { ask, download, html } from '../parts.js';

/** Downloads the data of the calling user, or without a name that of the tenant. @param {string} [user] */
export function exportData(user) {
  const content = user
    ? 'your documents, uploads, conversations and feedback'
    : 'the documents, users, settings, jobs and audit of the tenant';
  ask(
    user ? 'Export my data' : 'Export the tenant',
    html`<p>The tar file has ${content}. It is not encrypted.</p>
    <p class="quiet">The browser saves the file after it has received all of it.${!user && ' For a large export, use the command line.'}</p>`,
    {
      act: 'Download',
      command: user ? undefined : 'skep tenant export export.tar',
      done: async () => {
        const response = await call('exportData', { raw: true, query: { user } });
        const file = await response
          .blob()
          .catch(() => Promise.reject(new Error('The export broke off, so no file was saved.')));
        download('export.tar', file);
      },
    },
  );
}
