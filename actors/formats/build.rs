//! Computes the table of the vocabulary `cl100k_base`, which would take seconds at the start of each reader.

use std::error::Error;
use std::fs::{self, File};
use std::path::Path;

use bpe::byte_pair_encoding::BytePairEncoding;

const VOCABULARY: &str = "vocabulary/cl100k_base.tiktoken.gz";
/// With this factor no two tokens of the vocabulary have the same hash.
const HASH_FACTOR: u64 = 17_846_336_922_010_275_747;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={VOCABULARY}");
    let tokens = std::io::read_to_string(flate2::read::GzDecoder::new(File::open(VOCABULARY)?))?;
    let table = BytePairEncoding::from_tiktoken(&tokens, Some(HASH_FACTOR))?;
    let path = Path::new(&std::env::var("OUT_DIR")?).join("cl100k_base.table");
    Ok(fs::write(path, rmp_serde::to_vec(&table)?)?)
}
