// Quick start: store a document and ask about it.
import { ROOT, call, session } from '../api.js';
import { Answer } from '../documents/answer.js';
import { Choice, Copy, Head, attempt, html } from '../parts.js';
import { useState } from '../vendor.js';

const NOTE = { external_id: 'skep-quick-start', title: 'Sample', text: 'The kiosk sells maps. The kiosk opens at eight.' };
const question = 'When does the kiosk open?';
const CALLS = [['documents', JSON.stringify(NOTE)], ['answers', JSON.stringify({ question })]];
const LANGUAGES = [['curl', 'curl'], ['python', 'Python'], ['skep', 'skep']];

function codeOf(secret) {
  const { operator, tenant } = session.value;
  const headers = { Authorization: `Bearer ${secret}`, ...(operator && { 'X-Tenant-Id': tenant.id }) };
  const flags = Object.entries(headers).map((header) => `-H '${header.join(': ')}'`).join(' ');
  return {
    curl: CALLS.map(([path, body]) => `curl ${ROOT}v1/${path} ${flags} \\
  -H 'Content-Type: application/json' -d '${body}'`).join('\n'),
    python: `import requests

headers = ${JSON.stringify(headers)}
${CALLS.map(([path, body]) => `print(requests.post("${ROOT}v1/${path}", headers=headers,
    json=${body}).json())`).join('\n')}`,
    skep: `export SKEP_NODE=${ROOT} SKEP_KEY=${secret}${operator ? ` SKEP_TENANT=${tenant.id}` : ''}
echo '${NOTE.text}' | skep documents import -
skep ask '${question}'`,
  };
}

export default function QuickStart() {
  const [language, setLanguage] = useState('curl');
  const [stored, setStored] = useState();
  const { key } = session.value;
  const run = () => attempt(async () => setStored(await call('createDocument', { body: NOTE })));
  return html`<${Head} title="Quick start" text="Store a document and ask about it.">
      <button class="button main" onClick=${run}>Run it here</button><//>
    <${Choice} label="Language" options=${LANGUAGES} value=${language} pick=${setLanguage} />
    <pre class="part" tabindex="0"><code>${codeOf(`${key.slice(0, 12)}…`)[language]}</code></pre>
    <p class="row pages"><${Copy} text=${codeOf(key)[language]} what="Command with the key" label="Copy with your key" />
      <a href="${ROOT}docs/">Every route of the API</a></p>
    ${stored && html`<${Answer} query=${question} scope=${{ document_ids: [stored.id] }} />`}`;
}
