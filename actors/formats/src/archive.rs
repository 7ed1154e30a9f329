//! ZIP archives of XML files, as the files of Office, `OpenDocument` and EPUB are.

use std::io::{Read, Seek, SeekFrom};

use url::Url;
use zip::ZipArchive;
use zip::result::ZipError;

use crate::error::ReadError;
use crate::text;
use crate::xml::Tree;

/// An archive may grow by so much when it is unpacked.
const UNPACKED_MIB_MAX: u64 = 256;

/// An open ZIP archive whose entries are unpacked on demand.
pub(crate) struct Archive<R> {
    zip: ZipArchive<R>,
    format: &'static str,
    names: Vec<String>,
}

impl<R: Read + Seek> Archive<R> {
    /// Checks the directory of the archive, and unpacks nothing.
    pub(crate) fn open(mut file: R, format: &'static str) -> Result<Self, ReadError> {
        let damaged = |error| ReadError::damaged(format, error);
        let mut room = file.seek(SeekFrom::End(0))? + (UNPACKED_MIB_MAX << 20);
        let mut zip = ZipArchive::new(file).map_err(damaged)?;
        let mut names = Vec::new();
        for number in 0..zip.len() {
            let entry = zip.by_index_raw(number).map_err(damaged)?;
            if entry.encrypted() {
                return Err(ReadError::Encrypted);
            }
            let too_large = || ReadError::too_large(UNPACKED_MIB_MAX, "MiB when it is unpacked");
            room = room.checked_sub(entry.size()).ok_or_else(too_large)?;
            names.push(entry.name().map_err(damaged)?.into_owned());
        }
        Ok(Self { zip, format, names })
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    pub(crate) fn into_file(self) -> R {
        self.zip.into_inner()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.zip.index_for_name(name).is_some()
    }

    /// Whether an entry is a folder or has no bytes.
    pub(crate) fn is_blank(&mut self, name: &str) -> bool {
        let index = self.zip.index_for_name(name);
        index.is_some_and(|index| self.zip.by_index_raw(index).is_ok_and(|entry| entry.size() == 0))
    }

    /// The names as the archive has them, in the order of [`Self::names`].
    pub(crate) fn raw_names(&mut self) -> Vec<Vec<u8>> {
        let name = |at| {
            self.zip.by_index_raw(at).map(|entry| entry.name_raw().to_vec()).unwrap_or_default()
        };
        (0..self.names.len()).map(name).collect()
    }

    pub(crate) fn bytes(&mut self, name: &str) -> Result<Vec<u8>, ReadError> {
        let missing =
            || ReadError::damaged(self.format, format!("{name}: {}", ZipError::FileNotFound));
        self.bytes_at(self.zip.index_for_name(name).ok_or_else(missing)?)
    }

    /// The content of the entry at a position of [`Self::names`].
    pub(crate) fn bytes_at(&mut self, at: usize) -> Result<Vec<u8>, ReadError> {
        let name = &self.names[at];
        let damaged = |cause: &dyn std::fmt::Display| {
            ReadError::damaged(self.format, format!("{name}: {cause}"))
        };
        let entry = self.zip.by_index(at).map_err(|error| damaged(&error))?;
        let size = entry.size();
        let mut bytes = Vec::with_capacity(size as usize + 1);
        if entry.take(size + 1).read_to_end(&mut bytes).map_err(|error| damaged(&error))? as u64
            > size
        {
            return Err(damaged(&"larger than the archive says"));
        }
        Ok(bytes)
    }

    /// An entry as a stream, for those that may be too large for memory.
    pub(crate) fn stream(&mut self, name: &str) -> Result<impl Read, ReadError> {
        let damaged = |error| ReadError::damaged(self.format, format!("{name}: {error}"));
        let entry = self.zip.by_name(name).map_err(damaged)?;
        let size = entry.size();
        Ok(entry.take(size))
    }

    /// The text of an entry, in any encoding.
    pub(crate) fn text(&mut self, name: &str) -> Result<String, ReadError> {
        String::from_utf8(self.bytes(name)?).or_else(|error| {
            let decoded = text::decode(error.into_bytes()).map(|text| text.content);
            decoded.map_err(|error| ReadError::damaged(self.format, format!("{name}: {error}")))
        })
    }

    /// The XML of an entry.
    pub(crate) fn tree(&mut self, name: &str) -> Result<Tree, ReadError> {
        Tree::parse(self.text(name)?, self.format)
    }
}

/// The name of the entry that a link in the entry `base` refers to.
pub(crate) fn resolve(base: &str, link: &str) -> Option<String> {
    let path =
        Url::from_file_path(format!("/{base}")).ok()?.join(link).ok()?.to_file_path().ok()?;
    Some(path.to_str()?.trim_start_matches('/').to_owned())
}
