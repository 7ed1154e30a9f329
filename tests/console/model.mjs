// The smallest model that a node accepts, so that the page of models has a version to show.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const FLOAT = 1;
const INT64 = 7;
const MANIFEST = {
  task: 'classifier',
  precision: 'fp32',
  labels: ['glad', 'sad'],
  tokenizer: { kind: 'trigrams', vocabulary: 16 },
  tokens_max: 2,
  fixed_width: true,
  inputs: { ids: 'ids' },
  output: 'scores',
};

// Fields of Protocol Buffers. Every value and length here is below 128, and so takes one byte.
const key = (field, type) => (field < 16 ? [field * 8 + type] : [(field * 8 + type) | 128, field >> 4]);
const number = (field, value) => [...key(field, 0), value];
const message = (field, ...parts) => [...key(field, 2), parts.flat().length, ...parts.flat()];
const text = (field, value) => message(field, [...Buffer.from(value)]);
const tensor = (field, name, type) => {
  const shape = message(2, message(1, text(2, 'n')), message(1, number(1, 2)));
  return message(field, text(1, name), message(2, message(1, number(1, type), shape)));
};

/** A tar file with a graph whose scores are the ids of the first two tokens. */
export function bundle() {
  const to = message(5, text(1, 'to'), number(3, FLOAT), number(20, 2));
  const cast = message(1, text(1, 'ids'), text(2, 'scores'), text(4, 'Cast'), to);
  const graph = message(7, cast, tensor(11, 'ids', INT64), tensor(12, 'scores', FLOAT));
  const folder = mkdtempSync(join(tmpdir(), 'skep-model-'));
  writeFileSync(join(folder, 'model.onnx'), Buffer.from([number(1, 8), graph, message(8, number(2, 17))].flat()));
  writeFileSync(join(folder, 'manifest.json'), JSON.stringify(MANIFEST));
  const tar = execFileSync('tar', ['cf', '-', 'manifest.json', 'model.onnx'], { cwd: folder });
  rmSync(folder, { recursive: true });
  return tar;
}
