// What a user has typed and not yet sent. It stays in the tab until the session ends.
import { DRAFTS, session, stored } from '../api.js';
import { useState } from '../vendor.js';

const all = () => stored(() => JSON.parse(sessionStorage.getItem(DRAFTS) ?? '')) ?? {};
const keyOf = (/** @type {string} */ name) => `${session.value?.user?.name ?? ''} ${name}`;

/** A state that survives a reload; `undefined` deletes it. @param {string} name */
export function useDraft(name) {
  const [draft, setDraft] = useState(() => all()[keyOf(name)]);
  const save = (/** @type {unknown} */ next) => {
    if (session.value) stored(() => sessionStorage.setItem(DRAFTS, JSON.stringify({ ...all(), [keyOf(name)]: next })));
    setDraft(next);
  };
  return [draft, save];
}
