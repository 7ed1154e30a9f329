//! Writers of large packed files, for the benchmarks of the readers and those of the node.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// Size of a row group of Parquet, which is more than the reader may use.
const GROUP_BYTES: usize = 256 << 20;
const WORDS: &str = "the order was shipped on time and its invoice is paid by a customer in March \
    after our team checked every box of tea from this new supplier with care";

/// Rows with one column, `text`. Each row has other random words.
#[derive(Debug, Clone, Copy)]
pub struct Rows {
    pub count: usize,
    pub row_bytes: usize,
    pub seed: u64,
}

impl Rows {
    /// Writes JSON Lines that are packed with zstd.
    pub fn write_lines(self, path: &Path) -> Result<()> {
        let mut file = BufWriter::new(zstd::Encoder::new(File::create(path)?, 1)?.auto_finish());
        self.texts().try_for_each(|text| writeln!(file, r#"{{"text":"{text}"}}"#))?;
        Ok(file.flush()?)
    }

    /// Writes a Parquet file.
    pub fn write_table(self, path: &Path) -> Result<()> {
        let schema = parse_message_type("message rows { required binary text (UTF8); }")?;
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
        let mut file =
            SerializedFileWriter::new(File::create(path)?, Arc::new(schema), Arc::new(properties))?;
        let mut texts = self.texts().map(|text| ByteArray::from(text.into_bytes())).peekable();
        while texts.peek().is_some() {
            let values: Vec<_> = texts.by_ref().take(GROUP_BYTES / self.row_bytes).collect();
            let mut group = file.next_row_group()?;
            let mut column = group.next_column()?.context("the schema has a column")?;
            column.typed::<ByteArrayType>().write_batch(&values, None, None)?;
            column.close()?;
            group.close()?;
        }
        file.close()?;
        Ok(())
    }

    /// The text of each row.
    pub fn texts(self) -> impl Iterator<Item = String> {
        let words: Vec<_> = WORDS.split(' ').collect();
        let mut random = StdRng::seed_from_u64(self.seed);
        (0..self.count).map(move |_| {
            let mut text = String::new();
            while text.len() < self.row_bytes {
                text.extend([words[random.random_range(0..words.len())], " "]);
            }
            text.truncate(self.row_bytes);
            text
        })
    }
}
