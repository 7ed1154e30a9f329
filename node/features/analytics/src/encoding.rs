//! Writes rows as NDJSON, CSV or Parquet, a part at a time.

use std::io;
use std::sync::Arc;

use parquet::basic::Compression;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, Int32Type, Int64Type,
};
use parquet::errors::ParquetError;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::parser::parse_message_type;

use crate::table::{Cell, Columns, Kind, Row};

mod csv;

/// Rows of this size in memory make a row group.
const GROUP_BYTES: usize = 8 << 20;

/// The format of an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Ndjson,
    Csv,
    Parquet,
}

/// Turns the rows of one table into the bytes of one file.
pub(crate) struct Encoder {
    columns: Columns,
    writer: Writer,
    rows: Vec<Row>,
    bytes: usize,
}

/// The state of a file between its parts.
enum Writer {
    Ndjson,
    /// The header is empty after the first part.
    Csv {
        header: Vec<u8>,
    },
    Parquet(Box<SerializedFileWriter<Vec<u8>>>),
}

impl Encoder {
    pub(crate) fn new(format: Format, columns: Columns) -> io::Result<Self> {
        let writer = match format {
            Format::Ndjson => Writer::Ndjson,
            Format::Csv => Writer::Csv { header: csv::header(columns) },
            Format::Parquet => Writer::Parquet(Box::new(parquet_writer(columns)?)),
        };
        Ok(Self { columns, writer, rows: Vec::new(), bytes: 0 })
    }

    pub(crate) fn add(&mut self, rows: Vec<Row>) {
        self.bytes += rows.iter().flatten().map(Cell::bytes).sum::<usize>();
        self.rows.extend(rows);
    }

    /// The size of the rows that wait.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether enough rows wait for a part.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= if matches!(self.writer, Writer::Parquet(_)) { GROUP_BYTES } else { 1 }
    }

    /// The next bytes of the file, for the rows that wait.
    pub(crate) fn take(&mut self) -> io::Result<Vec<u8>> {
        let rows = std::mem::take(&mut self.rows);
        self.bytes = 0;
        let file = match &mut self.writer {
            Writer::Ndjson => return ndjson(self.columns, &rows),
            Writer::Csv { header } => {
                return Ok([std::mem::take(header), csv::lines(&rows)].concat());
            }
            Writer::Parquet(file) => file,
        };
        if !rows.is_empty() {
            write_group(file, self.columns, rows)?;
        }
        Ok(std::mem::take(file.inner_mut()))
    }

    /// The last bytes of the file.
    pub(crate) fn finish(mut self) -> io::Result<Vec<u8>> {
        let mut bytes = self.take()?;
        if let Writer::Parquet(file) = self.writer {
            bytes.extend(file.into_inner()?);
        }
        Ok(bytes)
    }
}

fn ndjson(columns: Columns, rows: &[Row]) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    for row in rows {
        for (place, ((name, _), cell)) in columns.iter().zip(row).enumerate() {
            out.extend_from_slice(if place == 0 { b"{\"" } else { b",\"" });
            out.extend_from_slice(name.as_bytes());
            out.extend_from_slice(b"\":");
            match cell {
                Cell::Null => serde_json::to_writer(&mut out, &()),
                Cell::Integer(value) => serde_json::to_writer(&mut out, value),
                Cell::Number(value) => serde_json::to_writer(&mut out, value),
                Cell::Boolean(value) => serde_json::to_writer(&mut out, value),
                Cell::Text(value) => serde_json::to_writer(&mut out, value),
                Cell::Time(value) => serde_json::to_writer(&mut out, &value.to_string()),
                Cell::Date(day) => {
                    serde_json::to_writer(&mut out, &protocol::time::date((*day).into()))
                }
            }?;
        }
        out.extend_from_slice(b"}\n");
    }
    Ok(out)
}

fn parquet_writer(columns: Columns) -> Result<SerializedFileWriter<Vec<u8>>, ParquetError> {
    let field = |&(name, kind): &(&str, Kind)| match kind {
        Kind::Integer => format!("optional int64 {name};"),
        Kind::Number => format!("optional double {name};"),
        Kind::Boolean => format!("optional boolean {name};"),
        Kind::Text => format!("optional binary {name} (STRING);"),
        Kind::Time => format!("optional int64 {name} (TIMESTAMP(MILLIS,true));"),
        Kind::Date => format!("optional int32 {name} (DATE);"),
    };
    let fields: String = columns.iter().map(field).collect();
    let schema = parse_message_type(&format!("message schema {{ {fields} }}"))?;
    // The statistics of pages would stay in memory until the end of the file.
    let properties = WriterProperties::builder()
        .set_compression(Compression::SNAPPY)
        .set_statistics_enabled(EnabledStatistics::Chunk);
    SerializedFileWriter::new(Vec::new(), Arc::new(schema), Arc::new(properties.build()))
}

