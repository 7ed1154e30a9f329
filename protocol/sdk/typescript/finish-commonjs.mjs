/** Completes the CommonJS build after the compiler has written it. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

const FOLDER = 'dist/commonjs';
const LIBRARY = '/// <reference lib="es2022" />\n';

writeFileSync(`${FOLDER}/package.json`, '{ "type": "commonjs" }\n');

// The default target of TypeScript 5 is ES5, which refuses `#private` and lacks async iterators.
for (const name of readdirSync(FOLDER)) {
  if (!name.endsWith('.d.ts')) continue;
  const path = `${FOLDER}/${name}`;
  writeFileSync(path, LIBRARY + readFileSync(path, 'utf8').replace(/^ *#private;\r?\n/gm, ''));
}
