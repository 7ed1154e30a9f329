//! ZIP archives of XML files, as DOCX, XLSX and EPUB are.

use std::io::{Read, Seek, SeekFrom};

use quick_xml::events::{BytesStart, Event};
use zip::ZipArchive;

use crate::error::ReadError;
use crate::text;
use crate::xml::Tree;

/// An archive may grow by so much when it is unpacked.
const UNPACKED_MIB_MAX: u64 = 256;
const DEPTH_MAX: usize = 512;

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

    /// Whether an entry is a folder or has no bytes.
    pub(crate) fn is_blank(&mut self, name: &str) -> bool {
        let index = self.zip.index_for_name(name);
        index.is_some_and(|index| self.zip.by_index_raw(index).is_ok_and(|entry| entry.size() == 0))
    }

    pub(crate) fn bytes(&mut self, name: &str) -> Result<Vec<u8>, ReadError> {
        let damaged = |cause: &dyn std::fmt::Display| {
            ReadError::damaged(self.format, format!("{name}: {cause}"))
        };
        let entry = self.zip.by_name(name).map_err(|error| damaged(&error))?;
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

    /// Walks over the XML of an entry. An empty element has a start and an end; entities of a DTD stay unresolved.
    pub(crate) fn walk(
        &mut self,
        name: &str,
        mut each: impl FnMut(Event<'_>),
    ) -> Result<(), ReadError> {
        let xml = self.text(name)?;
        let mut reader = quick_xml::Reader::from_str(&xml);
        reader.config_mut().expand_empty_elements = true;
        let mut depth = 0;
        loop {
            let event =
                reader.read_event().map_err(|error| ReadError::damaged(self.format, error))?;
            depth += usize::from(matches!(event, Event::Start(_)));
            depth = depth.saturating_sub(usize::from(matches!(event, Event::End(_))));
            if depth > DEPTH_MAX {
                return Err(ReadError::TooDeep);
            }
            if event == Event::Eof {
                let cut = || ReadError::damaged(self.format, format!("{name} breaks off"));
                return if depth == 0 { Ok(()) } else { Err(cut()) };
            }
            each(event);
        }
    }
}

pub(crate) fn attribute(element: &BytesStart<'_>, name: &str) -> Option<String> {
    let value = element.try_get_attribute(name).ok()??.value;
    Some(quick_xml::escape::unescape(&value).ok()?.into_owned())
}
