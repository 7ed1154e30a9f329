/**
 * Two customers sign in, upload their files and ask. Each sees only its own documents.
 *
 * Usage: npm start [QUESTION]. SKEP_KEY is an operator key, and APP_PASSWORD the users' password.
 */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ConflictError, NotFoundError, Skep, SkepError } from 'skep';

/** Each customer has a folder of files here, named after its domain. */
const CUSTOMERS = 'customers';
const QUESTION = 'What is the notice period?';

interface Customer {
  domain: string;
  client: Skep;
}

async function main(): Promise<void> {
  const password = process.env.APP_PASSWORD;
  if (!password || !process.env.SKEP_KEY) {
    exit('set SKEP_KEY to an operator key, and APP_PASSWORD to a password for the users');
  }
  const question = process.argv.slice(2).join(' ') || QUESTION;
  const operator = new Skep();
  const customers: Customer[] = [];
  for (const folder of entries(CUSTOMERS)) {
    const domain = folder.toLowerCase();
    await register(operator, domain, password);
    const customer = await signIn(domain, password);
    await upload(customer, join(CUSTOMERS, folder));
    await ask(customer, question);
    customers.push(customer);
  }
  for (const reader of customers) {
    for (const owner of customers) {
      if (reader !== owner) await tryToRead(reader, owner);
    }
  }
}

/** Makes the tenant and its first user. Only this step needs the operator key. */
async function register(operator: Skep, domain: string, password: string): Promise<void> {
  // A domain and an address are unique, so a second run gets conflicts and makes nothing.
  await operator.tenants.create({ name: domain, domain, plan: 'starter' }).catch(ignoreConflict);
  for await (const tenant of operator.tenants.list({ query: domain })) {
    if (tenant.domain !== domain) continue;
    const user = { email: `office@${domain}`, password, role: 'editor' };
    await operator.users.create(user, { tenant: tenant.id }).catch(ignoreConflict);
  }
}

/** The access token selects the tenant, so no later call names one. */
async function signIn(domain: string, password: string): Promise<Customer> {
  const email = `office@${domain}`;
  const session = await new Skep().sessions.create({ email, password, tenant: domain });
  console.log(`${email} signs in`);
  return { domain, client: new Skep({ key: session.access_token }) };
}

async function upload({ client }: Customer, folder: string): Promise<void> {
  for (const name of entries(folder)) {
    const { file_id } = await client.uploads.upload(join(folder, name));
    // With an external id, a changed file becomes the next version of the same document.
    const document = await client.documents.create({ file_id, title: name, external_id: name });
    console.log(`  uploads ${document.title}, version ${document.version}`);
  }
}

async function ask({ client }: Customer, question: string): Promise<void> {
  const { answer, citations, notice } = await client.answers.create({ question });
  console.log(`  asks: ${question}`);
  console.log(`  ${answer}`);
  for (const { title } of citations) console.log(`  source: ${title}`);
  // It says why an answer is missing or may be incomplete.
  if (notice) console.log(`  ${notice.detail}`);
}

/** Shows that the id of a document is useless to another customer. */
async function tryToRead(reader: Customer, owner: Customer): Promise<void> {
  for await (const document of owner.client.documents.list()) {
    try {
      await reader.client.documents.get(document.id);
      exit(`${reader.domain} has read a document of ${owner.domain}`);
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error;
      console.log(`${reader.domain} cannot read ${document.title} of ${owner.domain}`);
    }
  }
}

function entries(folder: string): string[] {
  const names = readdirSync(folder).sort();
  return names.filter((name) => !name.startsWith('.'));
}

function ignoreConflict(error: unknown): void {
  if (!(error instanceof ConflictError)) throw error;
}

function exit(reason: unknown): never {
  console.error(reason instanceof SkepError ? reason.message : reason);
  process.exit(1);
}

main().catch(exit);
