// The plan of a tenant beside those on offer, and the ways to buy, change and cancel it.
import { quiet, useRoute, write } from '../lists.js';
import { Facts, Loaded, ask, html, money, n, some } from '../parts.js';
import { manage } from '../people/common.js';
import { saveMethod } from './account.js';
import { beginPayment, payable } from './payments.js';
import { isPaid, meterName, moment, price, steps } from './words.js';

/** @import { Row } from '../lists.js' */

const OFFERS_MS = 60_000;

/** @param {Row} plan */
const feeOf = (plan) => plan.base_minor ?? 0;
/** @param {Row} account */
const hasEnded = ({ status }) => ['expired', 'cancelled'].includes(status);
/** The top of the page has the outcome of a change, and the price of leaving. */
const showStanding = () => setTimeout(() => document.querySelector('h1')?.focus());

/** @param {{ account: Row }} props */
export function Offers({ account }) {
  const offers = useRoute('offers', {}, OFFERS_MS);
  const own = hasEnded(account) ? null : account.plan;
  return html`<section class="part"><h2>Plans</h2><${Loaded} data=${offers}>${(
    /** @type {{ data: Row[] }} */ { data },
  ) => html`<ul class="offers">
    ${own && html`<${Card} plan=${own} tag="your plan">${ownButtons(account, data)}<//>`}
    ${own && account.new_prices && html`<${Card} plan=${account.new_prices} tag=${`your prices from ${account.new_prices_from}`} />`}
    ${data
      .filter(({ name }) => name !== own?.name)
      .map((plan) =>
        plan.name === account.next_plan
          ? html`<${Card} key=${plan.name} plan=${plan} tag="your next plan" />`
          : html`<${Card} key=${plan.name} plan=${plan}>${chooseButton(account, plan)}<//>`,
      )}</ul>
    ${data.length === 0 && html`<p class="quiet pages">No plan is on offer here. Ask the operator for another plan.</p>`}`}<//></section>`;
}

/** @param {{ plan: Row, tag?: string, children?: unknown }} props */
const Card = ({
  plan,
  tag,
  children,
}) => html`<li class="step"><h3><bdi>${plan.name}</bdi> ${tag && html`<span class="tag">${tag}</span>`}</h3>
  ${prices(plan)}<div class="row">${children}</div></li>`;

/** @param {Row} plan */
const prices = (plan) =>
  html`<${Facts} rows=${[
    ['Base fee', `${money(feeOf(plan))} a month`],
    !plan.prices?.documents && ['Documents', `${price(plan.unit_price_micros)} each`],
    ...Object.entries(plan.prices ?? {}).map(([meter, one]) => [meterName(meter), steps(one)]),
    ...Object.entries(plan.priority_percent ?? {}).map(([priority, percent]) => [
      `Priority ${priority}`,
      `${n(percent)} % of the price`,
    ]),
    plan.limits.per_month && ['Limit', `${some(plan.limits.per_month, 'document')} a month`],
    plan.trial_days && ['Trial', `the first ${some(plan.trial_days, 'day')} of an account`],
  ]} />`;

/** @param {Row} account @param {Row[]} offers */
function ownButtons(account, offers) {
  const listed = offers.find(({ name }) => name === account.plan.name);
  const mustBuy = account.status === 'trial' && !(account.collect && account.payment_method);
  return [
    mustBuy && listed && isPaid(listed) && chooseButton(account, listed),
    account.collect &&
      isPaid(account.plan) &&
      !account.cancels_at &&
      manage('Cancel the plan', () => cancel(account), 'button grave'),
  ];
}

/** Whether a change holds at once, by the rule of the node. @param {Row} account @param {Row} plan */
const isUpgrade = (account, plan) =>
  hasEnded(account) || Boolean(account.trial_ends_at) || feeOf(account.plan) === 0 || feeOf(plan) > feeOf(account.plan);

/** @param {Row} account @param {Row} plan */
function chooseButton(account, plan) {
  const isNow = isUpgrade(account, plan);
  const way = wayTo(account, plan);
  if (!way) return quiet('Ask the operator for this plan.');
  const verb = isNow && isPaid(plan) ? 'Buy' : 'Change to';
  const title = `${verb} ${plan.name}`;
  const body = html`${prices(plan)}${account.tax_percent > 0 && html`<p>A tax of ${account.tax_percent} % comes on top.</p>`}
    <p>${way.text} ${isNow ? 'The plan then begins at once, and its fee is billed by the day.' : `You keep ${account.plan.name} until ${moment(account.period_ends_at)}.`}</p>
    ${!isNow && allowanceWarning(account)}`;
  return manage(title, () => ask(title, body, way), isNow ? 'button main' : 'button');
}

/** The way in which this account gets a plan; null if only the operator can give it. @param {Row} account @param {Row} plan */
function wayTo(account, plan) {
  const method = account.payment_method;
  const isPurchase = isPaid(plan) && isUpgrade(account, plan);
  if (account.collect && (method || !isPurchase)) {
    const done = () =>
      write('choosePlan', { body: { plan: plan.name } }, `You have chosen ${plan.name}`).then(showStanding);
    return {
      text: method && `You agree that its invoices are charged to ${method}.`,
      act: isPurchase ? 'Buy' : 'Change the plan',
      done,
    };
  }
  if (account.can_save_method)
    return { text: 'You save a payment method first.', act: 'Go on', done: () => saveMethod(plan.name) };
  if (feeOf(plan) === 0) return null;
  const amount = payable(account, feeOf(plan));
  const done = () =>
    beginPayment({ amount_minor: amount, currency: account.currency, order_id: `plan ${plan.name}`, plan: plan.name });
  return {
    text: `You pay ${money(amount)} in advance, which counts toward your invoices.`,
    act: 'Begin the payment',
    done,
  };
}

/** The draft has the amount only once the change is scheduled. @param {Row} account */
function allowanceWarning({ plan, status }) {
  const hasAllowance = feeOf(plan) > 0 && Object.values(plan.prices ?? {}).some(({ included }) => included > 0);
  return (
    hasAllowance &&
    status !== 'trial' &&
    html`<p class="warm">If you bought ${plan.name} this month, you pay for the share of its included units that you use, where that exceeds your share of the days. This page then shows the amount.</p>`
  );
}

/** @param {Row} account */
const cancel = (account) =>
  ask(
    `Cancel ${account.plan.name}?`,
    html`
  <p>It works until ${moment(account.trial_ends_at ?? account.period_ends_at)}, and until then you can take this back. Open invoices stay due.</p>${allowanceWarning(account)}`,
    {
      act: 'End the plan',
      grave: true,
      done: () => write('cancelPlan', {}, 'The plan is cancelled').then(showStanding),
    },
  );
