// Writes the smallest Word file that has paragraphs and a table, and reads the parts of others.
import { crc32, inflateRawSync } from 'node:zlib';

const SCHEMAS = 'http://schemas.openxmlformats.org';
const MAIN_TYPE = 'application/vnd.openxmlformats-officedocument.wordprocessingml.document.main+xml';
const RELATIONS_TYPE = 'application/vnd.openxmlformats-package.relationships+xml';

const paragraph = (text) => `<w:p><w:r><w:t>${text}</w:t></w:r></w:p>`;
const row = (cells) => `<w:tr>${cells.map((cell) => `<w:tc>${paragraph(cell)}</w:tc>`).join('')}</w:tr>`;

/** Each block is the text of a paragraph, or the rows of a table. */
export function docx(blocks) {
  const body = blocks.map((block) => (Array.isArray(block) ? `<w:tbl>${block.map(row).join('')}</w:tbl>` : paragraph(block)));
  return zip({
    '[Content_Types].xml': `<Types xmlns="${SCHEMAS}/package/2006/content-types"><Default Extension="rels" ContentType="${RELATIONS_TYPE}"/><Override PartName="/word/document.xml" ContentType="${MAIN_TYPE}"/></Types>`,
    '_rels/.rels': `<Relationships xmlns="${SCHEMAS}/package/2006/relationships"><Relationship Id="r1" Type="${SCHEMAS}/officeDocument/2006/relationships/officeDocument" Target="word/document.xml"/></Relationships>`,
    'word/document.xml': `<w:document xmlns:w="${SCHEMAS}/wordprocessingml/2006/main"><w:body>${body.join('')}</w:body></w:document>`,
  });
}

/** The text of a part. The last place of its name is in the directory of the archive. */
export function partOf(file, name) {
  const entry = file.lastIndexOf(name) - 46;
  const header = file.readUInt32LE(entry + 42);
  const start = header + 30 + file.readUInt16LE(header + 26) + file.readUInt16LE(header + 28);
  const data = file.subarray(start, start + file.readUInt32LE(entry + 20));
  return String(file.readUInt16LE(entry + 10) ? inflateRawSync(data) : data);
}

/** Each comment as `author: text`. */
export function commentsOf(file) {
  const part = file.includes('word/comments.xml') ? partOf(file, 'word/comments.xml') : '';
  const comments = [...part.matchAll(/<w:comment [^>]*w:author="([^"]*)"[^>]*>(.*?)<\/w:comment>/gsu)];
  return comments.map(([, author, body]) => `${author}: ${body.replace(/<[^>]*>/gu, '')}`);
}

/** The author of each tracked insertion. */
export const insertersOf = (file) => [...partOf(file, 'word/document.xml').matchAll(/<w:ins [^>]*w:author="([^"]*)"/gu)].map(([, author]) => author);

const short = (...values) => Buffer.from(new Uint16Array(values).buffer);
const long = (...values) => Buffer.from(new Uint32Array(values).buffer);

/** An archive without compression. */
function zip(files) {
  let entries = Buffer.alloc(0);
  let directory = Buffer.alloc(0);
  for (const [path, text] of Object.entries(files)) {
    const name = Buffer.from(path);
    const data = Buffer.from(text);
    const header = [short(20, 0, 0, 0, 33), long(crc32(data), data.length, data.length), short(name.length, 0)];
    directory = Buffer.concat([directory, long(0x02014b50), short(20), ...header, short(0, 0, 0), long(0, entries.length), name]);
    entries = Buffer.concat([entries, long(0x04034b50), ...header, name, data]);
  }
  const count = Object.keys(files).length;
  return Buffer.concat([entries, directory, long(0x06054b50), short(0, 0, count, count), long(directory.length, entries.length), short(0)]);
}
