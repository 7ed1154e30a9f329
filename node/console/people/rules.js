// The demands of a tenant on the sessions of its users.
import { useRoute, write } from '../lists.js';
import { Facts, Field, Loaded, ask, html, span } from '../parts.js';
import { Tick, manage } from './common.js';

/** @import { Row } from '../lists.js' */

export const Rules = () =>
  html`<${Loaded} data=${useRoute('signInRules', {})}>${(/** @type {Row} */ rules) =>
    html`<${Facts} rows=${[
      ['Single sign-on', rules.require_sso ? 'demanded' : 'optional'],
      ['Second factor', rules.require_second_factor ? 'demanded with a password' : 'optional'],
      ['Longest session', rules.session_max_s ? span(rules.session_max_s * 1_000) : 'no limit'],
    ]} /><p class="row pages">${manage('Change', () => edit(rules))}</p>`}<//>`;

/** @param {Row} rules */
const edit = (rules) =>
  ask(
    'Rules for signing in',
    html`<${Tick} label="Demand single sign-on: no password signs in" name="sso" isOn=${rules.require_sso} />
  <${Tick} label="Demand a second factor with each password" name="factor" isOn=${rules.require_second_factor} />
  <${Field} label="Longest session, in minutes (no limit, if empty)" name="minutes" type="number" min="5" step="any" defaultValue=${rules.session_max_s / 60 || ''} />
  <p class="warm">Sessions that break a rule end at once, also your own.</p>`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) => {
        const body = {
          require_sso: form.has('sso'),
          require_second_factor: form.has('factor'),
          session_max_s: Math.round(Number(form.get('minutes')) * 60) || null,
        };
        return write('putSignInRules', { body }, 'The rules are saved');
      },
    },
  );
