//! Parquet, page by page. The library wants to own its file, so it runs on a thread that asks the caller's thread for
//! bytes and hands it batches of rows.

use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use bytes::Bytes;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::metadata::FileMetaData;
use parquet::file::reader::{ChunkReader, FileReader, Length, SerializedFileReader};
use parquet::record::{Field as Cell, Row};
use serde_json::Value;

use super::choice::{Layout, is_wordy};
use super::node::{Field, Node, ROW_BYTES_MAX, row_too_large};
use super::record::{self, Record};
use crate::content::Content;
use crate::error::ReadError;
use crate::packed::Room;
use crate::sink::Sink;

const MARK: &[u8] = b"PAR1";
const ENCRYPTED_MARK: &[u8] = b"PARE";
/// Values of a column that are decoded at once. Each keeps its page in memory.
const VALUES_AT_ONCE: usize = 16;
const BATCH_BYTES: usize = 256 << 10;
/// The metadata in which Arrow repeats the schema and the other metadata.
const ARROW_SCHEMA: &str = "ARROW:schema";
/// Most words in the usual name of a writer, such as `parquet-mr version 1.13.1 (build db41831)`.
const WRITER_WORDS_MAX: usize = 5;

/// Whether a file begins like Parquet. A text may begin with the same letters, but it has no zeros.
pub(crate) fn begins(head: &[u8]) -> bool {
    (head.starts_with(MARK) || head.starts_with(ENCRYPTED_MARK)) && head.contains(&0)
}

pub(crate) fn read(mut file: impl Read + Seek, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let length = file.seek(SeekFrom::End(0))?;
    if piece(&mut file, 0, MARK.len())? == ENCRYPTED_MARK {
        return Err(ReadError::Encrypted);
    }
    std::thread::scope(|scope| {
        let (sender, messages) = sync_channel(1);
        let remote = Remote { sender, length, position: 0 };
        let decoder = std::thread::Builder::new().spawn_scoped(scope, || decode(remote))?;
        let sent = serve(file, messages, sink);
        let decoded = decoder.join().unwrap_or_else(|_| Err(damaged("it cannot be decoded")));
        // The decoder also fails when its rows are no longer wanted, which is not the fault of the file.
        if matches!(sent, Err(ReadError::Unavailable(_))) { sent } else { decoded.and(sent) }
    })
}

/// A message of the decoding thread.
enum Message {
    Read { start: u64, length: usize, reply: SyncSender<io::Result<Vec<u8>>> },
    Metadata(Content),
    Rows(Vec<Node>),
}

fn serve(
    mut file: impl Read + Seek,
    messages: Receiver<Message>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut messages = messages.into_iter().filter_map(|message| {
        let Message::Read { start, length, reply } = message else { return Some(message) };
        // The decoder may have failed meanwhile; its error is taken when it is joined.
        let _ = reply.send(piece(&mut file, start, length));
        None
    });
    if let Some(Message::Metadata(content)) = messages.next()
        && sink.options.columns.is_empty()
    {
        sink.attach(content);
    }
    let rows = messages
        .flat_map(|message| if let Message::Rows(rows) = message { rows } else { Vec::new() });
    record::read(rows.map(|row| Ok(Record::new(Ok(row)))), Layout::Parquet, sink)
}

