/** The parts of Node that paths need. They are loaded on first use, so browsers need none of them. */

import { SkepError } from './errors.js';

export interface Status {
  mode: number;
  isFile(): boolean;
}

interface Modules {
  crypto: {
    createHash(name: string): { update(part: Uint8Array): void; digest(form: 'hex'): string };
    randomUUID(): string;
  };
  fs: {
    createReadStream(path: string, options: { highWaterMark: number }): AsyncIterable<Uint8Array>;
    openAsBlob(path: string): Promise<Blob>;
  };
  'fs/promises': {
    open(path: string, flags: string, mode: number): Promise<FileHandle>;
    realpath(path: string): Promise<string>;
    rename(from: string, to: string): Promise<void>;
    rm(path: string, options: { force: boolean }): Promise<void>;
    stat(path: string): Promise<Status>;
  };
  path: {
    basename(path: string): string;
    dirname(path: string): string;
    join(...parts: string[]): string;
  };
}

interface FileHandle {
  appendFile(part: Uint8Array): Promise<void>;
  truncate(): Promise<void>;
  close(): Promise<void>;
}

export const HAS_NODE = Boolean(
  (globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node,
);

/** A module of Node. Its name is computed, so that bundlers leave it alone. */
export async function load<Name extends keyof Modules>(name: Name): Promise<Modules[Name]> {
  if (!HAS_NODE) throw new SkepError('a path needs Node; use a Blob or bytes here');
  const specifier = `node:${name}`;
  return (await import(/* webpackIgnore: true */ /* @vite-ignore */ specifier)) as Modules[Name];
}
