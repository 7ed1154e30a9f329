// The billing account of a tenant: its state in plain words, its payment method, its address and its spending cap.
import { call, session } from '../api.js';
import { quiet, write } from '../lists.js';
import { Facts, ask, html, money, useData } from '../parts.js';
import { manage } from '../people/common.js';
import { Amount, amountOf, partyFields, partyLines, partyOf } from './fields.js';
import { pageLink } from './payments.js';
import { isPaid, moment } from './words.js';

/** @import { Row } from '../lists.js' */

const ALARMING = ['past_due', 'unpaid', 'expired', 'cancelled'];

/** @param {{ account: Row, draft?: Row }} props */
export function Standing({ account, draft }) {
  const { plan, status, next_plan: next, cancels_at: end } = account;
  const isLeaving = Boolean(next) || Date.parse(end) > Date.parse(draft?.ends_at);
  const allowance = draft?.lines.find((/** @type {Row} */ line) => line.meter === 'allowance');
  /** The account does not show a suspension by the operator. @type {Row} */
  const me = useData(
    (/** @type {AbortSignal} */ abort) =>
      session.value.operator || status === 'unpaid' ? null : call('me', { abort }),
    [status],
  );
  const keep = () => write('choosePlan', { body: { plan: plan.name } }, `You stay on ${plan.name}`);
  return html`<div class=${`standing ${ALARMING.includes(status) ? 'wrong' : ''}`} role="status"><p><b>${headline(account)}</b></p>
    ${me.value?.tenant.status === 'suspended' && html`<p class="bad">The operator has suspended your account. A payment does not end that.</p>`}
    ${debtNotes(account)
      .filter(Boolean)
      .map((note) => html`<p>${note}</p>`)}
    ${isLeaving && html`<p>${next ? `Your plan changes to ${next} on ${moment(account.period_ends_at)}.` : `You have cancelled. Your plan ends on ${moment(end)}.`}</p>`}
    ${allowance && html`<p class="warm">Leaving adds ${money(allowance.amount_minor)} to this month's invoice, because you have used more of the included units than your days on the plan pay for.</p>`}
    ${isLeaving && account.collect && html`<p>${manage(`Keep ${plan.name}`, keep)}</p>`}</div>`;
}

/** @param {Row} account */
function headline(account) {
  const { plan, trial_ends_at: end } = account;
  switch (account.status) {
    case 'unpaid':
      return 'Your account is suspended for unpaid invoices. It works again as soon as they are paid.';
    case 'expired':
      return 'Your trial has ended. Buy a plan to go on.';
    case 'cancelled':
      return 'Your plan has ended, because it was cancelled. Buy a plan to go on.';
    case 'trial':
      return `You are trying the plan ${plan.name} until ${moment(end)}. ${afterTrial(account)}`;
    default:
      return `You are on the plan ${plan.name}.`;
  }
}

/** @param {Row} account */
function afterTrial({ plan, collect, payment_method: method, can_save_method: canSave, cancels_at: end }) {
  if (end) return '';
  if (isPaid(plan) && collect && method) return `Then it goes on, and ${method} is charged.`;
  return isPaid(plan) && canSave ? 'Save a payment method to go on after that.' : 'Buy a plan to go on after that.';
}

/** @param {Row} account */
const debtNotes = (account) => [
  account.overdue_minor > 0 && `${money(account.overdue_minor)} is overdue.`,
  account.processing_minor > 0 &&
    `Your bank is still working on ${money(account.processing_minor)}. Do not pay that again.`,
  account.next_charge_at &&
    account.payment_method &&
    `The next charge to ${account.payment_method} is on ${moment(account.next_charge_at)}.`,
  account.suspends_at &&
    account.status !== 'unpaid' &&
    `Pay by ${moment(account.suspends_at)}, or your account is suspended.`,
];

/** @param {{ account: Row }} props */
export function Details({ account }) {
  const { payment_method: method, can_save_method: canSave, spending_cap_minor: cap } = account;
  return html`<section class="part"><h2>Payment details</h2><${Facts} rows=${[
    (method || canSave) && ['Payment method', method ?? quiet('none')],
    ['Invoices go to', partyLines({ ...account.buyer, name: account.buyer.name || session.value.tenant.name })],
    account.tax_percent > 0 && ['Tax', `${account.tax_percent} %`],
    ['Spending cap', cap === null ? quiet('none') : `${money(cap)} a month`],
  ]} /><div class="row">${canSave && manage(method ? 'Replace the payment method' : 'Save a payment method', () => saveMethod())}
    ${method && manage('Remove the payment method', () => removeMethod(account))}
    ${manage('Change the address', () => changeAddress(account))}${manage('Cap the spending', () => changeCap(cap))}</div></section>`;
}

/** The plan is chosen when the provider reports the method. @param {string} [plan] */
export async function saveMethod(plan) {
  const page = await write('saveMethod', { body: { plan } });
  setTimeout(() =>
    ask(
      'Save a payment method',
      html`<p>Enter it on the page of the payment provider. Your open and later invoices are charged to it.
    ${plan && ` You get the plan ${plan} when it is saved.`}</p><p>${pageLink(page, 'button main')}</p>`,
    ),
  );
}

/** @param {Row} account */
const removeMethod = ({ payment_method: method, status }) =>
  ask(
    `Remove ${method}?`,
    html`<p>${
      status === 'trial'
        ? 'Your plan then ends with its trial.'
        : 'Your plan and its invoices go on, and you pay each invoice yourself.'
    }</p>`,
    {
      act: 'Remove',
      grave: true,
      done: () => write('removeMethod', {}, 'The payment method is removed'),
    },
  );

/** @param {Row} account */
const changeAddress = ({ buyer }) =>
  ask('Address for the next invoices', partyFields(buyer), {
    act: 'Save',
    done: (/** @type {FormData} */ form) =>
      write('changeAccount', { body: { buyer: partyOf(form) } }, 'The address is saved'),
  });

/** @param {number | null} cap */
const changeCap = (cap) =>
  ask(
    'Spending cap',
    html`<p>At the cap, requests that cost money are refused until the month ends. The base fee and the tax come on top. Leave the field empty for no cap.</p>
  <${Amount} label="Usage of a month" amount=${cap} autofocus />`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) =>
        write('changeAccount', { body: { spending_cap_minor: amountOf(form) } }, 'The cap is saved'),
    },
  );
