/** Verifies the messages of webhooks and callbacks, which are signed as Standard Webhooks says. */

import { SkepError } from './errors.js';
import type { Bytes } from './streams.js';

const KEY_BYTES_MIN = 16;

/** The message is not from skep, was changed, or is too old. */
export class WebhookVerificationError extends SkepError {}

/** A verified message. */
export interface WebhookEvent<Data = unknown> {
  /** Is the same if the message arrives twice. */
  id: string;
  /** Such as `job.completed`. */
  type: string;
  /** When the event happened. */
  timestamp: string;
  data: Data;
}

/** The headers of a request, as `fetch` or `node:http` has them. */
export type WebhookHeaders = Pick<Headers, 'get'> | Record<string, string | string[] | undefined>;

/**
 * The event of a webhook or a callback. Rejects with `WebhookVerificationError` for any other request.
 *
 * `body` is the body as it arrived, not parsed. Of several secrets, one must match. The message must
 * have been sent within `toleranceMs` of now, by default five minutes.
 */
export async function verifyWebhook<Data = unknown>(
  secret: string | readonly string[],
  body: string | Uint8Array | ArrayBuffer,
  headers: WebhookHeaders,
  { toleranceMs = 300_000 }: { toleranceMs?: number } = {},
): Promise<WebhookEvent<Data>> {
  const keys = (typeof secret === 'string' ? [secret] : (secret ?? [])).map(keyOf);
  if (keys.length === 0) throw new SkepError('no secret is given');
  const content = contentOf(body);
  const id = header(headers, 'webhook-id');
  const sentAt = header(headers, 'webhook-timestamp');
  const signatures = header(headers, 'webhook-signature').split(' ');
  if (!/^\d{1,15}$/.test(sentAt)) {
    throw new WebhookVerificationError('the header webhook-timestamp is not a number of seconds');
  }
  const signed = await new Blob([`${id}.${sentAt}.`, content]).arrayBuffer();
  const expected = await Promise.all(keys.map((key) => signatureOf(key, signed)));
  if (!expected.some((own) => signatures.some((sent) => isSame(own, sent)))) {
    throw new WebhookVerificationError('no signature matches the secret and the body');
  }
  if (!(Math.abs(Date.now() - Number(sentAt) * 1000) <= toleranceMs)) {
    throw new WebhookVerificationError(`the message was not sent within ${toleranceMs} ms of now`);
  }
  return { ...(JSON.parse(await content.text()) as WebhookEvent<Data>), id };
}

/** A wrong secret is a mistake of the receiver, so it is no `WebhookVerificationError`. */
function keyOf(secret: string): Bytes {
  const text = secret.trim().replace(/^whsec_|=+$/g, '');
  const key = /^[A-Za-z0-9+/]*$/.test(text) && text.length % 4 !== 1 ? atob(text) : '';
  if (key.length < KEY_BYTES_MIN) {
    throw new SkepError(`a secret is whsec_ and at least ${KEY_BYTES_MIN} bytes in base64`);
  }
  return Uint8Array.from(key, (character) => character.charCodeAt(0));
}

function contentOf(body: string | Uint8Array | ArrayBuffer): Blob {
  if (typeof body === 'string' || body instanceof ArrayBuffer || ArrayBuffer.isView(body)) {
    return new Blob([body as BlobPart]);
  }
  throw new SkepError('the body must be the bytes or the text of the request, not parsed JSON');
}

function header(headers: WebhookHeaders, name: string): string {
  const value: unknown =
    typeof headers.get === 'function'
      ? headers.get(name)
      : Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1];
  if (!value) throw new WebhookVerificationError(`the header ${name} is missing`);
  return [value].flat().join(' ');
}

async function signatureOf(key: Bytes, signed: ArrayBuffer): Promise<string> {
  const algorithm = { name: 'HMAC', hash: 'SHA-256' };
  const imported = await crypto.subtle.importKey('raw', key, algorithm, false, ['sign']);
  const signature = new Uint8Array(await crypto.subtle.sign('HMAC', imported, signed));
  return `v1,${btoa(String.fromCharCode(...signature))}`;
}

/** Takes the same time wherever the texts differ. */
function isSame(own: string, sent: string): boolean {
  let difference = own.length ^ sent.length;
  for (let i = 0; i < own.length; i++) difference |= own.charCodeAt(i) ^ sent.charCodeAt(i);
  return difference === 0;
}
