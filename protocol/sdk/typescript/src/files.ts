/** Uploads and downloads. A file is read and written in parts, so a large one needs little memory. */

import { type Call, type CallOptions, type Client, path, Resource } from './client.js';
import { SkepError } from './errors.js';
import { HAS_NODE, load, type Status } from './node.js';
import type { Upload, UploadedFile, UploadUrl } from './types.js';

/** Shortest limit for the time in which a file is sent or stored. */
const FILES_TIMEOUT_MS = 660_000;
const PART_BYTES = 1 << 20;

export interface UploadOptions
  extends Pick<CallOptions, 'signal' | 'tenant' | 'timeoutMs' | 'retryForMs'> {
  /** Its extension tells text, HTML, CSV and JSON Lines apart. Default: the name of the file. */
  name?: string;
}

/** Operations on files that take several calls. */
export class UploadHelpers extends Resource {
  /**
   * Announces, sends and completes a file: a path, or a `File` or `Blob`. In Node, content that the
   * tenant has is not sent again.
   */
  async upload(file: string | Blob, options: UploadOptions = {}): Promise<UploadedFile> {
    const { name = await nameOf(file), ...others } = options;
    const content = typeof file === 'string' ? await open(file) : file;
    const body = {
      file_count: 1,
      file_names: name ? [name] : undefined,
      sizes: [content.size],
      // Browsers can hash only content that is in memory as a whole.
      sha256: HAS_NODE ? [await sha256Of(file, options.signal)] : undefined,
      ttl_minutes: 60,
    };
    const announce = { method: 'POST', path: '/v1/uploads', body, options: others };
    const [target] = (await this.client.json<Upload>(announce)).upload_urls;
    if (!target) throw new SkepError('the node has named no URL for the file');
    const patient = this.client.patient(others, FILES_TIMEOUT_MS);
    if (!target.exists) await this.client.text({ ...put(target), body: content, options: patient });
    const complete = path`/v1/uploads/${target.file_id}/complete`;
    return this.client.json({ method: 'POST', path: complete, options: patient });
  }
}

/** Writes a response to a file as it arrives. After an error the file is as it was before. */
export async function save(client: Client, file: string, call: Call): Promise<void> {
  const fs = await load('fs/promises');
  const { dirname, join } = await load('path');
  const existing = await fs.realpath(file).catch(() => undefined);
  const mode = existing ? (await statusOf(existing)).mode & 0o777 : 0o666;
  const target = existing ?? file;
  const partial = join(dirname(target), `.skep-${(await load('crypto')).randomUUID()}`);
  const handle = await fs.open(partial, 'ax', mode);
  try {
    const received = client.receive(call, async (parts) => {
      // An earlier try may have written a part of the response.
      await handle.truncate();
      for await (const part of parts) await handle.appendFile(part);
    });
    await received.finally(() => handle.close());
    await fs.rename(partial, target);
  } finally {
    await fs.rm(partial, { force: true });
  }
}

/** The request for the content: to any node of the client, or to the bucket. */
function put({ upload_url, file_id, headers }: UploadUrl): Call {
  const { origin, pathname, search } = new URL(upload_url);
  const own = `/signed/files/${file_id}`;
  const bucket = pathname.endsWith(own) ? undefined : origin;
  return { method: 'PUT', path: (bucket ? pathname : own) + search, signed: { bucket, headers } };
}

async function nameOf(file: string | Blob): Promise<string | undefined> {
  if (typeof file === 'string') return (await load('path')).basename(file);
  return 'name' in file && typeof file.name === 'string' ? file.name : undefined;
}

async function open(file: string): Promise<Blob> {
  await statusOf(file);
  return (await load('fs')).openAsBlob(file);
}

/** Refuses a folder, a pipe and a device, which can be neither read twice nor replaced. */
async function statusOf(file: string): Promise<Status> {
  const status = await (await load('fs/promises')).stat(file);
  if (!status.isFile()) throw new SkepError(`${file} is not a regular file`);
  return status;
}

async function sha256Of(file: string | Blob, signal: AbortSignal | undefined): Promise<string> {
  const hash = (await load('crypto')).createHash('sha256');
  const parts =
    typeof file === 'string'
      ? (await load('fs')).createReadStream(file, { highWaterMark: PART_BYTES })
      : (file.stream() as unknown as AsyncIterable<Uint8Array>);
  for await (const part of parts) {
    signal?.throwIfAborted();
    hash.update(part);
  }
  return hash.digest('hex');
}
