// The ways in which the tests of billing fill dialogs and read tables.
import assert from 'node:assert/strict';
import { axe } from './cluster.mjs';
import { faultsOf } from './faults.mjs';
import { openIn } from './tabs.mjs';

export const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
export const part = (tab, name) => tab.locator('section').filter({ has: tab.getByRole('heading', { name }) });
/** Waits for the row that begins with these cells. */
export const hasRow = (within, name) => within.getByRole('row', { name }).last().waitFor();
export const hasFact = (within, name, value) => within.locator(`dt:text-is("${name}") + dd`).getByText(value).waitFor();

/** Opens a dialog, fills its fields by their labels, and sends it. */
export async function send(tab, button, fields, act) {
  await press(tab, button);
  for (const [label, value] of Object.entries(fields)) await tab.getByRole('dialog').getByLabel(label).fill(value);
  await press(tab.getByRole('dialog'), act);
}

export const ADMIN = { email: 'admin@example.com', role: 'admin', password: 'a long enough password' };

/** A new tab in which `ADMIN` signs in. */
export async function openAsAdmin(chromium, { nodes }) {
  const tab = await openIn(chromium, `${nodes[0].http}/console/`);
  await tab.getByLabel('Mail address').fill(ADMIN.email);
  await tab.getByLabel('Password', { exact: true }).fill(ADMIN.password);
  await tab.keyboard.press('Enter');
  return tab;
}

export async function isFaultless(tab, page) {
  await tab.getByRole('dialog').waitFor({ state: 'detached' });
  await tab.evaluate(axe());
  assert.deepEqual(await faultsOf(tab, page), []);
  assert.equal(await tab.locator('img').count(), 0);
  tab.isClean();
}

export async function post({ nodes }, path, headers, body) {
  const answer = await fetch(nodes[0].http + path, { method: 'POST', headers: { 'Content-Type': 'application/json', ...headers }, body });
  assert.ok(answer.ok, await answer.text());
}
