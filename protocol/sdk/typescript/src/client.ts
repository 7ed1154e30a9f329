/** The connection to a cluster: calls, when to repeat them, lists and streams. */

import { ApiError, errorOf, NetworkError, SkepError } from './errors.js';
import { checkedKey, redacted } from './secrets.js';
import { type Bytes, bytesOf, eventsOf, linesOf, Silence, textOf } from './streams.js';
import type { Job } from './types.js';
import { jsonOf, parametersOf } from './values.js';

// Absent in browsers.
declare const process: { env: Record<string, string | undefined> } | undefined;

/** Pause before the second try of a call. It doubles with each try. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1000;

/** Shortest limit for the silence in a stream. Nodes send a comment every 10 s. */
export const STREAM_TIMEOUT_MS = 30_000;

export interface ClientOptions {
  /** API key or access token. Default: `SKEP_KEY` from the environment. */
  key?: string;
  /** URL of a node, or of several. Default: `SKEP_NODE`, or `http://127.0.0.1:7700`. */
  baseUrl?: string | readonly string[];
  /** The tenant that an operator acts for. */
  tenant?: string;
  /** Longest silence of a node before the call fails or goes to another one. Default: 30,000. */
  timeoutMs?: number;
  /** How long a call is repeated that fails for a passing reason. Default: 15,000. */
  retryForMs?: number;
  /** Sends the requests. Default: `fetch`. */
  fetch?: typeof fetch;
}

/** Options of one call. */
export interface CallOptions extends Pick<ClientOptions, 'tenant' | 'timeoutMs' | 'retryForMs'> {
  /** Lets your program repeat a write: the same key gives the first response again. */
  idempotencyKey?: string;
  /** The `version` that the resource must have. */
  ifMatch?: number;
  /** The event after which a stream begins. */
  lastEventId?: number | string;
  /** Ends the call early. */
  signal?: AbortSignal;
}

/** A request, not yet sent to any node. */
export interface Call {
  method: string;
  path: string;
  query?: object | undefined;
  /** Sent as JSON, except for a `Blob`, which has the type `media`. */
  body?: unknown;
  media?: string;
  /** The signed URL of an upload. It gets only these headers, and never the key. */
  signed?: { bucket: string | undefined; headers: Record<string, string> };
  /** A write without an `Idempotency-Key`, because a repetition does no harm. */
  unkeyed?: boolean;
  /** A second use would do harm, so the call is repeated only if it has had no effect. */
  sentOnce?: boolean;
  accept?: string;
  options?: CallOptions | undefined;
}

interface Answer {
  status: number;
  /** The body, of which only one form can be read. */
  text: AsyncGenerator<string>;
  bytes: AsyncGenerator<Uint8Array>;
}

/** Sends calls to one node of a cluster, and to another if that does not answer. */
export class Client {
  readonly #options: ClientOptions;
  readonly #nodes: readonly string[];
  #preferred = 0;

