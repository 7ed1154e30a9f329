// The session of a user: its tokens and their refresh. Invariant: a refresh token is sent again only after a refusal or a
// 503, because a second use ends the session. One tab refreshes, and hands the new tokens to the others that share the session.
import { KEY, Problem, Unreachable, call, ended, pause, request, session, signOut, stored } from './api.js';
import { claim, release } from './spent.js';

export { isPlain } from './api.js';

/** @import { Row } from './lists.js' */
/**
 * `turn` counts the refreshes. The times are those of this browser, whose clock may differ from that of the nodes.
 * @typedef {{ id: string, access: string, refresh: string, turn: number, dueAt: number, endsAt: number }} Pair
 */
/** @typedef {{ pair?: Pair, behind?: number, why?: string }} Message New tokens, a request for those after a turn, or the end. */

const ENDED = 'Your session has ended. Sign in again.';
/** The share of an access token's life after which it is replaced. */
const DUE = 0.8;
const CHECK_MS = 15_000;
/** Longest wait for the answer to a refresh, in this tab or in another one. A silent identity provider takes 20 s of it. */
const REFRESH_MS = 60_000;
const CALL_MS = 20_000;
/** Time that other tabs get to hand over tokens that they already have. */
const HANDOVER_MS = 2_000;
const POLL_MS = 100;

/** The tokens of one session. */
export class Tokens {
  #pair;
  #channel;
  #timer;
  /** @type {Promise<void> | undefined} */
  #refreshing;
  #isClosed = false;

  /** @param {Pair} pair */
  constructor(pair) {
    this.#pair = pair;
    this.#channel = new BroadcastChannel(`skep.session.${pair.id}`);
    this.#channel.onmessage = ({ data }) => this.#receive(data);
    this.#timer = setInterval(() => this.#check(), CHECK_MS);
  }

  /** The tokens in the answer to a sign-in. @param {Row} answer */
  static of(answer) {
    return new Tokens(pairOf(answer, 0));
  }

  get id() {
    return this.#pair.id;
  }

  /** Whether the session outlasts the tab. */
  get isKept() {
    return pairIn('localStorage')?.id === this.id;
  }

