// The versions of a document: which of them the address names, their list, and the choice of two to compare.
import { Select, html, when } from '../parts.js';
import { isPlain } from '../session.js';
import { useEffect, useState } from '../vendor.js';

/** @import { Span } from './blocks.js' */
/** @typedef {{ version: number, author: string, author_display_name?: string, author_name?: string, comment?: string, created_at: string }} Version */
/** @typedef {{ from: number, to: number, place?: Span }} View Equal versions show the text without changes. */
/** @typedef {{ versions: Version[], view: View, show: (view?: View) => void }} History */

/** The view that the address names, if any. @returns {View | undefined} */
function viewOfAddress() {
  const [, from, to, start, end] =
    /^#\/?documents\/[^/]+\/(?:(\d+)-)?(\d+)(?:\/(\d+)\/(\d+))?$/u.exec(location.hash) ?? [];
  if (!to) return undefined;
  if (end) return { from: Number(to), to: Number(to), place: { start: Number(start), end: Number(end) } };
  return { from: Number(from ?? Math.max(1, Number(to) - 1)), to: Number(to) };
}

/** `show` without a view goes to the current text, and follows it. @param {{ id: string, version: number }} stored */
export function useView({ id, version }) {
  const [asked, setAsked] = useState(viewOfAddress);
  useEffect(() => {
    const follow = () => setAsked(viewOfAddress());
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  // The router would build the page anew, and so take the focus from the control that was used.
  const show = (/** @type {View | undefined} */ next = undefined) => {
    const isCurrent = !next || (next.from === version && next.to === version);
    const address = `#/documents/${id}${isCurrent ? '' : `/${next.from}-${next.to}`}`;
    if (address !== location.hash) history.pushState(null, '', address);
    setAsked(isCurrent ? undefined : next);
  };
  // Whoever has opened the current text by its number stays with it after a decision.
  useEffect(() => {
    if (asked?.from === version && asked.to === version && !asked.place) setAsked();
  }, [asked]);
  return { asked, show };
}

/** @param {History} props */
export function Compare({ versions, view: { from, to }, show }) {
  const options = (/** @type {Version[]} */ list) => list.map(({ version }) => [version, `Version ${version}`]);
  const earlier = versions.filter(({ version }) => version < to);
  const pick =
    (/** @type {(version: number) => View} */ viewOf) => (/** @type {{ target: HTMLSelectElement }} */ event) =>
      show(viewOf(Number(event.target.value)));
  return html`<${Select} label="Show" options=${options(versions)} value=${to}
      onChange=${pick((version) => ({ from: from < to ? Math.min(from, version) : version, to: version }))} />
    ${
      earlier.length > 0 &&
      html`<${Select} label="against" options=${[[to, 'No other'], ...options(earlier)]} value=${from}
      onChange=${pick((version) => ({ from: version, to }))} />`
    }`;
}

/** @param {History & { children: unknown }} props */
export const Versions = ({ versions, view, show, children }) =>
  html`<section><div class="row between"><h2>Versions</h2>${children}</div><ol class="versions">${versions.map(
    ({ version, author, author_display_name: user, author_name: name, comment, created_at: time }, i) => html`
  <li key=${version} class=${version === view.to || (version > view.from && version < view.to) ? 'shown' : ''}>
    <div class="row"><button type="button" class="link" aria-current=${version === view.to && 'true'}
      onClick=${() => show({ from: versions[i + 1]?.version ?? version, to: version })}>Version ${version}</button>
      <span class="small quiet push">${when(time)}</span></div>
    <p class="small quiet">${name && html`<bdi>${name}</bdi>, with `}${
      isPlain()
        ? html`<bdi>${user ?? (author.startsWith('user:') ? 'a user' : 'a program')}</bdi>`
        : html`<bdi class=${user ? 'wrap' : 'id wrap'} title=${author}>${user ?? author}</bdi>`
    }</p>
    ${comment && html`<p dir="auto">${comment}</p>`}</li>`,
  )}</ol></section>`;