  constructor(options: ClientOptions = {}) {
    const env = typeof process === 'undefined' ? {} : process.env;
    const urls = options.baseUrl ?? env['SKEP_NODE'] ?? 'http://127.0.0.1:7700';
    const nodes = typeof urls === 'string' ? urls.split(',') : urls;
    // A host and a port are enough.
    this.#nodes = nodes.map((url) =>
      (url.includes('://') ? url : `http://${url}`).replace(/\/$/, ''),
    );
    this.#options = { ...options, key: checkedKey(options.key ?? env['SKEP_KEY']) };
  }

  /** Sends a call and reads the response as JSON. */
  async json<T>(call: Call): Promise<T> {
    return JSON.parse(await this.text(call)) as T;
  }

  /** Sends a call and reads the response as text. */
  text(call: Call): Promise<string> {
    return this.#send(call, ({ text }) => joined(text));
  }

  /** Sends a call and reads the response as bytes. */
  bytes(call: Call): Promise<Bytes> {
    return this.receive(call, async (parts) => {
      const all: Uint8Array[] = [];
      for await (const part of parts) all.push(part);
      const whole = new Uint8Array(all.reduce((length, part) => length + part.length, 0));
      let start = 0;
      for (const part of all) {
        whole.set(part, start);
        start += part.length;
      }
      return whole;
    });
  }

  /** Sends a call and gives the response to `read` as it arrives; after a lost connection, again. */
  receive<T>(call: Call, read: (parts: AsyncIterable<Uint8Array>) => Promise<T>): Promise<T> {
    return this.#send(call, ({ bytes }) => read(bytes));
  }

  /** Sends a call and yields the lines of the response as they arrive. */
  async *lines(call: Call): AsyncGenerator<string, void> {
    yield* linesOf(await this.#send(call, ({ text }) => text));
  }

  /** Yields the data of a stream of events. After a lost connection, it goes on at another node. */
  async *events<T>(call: Call): AsyncGenerator<T, void> {
    const options = this.patient(call.options, STREAM_TIMEOUT_MS);
    const next = { ...call, accept: 'text/event-stream', options };
    for (;;) {
      const { status, text } = await this.#send(next, (answer) => answer);
      if (status === 204) return;
      const before = options.lastEventId;
      try {
        for await (const { id, data } of eventsOf(linesOf(text))) {
          options.lastEventId = id;
          yield JSON.parse(data) as T;
        }
      } catch (error) {
        if (!(error instanceof NetworkError)) throw error;
        this.#preferred += 1;
      }
      if (options.lastEventId === before) await sleep(PAUSE_MAX_MS, options.signal);
    }
  }

  /** The options with a limit for the silence of at least `timeoutMs`. */
  patient(options: CallOptions | undefined, timeoutMs: number): CallOptions {
    const silenceMs = options?.timeoutMs ?? this.#options.timeoutMs ?? 0;
    return { ...options, timeoutMs: Math.max(silenceMs, timeoutMs) };
  }

  /** Sends a call until it succeeds or another try cannot help. All tries together have one effect. */
  async #send<T>(call: Call, read: (answer: Answer) => T | Promise<T>): Promise<T> {
    const options = { ...this.#options, ...call.options };
    const request = requestOf(call, options);
    const deadline = Date.now() + (options.retryForMs ?? 15_000);
    for (let pause = PAUSE_MIN_MS; ; pause = Math.min(pause * 2, PAUSE_MAX_MS)) {
      const index = this.#preferred % this.#nodes.length;
      const node = call.signed?.bucket ?? this.#nodes[index] ?? '';
      try {
        return await read(await open(node, request, options));
      } catch (error) {
        const wait = waitAfter(error, pause * (0.5 + Math.random() / 2), this.#nodes.length);
        if (wait === undefined || Date.now() + wait > deadline) throw error;
        if (!(error instanceof ApiError) || error.status >= 500) this.#preferred = index + 1;
        if (call.sentOnce && mayHaveApplied(error)) throw error;
        await sleep(wait, options.signal);
      }
    }
  }
}

function mayHaveApplied(error: unknown): boolean {
  return !(error instanceof ApiError) || (error.status >= 500 && error.outcome !== 'not-applied');
}

/** Milliseconds until the next try, or `undefined` if the error is final. */
function waitAfter(error: unknown, pause: number, nodes: number): number | undefined {
  if (error instanceof NetworkError) return pause;
  if (!(error instanceof ApiError)) return undefined;
  const { status, code, retryAfterMs } = error;
  if (status === 429) return retryAfterMs === undefined ? undefined : Math.max(pause, retryAfterMs);
  if (status === 408 || code === 'idempotency_in_progress') return pause;
  if (![502, 503, 504].includes(status)) return undefined;
  // Another node may be ready earlier than the one that answered.
  return nodes > 1 ? pause : Math.max(pause, retryAfterMs ?? 0);
}

async function open(
  node: string,
  request: RequestInit & { target: string },
  options: ClientOptions & CallOptions,
): Promise<Answer> {
  const silence = new Silence(node, options.timeoutMs ?? 30_000, options.signal, options.key);
  const url = node + request.target;
  const response = await silence.guard(
    (options.fetch ?? fetch)(url, { ...request, signal: silence.signal }),
  );
  const bytes = bytesOf(response, silence);
  const text = textOf(bytes);
  if (response.ok) return { status: response.status, text, bytes };
  const { status, headers } = response;
  const statusText = redacted(response.statusText, options.key);
  throw errorOf({ status, statusText, headers }, redacted(await joined(text), options.key));
}

function requestOf(
  call: Call,
  options: ClientOptions & CallOptions,
): RequestInit & { target: string } {
  if (call.signed) {
    // To follow a redirect, `fetch` would keep a copy of the whole body in memory.
    const { method, path: target, signed } = call;
    return { target, method, headers: signed.headers, body: call.body as Blob, redirect: 'error' };
  }
  const isKeyed = call.method !== 'GET' && !call.unkeyed;
  const isJson = call.body !== undefined && !(call.body instanceof Blob);
  const headers = {
    Accept: call.accept,
    Authorization: options.key && `Bearer ${options.key}`,
    'X-Tenant-Id': options.tenant,
    'Idempotency-Key': options.idempotencyKey ?? (isKeyed ? newKey() : undefined),
    'If-Match': options.ifMatch && `"${options.ifMatch}"`,
    'Last-Event-ID': options.lastEventId?.toString(),
    'Content-Type': isJson ? 'application/json' : call.media,
  };
  return {
    target: call.path + parametersOf(call.query ?? {}),
    method: call.method,
    headers: Object.entries(headers).filter((each): each is [string, string] => !!each[1]),
    body: isJson ? jsonOf(call.body) : ((call.body as Blob | undefined) ?? null),
  };
}

/** A new `Idempotency-Key`. */
function newKey(): string {
  // `crypto.randomUUID` is missing on pages without HTTPS.
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

async function joined(text: AsyncIterable<string>): Promise<string> {
  const parts: string[] = [];
  for await (const part of text) parts.push(part);
  return parts.join('');
}

function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = () => {
      clearTimeout(timer);
      reject(signal?.reason as Error);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', stop);
      resolve();
    }, ms);
    if (signal?.aborted) stop();
    signal?.addEventListener('abort', stop, { once: true });
  });
}

/** A path with values as single segments: path`/v1/jobs/${id}`. */
export function path(parts: TemplateStringsArray, ...values: (string | number)[]): string {
  const segments = values.map((value) => {
    // These would lead to another path.
    if (['', '.', '..'].includes(String(value))) throw new SkepError(`"${value}" is no id`);
    return encodeURIComponent(value);
  });
  return String.raw({ raw: parts }, ...segments);
}

/** A group of operations. */
export class Resource {
  constructor(protected readonly client: Client) {}
}

/** Operations on jobs that take several calls. */
export class JobHelpers extends Resource {
  /** Waits until a job is completed, failed or cancelled. */
  async wait(id: string, options?: CallOptions): Promise<Job> {
    for (let pause = PAUSE_MIN_MS; ; pause = Math.min(pause * 2, PAUSE_MAX_MS)) {
      const job = await this.client.json<Job>({
        method: 'GET',
        path: path`/v1/jobs/${id}`,
        options,
      });
      if (['completed', 'failed', 'cancelled'].includes(job.status)) return job;
      await sleep(pause, options?.signal);
    }
  }
}
