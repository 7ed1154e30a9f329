// The faults of a page: findings of axe, and content that is cut off.
// CONSOLE_MATRIX=all checks every width in both themes. CONSOLE_SHOTS=FOLDER saves a screenshot of each check.

/** Pages that are made of the same few parts as others, so that one run of axe is enough by default. */
const ALIKE = /^(?:quarantine|extraction|analyses|incidents|pipelines|events|schedules|watches|webhooks|menu|signin|users|account|encryption|protection)/u;
const BOTH = ['light', 'dark'];
/** The themes in which axe checks each width: a run takes a while. */
function matrixOf(page) {
  if (process.env.CONSOLE_MATRIX === 'all') return { 1440: BOTH, 1360: BOTH, 1024: BOTH, 390: BOTH };
  return { 1440: ALIKE.test(page) ? [] : ['light'], 1024: [], 390: ['dark'] };
}
export const HEIGHT = 820;
const RULES = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];

/** Runs in the page. Names the elements that hide a part of their content, and short words of tables that are broken. */
function cutOff() {
  const found = [];
  const name = (element) => `${element.localName}.${element.getAttribute('class') ?? ''}`;
  const root = document.documentElement;
  if (root.scrollWidth > root.clientWidth) found.push('the page scrolls sideways');
  for (const element of document.querySelectorAll('main *, .rail, .rail nav, .rail a')) {
    if (element.matches('.sr, input, select') || !element.checkVisibility()) continue;
    const { overflowX, overflowY } = getComputedStyle(element);
    if (element.matches('svg text')) {
      const text = element.getBoundingClientRect();
      const frame = element.closest('svg').getBoundingClientRect();
      if (text.left < frame.left - 1 || text.right > frame.right + 1) found.push(`“${element.textContent}” leaves its chart`);
    }
    if (element instanceof SVGElement) continue;
    if (overflowX !== 'visible' && element.scrollWidth > element.clientWidth + 1) found.push(`${name(element)} is too narrow`);
    const isWhole = overflowY === 'hidden' || element.matches('.rail, .rail nav');
    if (isWhole && element.scrollHeight > element.clientHeight + 1) found.push(`${name(element)} is too low`);
  }
  const texts = document.createTreeWalker(document.querySelector('main'), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode;
    if (!text.parentElement.closest('td')) continue;
    for (const word of text.data.matchAll(/(?<!\S)[\w:.,]{2,16}(?!\S)/gu)) {
      const range = new Range();
      range.setStart(text, word.index);
      range.setEnd(text, word.index + word[0].length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) found.push(`“${word[0]}” is broken`);
    }
  }
  return [...new Set(found)];
}

/** The faults of the page that a tab shows, at each width. The tab has loaded axe. */
export async function faultsOf(tab, page) {
  const faults = [];
  for (const [width, themes] of Object.entries(matrixOf(page)).reverse()) {
    await tab.setViewportSize({ width: Number(width), height: HEIGHT });
    // Charts and notes follow a new width in the next frame.
    await tab.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
    for (const fault of await tab.evaluate(cutOff)) faults.push(`${page} at ${width} px: ${fault}`);
    for (const colorScheme of themes) {
      await tab.emulateMedia({ colorScheme });
      const { violations } = await tab.evaluate((runOnly) => globalThis.axe.run({ runOnly, resultTypes: ['violations'] }), RULES);
      for (const { id, nodes } of violations) faults.push(`${page} at ${width} px, ${colorScheme}: ${id} at ${nodes[0].target}`);
      const file = `${page.replace(/\/.*/u, '-one')}-${width}-${colorScheme}.png`;
      if (process.env.CONSOLE_SHOTS) await tab.screenshot({ path: `${process.env.CONSOLE_SHOTS}/${file}`, fullPage: true });
    }
  }
  await tab.setViewportSize({ width: 1440, height: HEIGHT });
  return faults;
}
