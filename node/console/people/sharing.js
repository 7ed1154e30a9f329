// The dialog that gives people and groups a role on a document or a collection.
import { call, may, session } from '../api.js';
import { Copy, Field, Select, ask, attempt, html, some, tell, useData, useSettled } from '../parts.js';
import { signal, useRef, useState } from '../vendor.js';
import { Tick, givableRoles } from './common.js';
import { nameOf } from './names.js';

/** @import { Row } from '../lists.js' */
/** @typedef {{ kind: string, name: string, display_name?: string, email?: string, role?: string }} Grantee */
/**
 * @typedef {object} Shared
 * @property {string} title
 * @property {string} noun
 * @property {{ restricted: boolean, grants: Row[], groups?: Row[], version: number }} access
 * @property {(words: string) => Promise<Grantee[]>} find
 * @property {(change: object) => Promise<Row>} save
 * @property {boolean} hasMail
 * @property {string} [link] Only a document has one.
 * @property {string} [collection] The collection of a document.
 */
/** @typedef {{ grantees: { value: Grantee[] }, typed: { value: string }, unknown: { value: string } }} Draft */

/** The roles on a document, the lowest first. */
export const ROLES = { viewer: 'Can read', commenter: 'Can comment', editor: 'Can edit', owner: 'Owner' };
const SUGGESTIONS_MAX = 6;

/** @param {Shared} shared */
export function askAccess(shared) {
  const { title, access, link, hasMail } = shared;
  const grantees = [
    ...access.grants.map((grant) => ({ ...grant, kind: 'user', name: grant.user })),
    ...(access.groups ?? []).map(({ group, role }) => ({ kind: 'group', name: group, role })),
  ];
  const draft = { grantees: signal(grantees), typed: signal(''), unknown: signal('') };
  ask(
    `Share ${title}`,
    html`<${Picker} shared=${shared} draft=${draft} /><${Grantees} draft=${draft} /><${Audience} ...${shared} />
    ${
      link &&
      (hasMail
        ? html`<${Tick} label="Mail a link to each person whom I add" name="notify" isOn />`
        : html`<p class="quiet">No mail is sent from here, so pass the link on yourself.</p>`)
    }
    ${link && html`<p><${Copy} text=${link} what="Link" label="Copy the link" /> <span class="small quiet">It opens only for people with access.</span></p>`}
    <${Invitation} draft=${draft} hasMail=${hasMail} />`,
    {
      act: 'Save',
      done: (/** @type {FormData} */ form) => submit(shared, draft, form),
    },
  );
}

/** @param {Shared} shared @param {Draft} draft @param {FormData} form */
async function submit(shared, draft, form) {
  const { access, save } = shared;
  await addTyped(shared, draft);
  const users = draft.grantees.value.filter(({ kind }) => kind === 'user');
  const groups = draft.grantees.value.filter(({ kind }) => kind === 'group');
  const hasNewUser = users.some(({ name }) => !access.grants.some(({ user }) => user === name));
  const body = {
    restricted: form.has('restricted'),
    grants: users.map(({ name, role }) => ({ user: name, role })),
    // During an upgrade, a cluster refuses even an empty list.
    groups:
      groups.length > 0 || access.groups?.length ? groups.map(({ name, role }) => ({ group: name, role })) : undefined,
    notify: (hasNewUser && form.has('notify')) || undefined,
  };
  const { notified } = await save({ body, headers: { 'If-Match': `"${access.version}"` } }).catch((problem) => {
    const { pointer = '', detail = '' } = problem.errors?.[0] ?? {};
    const user = users[Number(/^\/grants\/(\d+)\/user$/u.exec(pointer)?.[1])];
    throw user ? new Error(explain(nameOf(user), detail, draft)) : problem;
  });
  const mails = notified
    ? `, with ${some(notified, 'mail')} on the way`
    : ', but no mail was sent. Pass the link on yourself';
  tell(`The access is saved${body.notify ? mails : ''}`);
}

/** Says why a user was refused, and offers the invitation of an unknown address. @param {string} name @param {string} detail @param {Draft} draft */
function explain(name, detail, draft) {
  if (detail.includes('restricted collection'))
    return `${name} may not open the collection of this document. An admin has to share the collection first.`;
  if (detail.includes('another grant')) return `${name} is in the list twice.`;
  if (!detail.startsWith('is no user')) return `${name} ${detail}.`;
  if (!name.includes('@')) return `Nobody here is called ${name}. Remove the name, and choose one of the suggestions.`;
  draft.unknown.value = name;
  return `${name} has no account here, so nothing was saved. Check the address, or ${may('keys:write') ? 'invite them' : 'ask an admin to invite them'}.`;
}

const isListed = (/** @type {Draft} */ draft, /** @type {Grantee} */ { kind, name }) =>
  draft.grantees.value.some((one) => one.kind === kind && [one.name, one.email].includes(name));

/** @param {Draft} draft @param {Grantee} grantee */
function add(draft, grantee) {
  if (!isListed(draft, grantee)) draft.grantees.value = [...draft.grantees.value, { ...grantee, role: 'viewer' }];
}