/// The bytes at a position; fewer at the end of the file.
fn piece(file: &mut (impl Read + Seek), start: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length);
    file.seek(SeekFrom::Start(start))?;
    file.take(length as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn decode(remote: Remote) -> Result<(), ReadError> {
    let file = SerializedFileReader::new(remote.clone()).map_err(damaged)?;
    let mut room = Room::of(remote.length);
    let mut declared = room;
    for group in file.metadata().row_groups() {
        declared.take(group.total_byte_size().unsigned_abs())?;
        group.columns().iter().try_for_each(|column| check_compression(column.compression()))?;
    }
    remote.send(Message::Metadata(metadata(file.metadata().file_metadata())))?;
    let mut rows = file.get_row_iter(None).map_err(damaged)?.with_batch_size(VALUES_AT_ONCE);
    let mut batch = Vec::new();
    let mut batch_bytes = 0;
    let outcome = rows.try_for_each(|row| {
        let row = fields(row.map_err(damaged)?);
        let bytes = row.bytes();
        if bytes > ROW_BYTES_MAX {
            return Err(row_too_large());
        }
        // With a dictionary, a file repeats a long value at no cost and declares only one copy.
        room.take(bytes as u64)?;
        batch.push(row);
        batch_bytes += bytes;
        if batch_bytes >= BATCH_BYTES {
            batch_bytes = 0;
            remote.send(Message::Rows(std::mem::take(&mut batch)))?;
        }
        Ok(())
    });
    remote.send(Message::Rows(batch))?;
    outcome
}

fn check_compression(compression: Compression) -> Result<(), ReadError> {
    let name = if matches!(compression, Compression::BROTLI(_)) {
        "Brotli"
    } else if matches!(compression, Compression::LZO) {
        "LZO"
    } else {
        return Ok(());
    };
    Err(ReadError::NotText(format!(
        "Parquet with {name} compression is not supported: save it with Snappy or zstd"
    )))
}

/// The names of columns and the metadata, as far as they may be sentences.
fn metadata(file: &FileMetaData) -> Content {
    let mut content = Content::default();
    let schema = file.schema();
    let names = schema.get_fields().iter().map(|column| column.name()).chain([schema.name()]);
    names.filter(|name| is_wordy(name)).for_each(|name| content.hide("header", name.to_owned()));
    let is_usual = |writer: &&str| {
        writer.contains(" version ") && writer.split_whitespace().count() <= WRITER_WORDS_MAX
    };
    let mut texts: Vec<&str> = file.created_by().into_iter().filter(|by| !is_usual(by)).collect();
    for entry in file.key_value_metadata().into_iter().flatten() {
        // Writers name their entries like domains, such as `org.apache.spark.sql.parquet.row.metadata`.
        texts.extend(Some(entry.key.as_str()).filter(|key| !key.starts_with("org.apache.")));
        texts.extend(entry.value.as_deref().filter(|_| entry.key != ARROW_SCHEMA));
    }
    for text in texts {
        hide_wordy(&Node::parse(text).unwrap_or_else(|_| Node::Text(text.into())), &mut content);
    }
    content
}

fn hide_wordy(node: &Node, content: &mut Content) {
    match node {
        Node::Text(text) if is_wordy(text) => content.hide("metadata", text.clone()),
        Node::Text(_) | Node::Plain(_) | Node::Binary => {}
        Node::List(nodes) => nodes.iter().for_each(|node| hide_wordy(node, content)),
        Node::Fields(fields) => {
            for Field { name, value } in fields {
                hide_wordy(&Node::Text(name.clone()), content);
                hide_wordy(value, content);
            }
        }
    }
}

fn fields(row: Row) -> Node {
    let field = |(name, cell)| Field { name, value: node(cell) };
    Node::Fields(row.into_columns().into_iter().map(field).collect())
}

fn node(cell: Cell) -> Node {
    let plain: Value = match cell {
        Cell::Str(text) => return Node::Text(text),
        // Older writers do not mark their strings.
        Cell::Bytes(bytes) => {
            let text = str::from_utf8(bytes.data()).ok().filter(|text| !text.contains('\0'));
            return text.map_or(Node::Binary, |text| Node::Text(text.to_owned()));
        }
        Cell::Group(row) => return fields(row),
        Cell::ListInternal(list) => {
            return Node::List(list.elements().iter().cloned().map(node).collect());
        }
        Cell::MapInternal(map) => return Node::Fields(map.entries().iter().map(entry).collect()),
        Cell::Null => Value::Null,
        Cell::Bool(value) => value.into(),
        Cell::Byte(value) => value.into(),
        Cell::Short(value) => value.into(),
        Cell::Int(value) => value.into(),
        Cell::Long(value) => value.into(),
        Cell::UByte(value) => value.into(),
        Cell::UShort(value) => value.into(),
        Cell::UInt(value) => value.into(),
        Cell::ULong(value) => value.into(),
        Cell::Float(value) => value.into(),
        Cell::Double(value) => value.into(),
        Cell::Float16(_)
        | Cell::Decimal(_)
        | Cell::Date(_)
        | Cell::TimeMillis(_)
        | Cell::TimeMicros(_)
        | Cell::TimestampMillis(_)
        | Cell::TimestampMicros(_) => cell.to_string().into(),
    };
    Node::Plain(plain)
}

fn entry((key, value): &(Cell, Cell)) -> Field {
    let name = if let Node::Text(name) = node(key.clone()) { name } else { key.to_string() };
    Field { name, value: node(value.clone()) }
}

fn damaged(cause: impl std::fmt::Display) -> ReadError {
    ReadError::damaged("Parquet", cause.to_string().trim_start_matches("Parquet error: "))
}

/// The file, as the decoding thread sees it.
#[derive(Clone)]
struct Remote {
    sender: SyncSender<Message>,
    length: u64,
    position: u64,
}

impl Remote {
    fn send(&self, message: Message) -> io::Result<()> {
        self.sender.send(message).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn piece(&self, start: u64, length: usize) -> io::Result<Vec<u8>> {
        let (reply, answer) = sync_channel(1);
        let length = length.min(self.length.saturating_sub(start) as usize);
        self.send(Message::Read { start, length, reply })?;
        answer.recv().map_err(|_| io::ErrorKind::BrokenPipe)?
    }
}

impl Read for Remote {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.piece(self.position, buffer.len())?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }
}

impl Length for Remote {
    fn len(&self) -> u64 {
        self.length
    }
}

impl ChunkReader for Remote {
    type T = BufReader<Self>;

    fn get_read(&self, start: u64) -> Result<Self::T, ParquetError> {
        Ok(BufReader::new(Self { position: start, ..self.clone() }))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes, ParquetError> {
        let bytes = self.piece(start, length)?;
        if bytes.len() < length {
            return Err(ParquetError::EOF("the file breaks off".to_owned()));
        }
        Ok(bytes.into())
    }
}
