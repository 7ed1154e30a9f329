// What LibreOffice sees in Word files.
import { execFile, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';

const CONVERT_MS = 180_000;

/** The `skip` of a test that needs LibreOffice. */
export const WITHOUT_OFFICE = spawnSync('which', ['soffice']).status !== 0 && 'SKIPPED: soffice is not installed, so the exports are NOT opened in LibreOffice';

/** Gives the flat XML of each file, and its comments and tracked changes as sorted lines. One start serves all files. */
export async function openInOffice(files) {
  const folder = await mkdtemp(join(tmpdir(), 'skep-office-'));
  try {
    const names = files.map((_, i) => join(folder, String(i)));
    await Promise.all(names.map((name, i) => writeFile(`${name}.docx`, files[i])));
    const options = [`-env:UserInstallation=${pathToFileURL(folder)}/profile`, '--headless', '--convert-to', 'fodt', '--outdir', folder];
    await promisify(execFile)('soffice', [...options, ...names.map((name) => `${name}.docx`)], { timeout: CONVERT_MS });
    return await Promise.all(names.map((name) => readFile(`${name}.fodt`, 'utf8').then(markupOf)));
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

function markupOf(xml) {
  const comments = [...xml.matchAll(/<office:annotation[ >].*?<dc:creator>(.*?)<.*?<text:p[^>]*>(.*?)<\/text:p>/gsu)];
  const changes = [...xml.matchAll(/<text:(insertion|deletion)>.*?<dc:creator>(.*?)</gsu)];
  return {
    xml,
    comments: comments.map(([, author, text]) => `${author}: ${text.replace(/<[^>]*>/gu, '')}`).sort(),
    changes: changes.map(([, kind, author]) => `${author}: ${kind}`).sort(),
  };
}
