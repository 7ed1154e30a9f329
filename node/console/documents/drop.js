// Takes files that are dropped anywhere on the page.
import { html, tell } from '../parts.js';
import { useEffect, useRef, useState } from '../vendor.js';

/** @param {{ hint: string, take: (files: File[]) => unknown }} props */
export function Drop({ hint, take }) {
  const [isOver, setOver] = useState(false);
  const latest = useRef();
  latest.current = take;
  useEffect(() => {
    const stop = new AbortController();
    const follow = (/** @type {DragEvent} */ event) => {
      if (!event.dataTransfer?.types.includes('Files') || document.querySelector('dialog[open]')) return;
      event.preventDefault();
      setOver(event.type === 'dragover' || Boolean(event.relatedTarget));
      if (event.type !== 'drop') return;
      const hasFolder = [...event.dataTransfer.items].some((item) => item.webkitGetAsEntry()?.isDirectory);
      if (hasFolder) tell('Open the folder, and drop its files');
      else latest.current([...event.dataTransfer.files]);
    };
    for (const type of /** @type {const} */ (['dragover', 'dragleave', 'drop']))
      addEventListener(type, follow, { signal: stop.signal });
    return () => stop.abort();
  }, []);
  return isOver && html`<div class="drop-target">${hint}</div>`;
}
