/** Responses that are read as they arrive. */

import { NetworkError } from './errors.js';
import { redacted, showsKey } from './secrets.js';

/** A `Uint8Array` that fits a `Blob` in every version of TypeScript. */
export type Bytes = ReturnType<Uint8Array['slice']>;

/** Ends a request if the node sends nothing for some time, or if the signal of the caller says so. */
export class Silence {
  readonly #node: string;
  readonly #limitMs: number;
  readonly #caller: AbortSignal | undefined;
  readonly #key: string | undefined;
  readonly #controller = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(node: string, limitMs: number, caller: AbortSignal | undefined, key?: string) {
    this.#node = node;
    this.#limitMs = limitMs;
    this.#caller = caller;
    this.#key = key;
  }

  get signal(): AbortSignal {
    const own = this.#controller.signal;
    return this.#caller ? AbortSignal.any([own, this.#caller]) : own;
  }

  /** Waits for the next part of the response, for as long as the limit allows. */
  async guard<T>(part: Promise<T>): Promise<T> {
    const reason = new Error(`nothing received for ${this.#limitMs} ms`);
    this.#timer = setTimeout(() => this.#controller.abort(reason), this.#limitMs);
    try {
      return await part;
    } catch (cause) {
      if (this.#caller?.aborted) throw cause;
      // `fetch` says only "fetch failed"; the reason is the cause of that error.
      const { message, cause: inner } = cause as Error;
      const text = (inner instanceof Error && inner.message) || message;
      const told = redacted(`${this.#node} does not answer: ${text}`, this.#key);
      throw new NetworkError(told, showsKey(cause, this.#key) ? {} : { cause });
    } finally {
      clearTimeout(this.#timer);
    }
  }
}

/** Yields the text of a response. */
export async function* textOf(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  for await (const part of bytes) yield decoder.decode(part, { stream: true });
}

/** Yields the bytes of a response. */
export async function* bytesOf(response: Response, silence: Silence): AsyncGenerator<Uint8Array> {
  const reader = response.body?.getReader();
  try {
    while (reader) {
      const { done, value } = await silence.guard(reader.read());
      if (done) return;
      yield value;
    }
  } finally {
    // Frees the connection if the caller stops early.
    await reader?.cancel().catch(() => undefined);
  }
}

/** Yields the lines of a text, without their ends. */
export async function* linesOf(text: AsyncIterable<string>): AsyncGenerator<string, void> {
  let rest = '';
  for await (const part of text) {
    const lines = (rest + part).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
  }
  if (rest) yield rest;
}

/** Yields the events in the lines of a stream (server-sent events). */
export async function* eventsOf(
  lines: AsyncIterable<string>,
): AsyncGenerator<{ id: string; event: string; data: string }, void> {
  let id = '';
  let event = '';
  let data: string[] = [];
  for await (const ended of lines) {
    const line = ended.replace(/\r$/, '');
    const [, name, value = ''] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
    if (name === 'id') id = value;
    else if (name === 'event') event = value;
    else if (name === 'data') data.push(value);
    else if (line === '' && data.length > 0) {
      yield { id, event, data: data.join('\n') };
      event = '';
      data = [];
    }
  }
}
