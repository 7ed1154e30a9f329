//! Reads the tensors of a safetensors file, one at a time: a length, a JSON header, then the numbers.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use half::{bf16, f16};
use serde::Deserialize;
use serde_json::Value;

use super::{ConvertError, WEIGHTS, json, unsupported};

const HEADER_BYTES_MAX: u64 = 16 << 20;
/// Models with a head have one of these before the names of their encoder.
const PREFIXES: [&str; 5] = ["bert.", "roberta.", "distilbert.", "deberta.", "model."];

/// A matrix, row after row. A vector is one row.
#[derive(Debug)]
pub(super) struct Matrix {
    pub(super) columns: usize,
    pub(super) values: Vec<f32>,
}

impl Matrix {
    pub(super) fn rows(&self) -> std::slice::ChunksExact<'_, f32> {
        self.values.chunks_exact(self.columns)
    }
}

/// The tensors of a model.
pub(super) struct Weights {
    base: Store,
    /// Tensors that take the place of those of the base, and further ones.
    tuned: Option<Store>,
}

enum Bytes {
    File(File),
    Embedded(&'static [u8]),
}

struct Store {
    bytes: Bytes,
    data_start: u64,
    data_bytes: u64,
    entries: HashMap<String, Entry>,
}

#[derive(Deserialize)]
struct Entry {
    dtype: String,
    shape: Vec<usize>,
    data_offsets: [u64; 2],
}

impl Weights {
    pub(super) fn open(path: &Path) -> Result<Self, ConvertError> {
        let unreadable = |cause| ConvertError::Unreadable { path: path.to_owned(), cause };
        let file = File::open(path).map_err(unreadable)?;
        let length = file.metadata().map_err(unreadable)?.len();
        Ok(Self { base: Store::open(Bytes::File(file), length)?, tuned: None })
    }

    pub(super) fn tune(&mut self, tuned: &'static [u8]) -> Result<(), ConvertError> {
        self.tuned = Some(Store::open(Bytes::Embedded(tuned), tuned.len() as u64)?);
        Ok(())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.base.entries.contains_key(name)
    }

    /// A tensor whose rows have so many columns.
    pub(super) fn get(&self, name: &str, columns: usize) -> Result<Matrix, ConvertError> {
        let tuned = self.tuned.as_ref().filter(|own| own.entries.contains_key(name));
        let matrix = tuned.unwrap_or(&self.base).get(name)?;
        if matrix.columns != columns {
            let why = format!("{name} has {} columns, not {columns}", matrix.columns);
            return Err(unsupported(WEIGHTS, why));
        }
        Ok(matrix)
    }
}

impl Bytes {
    fn read(&self, start: u64, length: u64) -> Result<Vec<u8>, ConvertError> {
        let mut buffer = vec![0; length as usize];
        let read = match self {
            Self::File(file) => file.read_exact_at(&mut buffer, start),
            Self::Embedded(all) => io::Read::read_exact(&mut &all[start as usize..], &mut buffer),
        };
        read.map(|()| buffer).map_err(|why| unsupported(WEIGHTS, why))
    }
}

impl Store {
    fn open(bytes: Bytes, length: u64) -> Result<Self, ConvertError> {
        let prefix = bytes.read(0, 8)?;
        let header = u64::from_le_bytes(prefix.as_chunks().0[0]);
        if header > HEADER_BYTES_MAX.min(length - 8) {
            // A clone without Git LFS has such files.
            return Err(unsupported(
                WEIGHTS,
                "not a safetensors file; is it a pointer of Git LFS?",
            ));
        }
        let mut all: HashMap<String, Value> = json(WEIGHTS, &bytes.read(8, header)?)?;
        all.remove("__metadata__");
        let mut entries = HashMap::new();
        for (name, entry) in all {
            let name =
                PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(&name);
            // Checkpoints from TensorFlow have these names.
            let name = name.replace(".gamma", ".weight").replace(".beta", ".bias");
            entries
                .insert(name, Entry::deserialize(entry).map_err(|why| unsupported(WEIGHTS, why))?);
        }
        Ok(Self { bytes, data_start: 8 + header, data_bytes: length - 8 - header, entries })
    }

    fn get(&self, name: &str) -> Result<Matrix, ConvertError> {
        let bad = |why: &str| unsupported(WEIGHTS, format!("{name} {why}"));
        let entry = self.entries.get(name).ok_or_else(|| bad("is missing"))?;
        let [start, end] = entry.data_offsets;
        if start > end || end > self.data_bytes {
            return Err(bad("lies beyond the end of the file, which is cut off"));
        }
        let bytes = self.bytes.read(self.data_start + start, end - start)?;
        // Numbers of 8 bits have a scale for each row.
        let scales = format!("{name}.scales");
        let halves = || bytes.as_chunks().0.iter();
        let values: Vec<f32> = match entry.dtype.as_str() {
            "F32" => bytes.as_chunks().0.iter().map(|&bytes| f32::from_le_bytes(bytes)).collect(),
            "F16" => halves().map(|&bytes| f16::from_le_bytes(bytes).into()).collect(),
            "BF16" => halves().map(|&bytes| bf16::from_le_bytes(bytes).into()).collect(),
            "I8" if self.entries.contains_key(&scales) => {
                let scales = self.get(&scales)?.values;
                let rows = bytes.chunks(bytes.len().div_ceil(scales.len()).max(1)).zip(scales);
                rows.flat_map(|(row, scale)| {
                    row.iter().map(move |it| f32::from(it.cast_signed()) * scale)
                })
                .collect()
            }
            _ => return Err(bad("has numbers other than F32, F16 or BF16")),
        };
        let count = entry.shape.iter().try_fold(1_usize, |count, &size| count.checked_mul(size));
        match entry.shape.last() {
            Some(&columns) if count == Some(values.len()) && !values.is_empty() => {
                Ok(Matrix { columns, values })
            }
            _ => Err(bad("does not have the size of its shape")),
        }
    }
}