fn write_group(
    file: &mut SerializedFileWriter<Vec<u8>>,
    columns: Columns,
    mut rows: Vec<Row>,
) -> Result<(), ParquetError> {
    let mut group = file.next_row_group()?;
    for (place, &(_, kind)) in columns.iter().enumerate() {
        let Some(mut column) = group.next_column()? else { break };
        let cells = rows.iter_mut().map(|row| std::mem::replace(&mut row[place], Cell::Null));
        match kind {
            Kind::Integer => write::<Int64Type>(&mut column, cells, |it| {
                if let Cell::Integer(it) = it { Some(it) } else { None }
            }),
            Kind::Number => write::<DoubleType>(&mut column, cells, |it| {
                if let Cell::Number(it) = it { Some(it) } else { None }
            }),
            Kind::Boolean => write::<BoolType>(&mut column, cells, |it| {
                if let Cell::Boolean(it) = it { Some(it) } else { None }
            }),
            Kind::Text => write::<ByteArrayType>(&mut column, cells, |it| {
                if let Cell::Text(text) = it {
                    Some(ByteArray::from(text.into_bytes()))
                } else {
                    None
                }
            }),
            Kind::Time => write::<Int64Type>(&mut column, cells, |it| {
                if let Cell::Time(it) = it { Some(it.0 as i64) } else { None }
            }),
            Kind::Date => write::<Int32Type>(&mut column, cells, |it| {
                if let Cell::Date(it) = it { Some(it as i32) } else { None }
            }),
        }?;
        column.close()?;
    }
    group.close().map(drop)
}

fn write<T: DataType>(
    column: &mut SerializedColumnWriter<'_>,
    cells: impl Iterator<Item = Cell>,
    value_of: fn(Cell) -> Option<T::T>,
) -> Result<(), ParquetError> {
    let mut values = Vec::new();
    let mut is_present = Vec::new();
    for value in cells.map(value_of) {
        is_present.push(value.is_some().into());
        values.extend(value);
    }
    column.typed::<T>().write_batch(&values, Some(&is_present), None).map(drop)
}

#[cfg(test)]
mod tests {
    use parquet::file::reader::{FileReader as _, SerializedFileReader};
    use protocol::Time;

    use super::*;
    use crate::table::row;

    const COLUMNS: Columns = &[
        ("count", Kind::Integer),
        ("share", Kind::Number),
        ("flag", Kind::Boolean),
        ("text", Kind::Text),
        ("at", Kind::Time),
        ("day", Kind::Date),
    ];

    /// A file of two parts, each with one row.
    fn file(format: Format) -> Vec<u8> {
        let mut encoder = Encoder::new(format, COLUMNS).unwrap();
        encoder.add(vec![row![7_u64, 0.5, true, "a\"\n", Time(1_500), Cell::Date(1)]]);
        let first = encoder.take().unwrap();
        encoder.add(vec![vec![Cell::Null; COLUMNS.len()]]);
        [first, encoder.finish().unwrap()].concat()
    }

    #[test]
    fn ndjson_has_one_object_on_each_line() {
        let wanted = r#"{"count":7,"share":0.5,"flag":true,"text":"a\"\n","at":"1970-01-01T00:00:01.500Z","day":"1970-01-02"}
{"count":null,"share":null,"flag":null,"text":null,"at":null,"day":null}
"#;
        assert_eq!(String::from_utf8(file(Format::Ndjson)).unwrap(), wanted);
    }

    #[test]
    fn csv_has_one_header_even_without_rows() {
        let header = "\u{feff}count,share,flag,text,at,day\r\n";
        let rows = "7,0.5,true,\"a\"\"\n\",1970-01-01T00:00:01.500Z,1970-01-02\r\n,,,,,\r\n";
        assert_eq!(String::from_utf8(file(Format::Csv)).unwrap(), [header, rows].concat());
        let empty = Encoder::new(Format::Csv, COLUMNS).unwrap();
        assert_eq!(empty.finish().unwrap(), header.as_bytes());
    }

    #[test]
    fn the_parts_of_parquet_make_one_file_with_typed_columns() {
        use parquet::record::Field::{Bool, Date, Double, Long, Null, Str, TimestampMillis};
        let reader =
            SerializedFileReader::new(axum::body::Bytes::from(file(Format::Parquet))).unwrap();
        let fields =
            |row: parquet::record::Row| row.into_columns().into_iter().map(|(_, it)| it).collect();
        let rows: Vec<Vec<_>> =
            reader.get_row_iter(None).unwrap().map(|row| fields(row.unwrap())).collect();
        let first = vec![
            Long(7),
            Double(0.5),
            Bool(true),
            Str("a\"\n".to_owned()),
            TimestampMillis(1_500),
            Date(1),
        ];
        assert_eq!(rows, [first, vec![Null; COLUMNS.len()]]);
    }
}
