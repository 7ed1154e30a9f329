// A cluster of three real processes for the tests of the console, and a browser to look at it.
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const NODES = 3;
/** Each document takes so long that there is time to kill a node. */
const DELAY_MS = 40;
const START_MS = 60_000;
const PAUSE_MS = 100;
// The folder with `playwright-core` and `axe-core`, and the binary.
const packages = createRequire(join(process.env.CONSOLE_PACKAGES ?? process.cwd(), 'package.json'));
const binary = process.env.SKEP_BIN ?? 'skep';

/** Waits until `look` gives something, and says what it waited for if that takes too long. */
export async function until(what, look, ms = START_MS) {
  const end = Date.now() + ms;
  for (;;) {
    const found = await look();
    if (found) return found;
    if (Date.now() > end) throw new Error(`${what}: not within ${ms} ms`);
    await new Promise((done) => {
      setTimeout(done, PAUSE_MS);
    });
  }
}

const isFree = (port) =>
  new Promise((done) => {
    const server = createServer()
      .once('error', () => done(false))
      .listen(port, '127.0.0.1', () => server.close(() => done(true)));
  });

/** The first of several ports in a row that nobody uses. */
async function freePorts(count) {
  for (;;) {
    const first = 20_000 + Math.floor(Math.random() * 10_000);
    const free = await Promise.all(Array.from({ length: count }, (_, i) => isFree(first + i)));
    if (free.every(Boolean)) return first;
  }
}

/** Starts `skep dev`. Gives the contents of dev.json, the link that signs in, and ways to call, kill and start nodes. */
export async function start(settings = {}, count = NODES) {
  const data = mkdtempSync(join(tmpdir(), 'skep-console-'));
  const backups = join(data, 'backups');
  mkdirSync(backups);
  const port = await freePorts(2 * count);
  const args = ['dev', '--nodes', count, '--data', data, '--http-port', port, '--peer-port', port + count].map(String);
  // Settings may depend on the port of the first node.
  const own = typeof settings === 'function' ? settings(port) : settings;
  const dev = spawn(binary, args, {
    env: { ...process.env, SKEP_ENGINE_DELAY_MS: String(DELAY_MS), SKEP_OUTPUT: 'table', SKEP_BACKUP_LOCATION: backups, ...own },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let said = '';
  for (const stream of [dev.stdout, dev.stderr])
    stream.setEncoding('utf8').on('data', (text) => {
      said += text;
    });
  const started = [];
  const stop = async () => {
    for (const child of started) child.kill('SIGKILL');
    if (dev.exitCode === null) {
      dev.kill('SIGTERM');
      await until('skep dev stops', () => dev.exitCode !== null || dev.signalCode !== null);
    }
    rmSync(data, { recursive: true, force: true });
  };
  try {
    const link = await until('skep dev prints the link of the console', () => {
      if (dev.exitCode !== null) throw new Error(`skep dev ended:\n${said}`);
      return said.match(/http:\/\/\S+\/console\/#key=\w+/u)?.[0];
    });
    const { admin_key: key, tenant, nodes } = JSON.parse(readFileSync(join(data, 'dev.json'), 'utf8'));
    /** A call as the operator, at the first node that answers. */
    const call = async (method, path, body) => {
      for (const { http } of nodes) {
        const headers = {
          Authorization: `Bearer ${key}`,
          'X-Tenant-Id': tenant.id,
          ...(body && { 'Content-Type': 'application/json' }),
        };
        const answer = await fetch(http + path, { method, headers, body: body && JSON.stringify(body) }).catch(
          () => null,
        );
        if (answer?.ok) return answer.json();
        if (answer && answer.status !== 503)
          throw new Error(`${method} ${path}: ${answer.status} ${await answer.text()}`);
      }
      return null;
    };
    const kill = ({ pid }) => process.kill(pid, 'SIGKILL');
    /** Starts a killed node again, and waits until it is ready. */
    const revive = async (node) => {
      const child = spawn(node.command[0], node.command.slice(1), { stdio: 'ignore' });
      started.push(child);
      node.pid = child.pid;
      await until(`${node.id} is ready again`, () =>
        fetch(`${node.http}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
    };
    return { link, printed: () => said, key, tenant, nodes, call, kill, revive, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Debian's chromium, or the browser that CHROMIUM names. */
export async function browser() {
  const { chromium } = packages('playwright-core');
  const executablePath = process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
  return chromium.launch({ executablePath, args: process.getuid?.() === 0 ? ['--no-sandbox'] : [] });
}

export const axe = () => readFileSync(packages.resolve('axe-core/axe.min.js'), 'utf8');

/** An authenticator app that has read an `otpauth://` link. */
export const authenticator = (link) => packages('otpauth').URI.parse(link);

/** The `EventSource` of npm. */
export const npmEventSource = async () => (await import(packages.resolve('eventsource'))).EventSource;
