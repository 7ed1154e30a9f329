// The place of a citation or a hit on the pages of the original file.
import { request } from '../api.js';
import { Loaded, html, useData } from '../parts.js';

/** @import { Stored } from './blocks.js' */

/** The page, slide or sheet and the section of a hit. @param {{ page?: number, last_page?: number, slide?: number, sheet?: string, section?: string }} hit */
export const locationOf = ({ page, last_page: last, slide, sheet, section }) =>
  [
    page && (last ? `pages ${page} to ${last}` : `page ${page}`),
    slide && `slide ${slide}`,
    sheet && `sheet ${sheet}`,
    section,
  ]
    .filter(Boolean)
    .join(', ');

/** The policy of the console allows no other address for a picture. @param {Blob} blob @returns {Promise<unknown>} */
const dataUrl = (blob) =>
  new Promise((done, fail) => {
    const reader = new FileReader();
    reader.onload = () => done(reader.result);
    reader.onerror = fail;
    reader.readAsDataURL(blob);
  });

/** The pages that some blocks are on, with a frame around each block. @param {{ id: string, version: number, blocks: Stored[] }} props */
export const Pages = ({ id, version, blocks }) =>
  [...new Set(blocks.map(({ page }) => page))].map(
    (page, i) => html`<${Page} key=${page} id=${id} version=${version} page=${page} isFirst=${i === 0}
      boxes=${blocks.filter((block) => block.page === page).flatMap(({ box }) => (box ? [box] : []))} />`,
  );

/** @param {{ id: string, version: number, page: number, boxes: number[][], isFirst: boolean }} props */
function Page({ id, version, page, boxes, isFirst }) {
  const data = useData(
    async (/** @type {AbortSignal} */ abort) => {
      const { body: response } = await request('documentPage', {
        abort,
        path: { id, page },
        query: { version },
        raw: true,
      });
      return dataUrl(await response.blob());
    },
    [version],
  );
  const show = (/** @type {{ target: HTMLElement }} */ { target }) =>
    isFirst && target.parentElement?.querySelector('rect')?.scrollIntoView({ block: 'center' });
  return html`<${Loaded} data=${data}>${(
    /** @type {string} */ url,
  ) => html`<figure class="original"><figcaption class="small quiet">Page ${page}</figcaption>
    <div><img src=${url} alt="Page ${page} of the original. The look Formatted has its text." onLoad=${show} />
      <svg viewBox="0 0 1 1" preserveAspectRatio="none" aria-hidden="true">${boxes.map(
        ([left, top, right, bottom]) =>
          html`<rect x=${left - 0.005} y=${top - 0.003} width=${right - left + 0.01} height=${bottom - top + 0.006} />`,
      )}</svg></div></figure>`}<//>`;
}
