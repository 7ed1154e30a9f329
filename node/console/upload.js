// Sends a file to the node, whose reader later takes the text out of it.
import { Problem, ROOT, call, isPlain } from './api.js';

/** An upload that cannot be deleted expires. @param {string} id */
const discard = (id) => call('deleteUpload', { path: { id } }).catch(() => null);

/** Uploads a file and gives its id. @param {File} file @returns {Promise<string>} */
export async function send(file) {
  const { upload_urls: urls } = await call('createUpload', { body: { file_count: 1, file_names: [file.name] } });
  const [{ upload_url: url, headers, file_id: id }] = urls;
  try {
    // The page may connect only to its own node.
    const own = /\/(signed\/files\/.*)/u.exec(url);
    if (!own)
      throw new Error(
        isPlain()
          ? 'Files cannot be uploaded in the browser here. Ask an admin.'
          : 'uploads go to an S3 bucket here; use the command line',
      );
    const answer = await fetch(new URL(own[1], ROOT), { method: 'PUT', headers, body: file });
    if (!answer.ok) throw new Problem({ status: answer.status, ...(await answer.json().catch(() => ({}))) });
  } catch (error) {
    await discard(id);
    throw error;
  }
  return id;
}

/** Uploads a file for one request, and deletes it afterwards. @template T @param {File} file @param {(id: string) => Promise<T>} use */
export async function withUpload(file, use) {
  const id = await send(file);
  return use(id).finally(() => discard(id));
}