  /** Sends a request with the current access token, and after a 401 once more with a new one. @template T @param {(token: string) => Promise<T>} send */
  async use(send) {
    if (Date.now() >= this.#pair.endsAt) await this.#replace(this.#pair);
    const used = this.#pair;
    try {
      return await send(used.access);
    } catch (error) {
      if (statusOf(error) !== 401) throw error;
      await this.#replace(used);
      return send(this.#pair.access);
    }
  }

  /** Makes this the session of the tab, and with `keep` that of the browser. */
  async enter(keep = false) {
    const options = { key: null, tokens: this };
    const [{ tenant }, { scopes, user }] = await Promise.all([call('me', options), caller(options)]);
    if (session.value && session.value.tokens !== this) await (session.value.tokens?.end() ?? signOut());
    stored(() => sessionStorage.setItem(KEY, JSON.stringify(this.#pair)));
    if (keep) stored(() => localStorage.setItem(KEY, JSON.stringify(this.#pair)));
    ended.value = '';
    session.value = { tokens: this, operator: false, rights: [], tenant, scopes, user };
  }

  /** Deletes the session, and signs out each tab that has it. */
  async end(why = '') {
    const isDeleted = await call('deleteSession', {
      key: null,
      tokens: this,
      path: { id: this.id },
      once: true,
      abort: AbortSignal.timeout(CALL_MS),
    }).then(
      () => true,
      (error) => [401, 404].includes(error.status),
    );
    this.#tell({ why: 'You signed out in another tab.' });
    this.#leave(
      isDeleted ? why : 'This browser is signed out, but the session could not be deleted. End it on the page Account.',
    );
  }

  close() {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#channel.close();
  }

  /** @param {string} why */
  #leave(why) {
    if (session.value?.tokens === this) signOut(why);
    this.close();
  }

  /** A failure here leaves the access token in use until it ends. */
  #check() {
    if (Date.now() >= this.#pair.dueAt) this.#refreshOnce().catch(() => {});
    if (session.value?.tokens === this && !document.hidden) followRole().catch(() => {});
  }

  /** Replaces tokens that no longer work, or signs out. @param {Pair} stale */
  async #replace(stale) {
    try {
      if (this.#pair === stale) await this.#refreshOnce();
    } catch (error) {
      if (statusOf(error) === 401) this.#leave(ENDED);
      throw error;
    }
  }

  #refreshOnce() {
    this.#refreshing ??= this.#refresh().finally(() => (this.#refreshing = undefined));
    return this.#refreshing;
  }

  /** Gets new tokens from the node, or from the tab that has sent the refresh token first. */
  async #refresh() {
    const old = this.#pair;
    await probe();
    let end;
    while (!this.#isClosed) {
      this.#take(pairIn('localStorage'));
      const current = this.#pair;
      if (current !== old && Date.now() < current.dueAt) return;
      // Without the shared record, no tab can know that a token is unused.
      const sentAt = await claim(current.refresh).catch(() => Promise.reject(over()));
      if (sentAt === undefined) return this.#spend(current);
      end ??= performance.now() + Math.min(REFRESH_MS, Math.max(HANDOVER_MS, sentAt + REFRESH_MS - Date.now()));
      if (performance.now() > end) break;
      this.#tell({ behind: current.turn });
      await pause(POLL_MS);
    }
    throw over();
  }

  /** @param {Pair} old */
  async #spend(old) {
    try {
      this.#take(pairOf(await exchange(old.refresh), old.turn + 1));
      this.#tell({ pair: this.#pair });
    } catch (error) {
      if (statusOf(error) === 401) {
        this.#tell({ why: ENDED });
        this.#leave(ENDED);
      }
      throw maySendAgain(error) ? error : over();
    }
  }

  /** @param {Message} message */
  #tell(message) {
    if (!this.#isClosed) this.#channel.postMessage(message);
  }

  /** @param {Message} message */
  #receive({ pair, behind = Infinity, why }) {
    this.#take(pair);
    if (behind < this.#pair.turn) this.#tell({ pair: this.#pair });
    if (why) this.#leave(why);
  }

  /** Adopts newer tokens of this session, and stores them where the old ones are. @param {Pair | undefined} pair */
  #take(pair) {
    if (pair?.id !== this.id || pair.turn <= this.#pair.turn) return;
    this.#pair = pair;
    for (const storage of /** @type {const} */ (['sessionStorage', 'localStorage'])) {
      const old = pairIn(storage);
      if (old?.id === pair.id && old.turn < pair.turn)
        stored(() => globalThis[storage].setItem(KEY, JSON.stringify(pair)));
    }
  }
}

/** Goes on with the stored session after the page has loaded. @param {string} text */
export async function resume(text) {
  const own = stored(() => JSON.parse(text));
  if (!own?.id) throw over();
  // A second attempt must begin with the tokens that the first one has got.
  const newest = [pairIn('sessionStorage'), pairIn('localStorage')].reduce(
    (best, one) => (one && one.id === best?.id && one.turn > best.turn ? one : best),
    own,
  );
  await begin(new Tokens(/** @type {Pair} */ (newest)));
}

/** Enters a session, and stops its refreshes if that fails. @param {Tokens} tokens */
export async function begin(tokens, keep = false) {
  try {
    await tokens.enter(keep);
  } catch (error) {
    tokens.close();
    throw error;
  }
}

/** The session of a refresh token that single sign-on has put into the address. @param {string} token */
export async function redeem(token) {
  if ((await claim(token)) !== undefined) throw new Error('This link was used already.');
  return Tokens.of(await exchange(token));
}

/** Reads the role again, which an admin may have changed, so that pages and buttons follow it. */
export async function followRole() {
  const before = session.value;
  if (!before?.tokens) return;
  const { scopes, user } = await caller({ once: true });
  const isChanged = JSON.stringify([scopes, user]) !== JSON.stringify([before.scopes, before.user]);
  if (isChanged && session.value === before) session.value = { ...before, scopes, user };
}

/** @param {object} options */
async function caller(options) {
  const { scopes, name, display_name, email, role } = await call('whoami', options);
  return { scopes, user: { name, display_name, email, role } };
}

/** A token that is sent into a dead connection cannot be sent again, so the connection is tried first. */
const probe = () =>
  request('alive', { key: null, raw: true, once: true, abort: AbortSignal.timeout(CALL_MS) }).catch(() => {
    throw new Unreachable('No answer came. The page asks again by itself.');
  });

/** Sends a claimed refresh token, exactly once. @param {string} token */
const exchange = (token) =>
  call('refreshSession', {
    key: null,
    once: true,
    body: { refresh_token: token },
    abort: AbortSignal.timeout(REFRESH_MS),
  }).catch(async (error) => {
    if (maySendAgain(error)) await release(token);
    throw error;
  });

/** A 503 rarely has used the token, and giving the token up would lose the session for certain. @param {Row} error */
const maySendAgain = ({ status, code }) => status === 503 || (Boolean(code) && [402, 403, 429].includes(status));

/** @param {Row} answer @param {number} turn @returns {Pair} */
function pairOf({ id, access_token: access, refresh_token: refresh, expires_in: seconds }, turn) {
  return { id, access, refresh, turn, dueAt: Date.now() + seconds * 1_000 * DUE, endsAt: Date.now() + seconds * 1_000 };
}

/** @param {'sessionStorage' | 'localStorage'} storage @returns {Pair | undefined} */
const pairIn = (storage) => stored(() => JSON.parse(globalThis[storage].getItem(KEY) ?? '')) ?? undefined;
/** @param {Row} error */
const statusOf = (error) => error.status;
const over = () => new Problem({ status: 401, detail: ENDED, why: ENDED });