/** Only a whole name counts, because a part of one could open the document to the wrong person. @param {Shared} shared @param {Draft} draft */
async function addTyped({ find }, draft) {
  const name = draft.typed.value.trim();
  if (!name) return;
  const found = await find(name).catch(() => []);
  const exact = found.filter((one) =>
    [one.name, one.display_name, one.email].some((text) => text?.toLowerCase() === name.toLowerCase()),
  );
  add(draft, exact.length === 1 ? exact[0] : { kind: 'user', name });
  if (draft.typed.value.trim() === name) draft.typed.value = '';
}

const labelOf = (/** @type {Grantee} */ one) =>
  html`<bdi>${nameOf(one)}</bdi> <bdi class="small quiet">${one.kind === 'group' ? 'group' : one.display_name && one.email}</bdi>`;

/** @param {{ shared: Shared, draft: Draft }} props */
function Picker({ shared, draft }) {
  const box = useRef();
  const typed = draft.typed.value.trim();
  const words = useSettled(typed);
  /** @type {{ value?: Grantee[], reload: unknown }} */
  const { value = [] } = useData(() => (words ? shared.find(words) : []), [words]);
  const found = words === typed ? value.filter((one) => !isListed(draft, one)).slice(0, SUGGESTIONS_MAX) : [];
  const pick = (/** @type {Grantee} */ one) => {
    add(draft, one);
    draft.typed.value = '';
    box.current.querySelector('input').focus();
  };
  const press = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    if (found.length === 0 || typed.includes('@')) addTyped(shared, draft);
    else if (found.length === 1) pick(found[0]);
    else box.current.querySelector('button').focus();
  };
  return html`<div class="picker" ref=${box}><${Field} label="Add a person or a group" placeholder="Name or mail address" autocomplete="off" autocapitalize="none"
      value=${draft.typed.value} onInput=${(/** @type {Row} */ event) => (draft.typed.value = event.target.value)} onKeyDown=${press} />
    <div aria-live="polite">${found.map((one) => html`<button type="button" onClick=${() => pick(one)}>${labelOf(one)}</button>`)}</div></div>`;
}

/** @param {{ draft: Draft }} props */
function Grantees({ draft: { grantees } }) {
  const setRole = (/** @type {Grantee} */ changed, /** @type {string} */ role) => {
    grantees.value = grantees.value.map((one) => (one === changed ? { ...one, role } : one));
  };
  const remove = (/** @type {Grantee} */ removed, /** @type {Row} */ event) => {
    event.target.form.elements[0].focus();
    grantees.value = grantees.value.filter((one) => one !== removed);
  };
  return html`<ul class="grantees" aria-label="People and groups">${grantees.value.map(
    (one) => html`<li class="row" key=${`${one.kind}:${one.name}`}>
    <span>${labelOf(one)}</span>
    <select class="field" aria-label=${`Role of ${nameOf(one)}`} value=${one.role} onChange=${(/** @type {Row} */ event) => setRole(one, event.target.value)}>
      ${Object.entries(ROLES).map(([role, text]) => html`<option value=${role}>${text}</option>`)}</select>
    <button type="button" class="link" aria-label=${`Remove ${nameOf(one)}`} onClick=${(/** @type {Row} */ event) => remove(one, event)}>Remove</button></li>`,
  )}</ul>`;
}

/** @param {Shared} props */
function Audience({ noun, access, collection }) {
  const [isRestricted, setRestricted] = useState(access.restricted);
  const readers = collection ? `who may open the collection ${collection}` : 'who may read documents';
  const text = isRestricted
    ? `Only the people and groups above, admins and your organisation's connected programs can see this ${noun}.`
    : `Everybody at ${session.value.tenant.name} ${readers} sees this ${noun}, also if they are not listed above.`;
  return html`<div onChange=${(/** @type {Row} */ event) => setRestricted(event.target.checked)}>
    <${Tick} label="Restricted" name="restricted" isOn=${access.restricted} /><p class="quiet" role="status">${text}</p></div>`;
}

/** Creates the user of an unknown address, and saves the access again. @param {{ draft: Draft, hasMail: boolean }} props */
function Invitation({ draft, hasMail }) {
  const email = draft.unknown.value;
  const isOffered = may('keys:write') && isListed(draft, { kind: 'user', name: email });
  /** @type {Row} */
  const { value: roles } = useData(() => isOffered && givableRoles().catch(() => ['viewer']), [isOffered]);
  const invite = async (/** @type {Row} */ form) => {
    const user = await call('createUser', {
      body: { email, role: form.elements.invited.value, send_invitation: hasMail },
    });
    draft.unknown.value = '';
    form.requestSubmit();
    if (!hasMail) await (await import('./user.js')).showInvitation(user);
  };
  return (
    isOffered &&
    roles &&
    html`<${Select} label=${`Role of ${email} in your organisation`} name="invited" options=${roles} />
    <p class="quiet">A role that reads documents, such as viewer, also opens all others that are not restricted.</p>
    <p><button type="button" class="button" onClick=${(/** @type {Row} */ event) => attempt(() => invite(event.target.form))}>Invite and share</button></p>`
  );
}
