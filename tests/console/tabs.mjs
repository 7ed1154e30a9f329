// Tabs of the browser, and the ways in which the tests move through the console.
import assert from 'node:assert/strict';

/** A busy machine is slow; what is waited for comes at some time, or never. */
export const WAIT_MS = 30_000;
export const NASTY = '"><img src=x onerror=alert(1)> <script>alert(2)</script>';

/** A tab in a browser profile of its own. */
export async function openIn(chromium, link, size = { width: 1440, height: 900 }) {
  const context = await chromium.newContext({ viewport: size, reducedMotion: 'reduce', acceptDownloads: true });
  context.setDefaultTimeout(WAIT_MS);
  const tab = watched(await context.newPage());
  await tab.goto(link);
  return tab;
}

/** Notes what must not happen in a tab: errors, dialogs, and requests to other hosts. */
export function watched(tab) {
  const wrong = [];
  tab.on('pageerror', (error) => wrong.push(error.stack));
  tab.on('console', (line) => {
    // A busy node may lose a shard for a moment; the page asks again.
    const isBusy = line.text().includes('status of 503');
    if (line.type() === 'error' && !isBusy && !tab.expectsErrors) wrong.push(line.text());
  });
  tab.on('dialog', (dialog) => {
    wrong.push(`dialog: ${dialog.message()}`);
    dialog.dismiss();
  });
  tab.on('request', (request) => {
    if (!/^(?:http:\/\/127\.0\.0\.1:|data:|blob:)/u.test(request.url())) wrong.push(`request to ${request.url()}`);
  });
  tab.isClean = () => assert.deepEqual(wrong, []);
  return tab;
}

export const heading = (tab, name) => tab.getByRole('heading', { level: 1, name }).waitFor();
/** By the rail; pages have links of the same names. */
export const goTo = (tab, name) => tab.getByRole('navigation').getByRole('link', { name }).click();
export const linkOf = ({ http }, key, page = '') => `${http}/console/#key=${key}&go=${page}`;
