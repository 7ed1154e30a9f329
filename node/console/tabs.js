// Hands a user's session to the tab in which the user opens a link. Invariant: tokens enter no address and no shared
// storage. The link names a random channel, on which this tab answers once, in this browser and for a short time.
import { KEY, random, session, stored } from './api.js';

const TICKET = /\?tab=([0-9a-f]{32})$/u;
/** Time to choose an entry of the context menu, and to load the page. */
const OFFER_MS = 30_000;
const ANSWER_MS = 2_000;
/** The browser reads the address of a link after the event. */
const RESTORE_MS = 500;

const channelOf = (/** @type {string} */ ticket) => new BroadcastChannel(`skep.tab.${ticket}`);

/** Adds a ticket to a link that may be about to open in another tab. @param {MouseEvent} event */
export function offerSession(event) {
  const link = event.target instanceof Element && event.target.closest('a[href^="#/"]');
  const staysHere = event.type === 'click' && !event.ctrlKey && !event.metaKey && !event.shiftKey;
  const tokens = session.value?.tokens;
  if (!link || staysHere || !tokens || tokens.isKept) return;
  const ticket = random();
  const channel = channelOf(ticket);
  channel.onmessage = () => {
    if (session.value?.tokens === tokens) channel.postMessage(stored(() => sessionStorage.getItem(KEY)));
    channel.close();
  };
  setTimeout(() => channel.close(), OFFER_MS);
  const address = String(link.getAttribute('href')).replace(TICKET, '');
  link.setAttribute('href', `${address}?tab=${ticket}`);
  setTimeout(() => link.getAttribute('href')?.endsWith(ticket) && link.setAttribute('href', address), RESTORE_MS);
}

/** Takes the ticket out of the address. */
export function takeTicket() {
  const ticket = TICKET.exec(location.hash)?.[1];
  if (ticket) history.replaceState(null, '', location.hash.replace(TICKET, ''));
  return ticket;
}

/** The stored session of the tab that has made the ticket. @param {string} ticket @returns {Promise<string | null>} */
export function askForSession(ticket) {
  const channel = channelOf(ticket);
  return new Promise((done) => {
    channel.onmessage = ({ data }) => done(data);
    channel.postMessage(null);
    setTimeout(() => done(null), ANSWER_MS);
  }).finally(() => channel.close());
}
