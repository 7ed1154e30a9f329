/** Lists. Each can be iterated with `for await`, and has `data` when it is awaited. */

import type { Call, Client } from './client.js';

/** A part of a list. `next_cursor` leads to the next part; the last one has none. */
export interface Page<T> {
  data: T[];
  next_cursor?: string | null;
}

/** A list that is read page by page while you iterate over its items. */
export class Pages<T> implements AsyncIterable<T> {
  readonly #read: (cursor?: string) => Promise<Page<T>>;

  constructor(read: (cursor?: string) => Promise<Page<T>>) {
    this.#read = read;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void> {
    for await (const page of this.pages()) yield* page.data;
  }

  /** Yields the pages instead of their items. */
  async *pages(): AsyncGenerator<Page<T>, void> {
    let page = await this.#read();
    yield page;
    while (page.next_cursor) {
      page = await this.#read(page.next_cursor);
      yield page;
    }
  }
}

/** An awaited list. `data` has the first page, and `for await` goes on through all pages. */
export interface FirstPage<T> extends Pages<T>, Page<T> {
  has_more: boolean;
}

/** A list of which nothing is read yet. */
export class List<T> extends Pages<T> implements PromiseLike<FirstPage<T>> {
  readonly #read: (cursor?: string) => Promise<Page<T>>;

  constructor(client: Client, call: Call) {
    const read = (cursor?: string) =>
      client.json<Page<T>>(cursor ? { ...call, query: { ...call.query, cursor } } : call);
    super(read);
    this.#read = read;
  }

  then<Value = FirstPage<T>, Reason = never>(
    resolved?: ((page: FirstPage<T>) => Value | PromiseLike<Value>) | null,
    rejected?: ((error: unknown) => Reason | PromiseLike<Reason>) | null,
  ): Promise<Value | Reason> {
    return this.#first().then(resolved, rejected);
  }

  catch<Reason>(
    rejected: (error: unknown) => Reason | PromiseLike<Reason>,
  ): Promise<FirstPage<T> | Reason> {
    return this.#first().catch(rejected);
  }

  async #first(): Promise<FirstPage<T>> {
    const first = await this.#read();
    const pages = new Pages(async (cursor) => (cursor ? this.#read(cursor) : first));
    return Object.assign(pages, first, { has_more: Boolean(first.next_cursor) });
  }
}

type Items<L extends Page<unknown>> = L['data'][number];

/** A list that arrives in one response, such as the hits of a search. */
export type Listing<L extends Page<unknown>> = AsyncIterable<Items<L>> &
  Promise<L & Iterable<Items<L>> & AsyncIterable<Items<L>>>;

/** Sends a call at once, because it may be a write, and makes its result iterable. */
export function listing<L extends Page<unknown>>(client: Client, call: Call): Listing<L> {
  // The iterators are not enumerable, so the result still equals its JSON.
  const result: Promise<Page<unknown>> = client.json<Page<unknown>>(call).then((list) =>
    Object.defineProperties(list, {
      [Symbol.iterator]: { value: () => list.data.values() },
      [Symbol.asyncIterator]: { value: items },
    }),
  );
  async function* items(): AsyncGenerator<unknown, void> {
    yield* (await result).data;
  }
  return Object.assign(result, { [Symbol.asyncIterator]: items }) as unknown as Listing<L>;
}
