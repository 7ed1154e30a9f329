//! A DOCX as an original and the entries that replace or join its own. The same entries give the same bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Write as _};

use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{DateTime, ZipArchive, ZipWriter};

use crate::archive::Archive;
use crate::error::ReadError;
use crate::xml::Tree;

pub(super) const FORMAT: &str = "DOCX";

/// A file that is being written.
#[derive(Default)]
pub(super) struct Draft<'a> {
    /// Empty for a new file.
    pub(super) original: &'a [u8],
    pub(super) entries: BTreeMap<String, String>,
}

impl Draft<'_> {
    /// The XML of an entry, if there is one with this name.
    pub(super) fn tree(&self, name: &str) -> Result<Option<Tree>, ReadError> {
        if let Some(xml) = self.entries.get(name) {
            return Tree::parse(xml.clone(), FORMAT).map(Some);
        }
        if self.original.is_empty() {
            return Ok(None);
        }
        let mut archive = Archive::open(Cursor::new(self.original), FORMAT)?;
        archive.has(name).then(|| archive.tree(name)).transpose()
    }

    /// The archive. The other entries of the original are copied without unpacking them.
    pub(super) fn pack(&self) -> Result<Vec<u8>, ReadError> {
        self.pack_without(&BTreeSet::new())
    }

    /// The archive without some entries of the original.
    pub(super) fn pack_without(&self, removed: &BTreeSet<String>) -> Result<Vec<u8>, ReadError> {
        self.zip(removed).map_err(|error| ReadError::damaged(FORMAT, error))
    }

    fn zip(&self, removed: &BTreeSet<String>) -> ZipResult<Vec<u8>> {
        let options = SimpleFileOptions::default().last_modified_time(DateTime::DEFAULT);
        let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
        let mut remaining: BTreeMap<_, _> = self.entries.iter().collect();
        if !self.original.is_empty() {
            let mut original = ZipArchive::new(Cursor::new(self.original))?;
            for number in 0..original.len() {
                let entry = original.by_index_raw(number)?;
                let name = entry.name()?.into_owned();
                if removed.contains(&name) {
                    continue;
                }
                let Some(xml) = remaining.remove(&name) else {
                    zip.raw_copy_file(entry)?;
                    continue;
                };
                zip.start_file(name, options)?;
                zip.write_all(xml.as_bytes())?;
            }
        }
        for (name, xml) in remaining {
            zip.start_file(name, options)?;
            zip.write_all(xml.as_bytes())?;
        }
        Ok(zip.finish()?.into_inner())
    }
}
