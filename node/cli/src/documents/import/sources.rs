//! The files of an import. A ZIP archive counts as a folder, whose files wait in a temporary one.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::names::Names;
use crate::failure::Failure;
use crate::input::{self, Paths};

/// A file of the input, and its external id.
#[derive(Debug)]
pub(super) struct Source {
    /// Its name for people.
    pub(super) path: PathBuf,
    /// The file with its bytes, or the reason why its archive does not give them.
    pub(super) content: Result<PathBuf, String>,
    pub(super) id: Option<String>,
}

/// All files of the input, in its order.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) files: Vec<Source>,
    /// The ids of the archives, and of their files that a pattern leaves out.
    pub(super) archives: Vec<String>,
    pub(super) left_out: Vec<String>,
    unpacked: Option<TempDir>,
}

impl Sources {
    pub(super) fn find(paths: &Paths, names: &mut Names) -> Result<Self, Failure> {
        let mut sources = Self::default();
        for path in paths.expand()? {
            let id = names.of_file(&path);
            if !(is_archive(&path) && id.is_some() && sources.unpack(&path, paths, names)?) {
                sources.files.push(Source { content: Ok(path.clone()), path, id });
            }
        }
        Ok(sources)
    }

    /// Returns `false` if the file is no archive of files.
    fn unpack(&mut self, path: &Path, paths: &Paths, names: &mut Names) -> Result<bool, Failure> {
        let Ok(archive) = File::open(path) else { return Ok(false) };
        let failure = |error| {
            input::failure(path, error).with_hint("name a folder with enough room in TMPDIR")
        };
        let folder = self.unpacked.take().map_or_else(tempfile::tempdir, Ok).map_err(failure)?;
        let folder = self.unpacked.insert(folder).path();
        let mut written = Ok(());
        let is_archive = formats::bundle::unpack(BufReader::new(archive), &mut |name, bytes| {
            // A name cannot leave its archive, and only a number is ever part of a real path.
            let inner: PathBuf =
                name.split('/').filter(|part| !matches!(*part, "" | "." | "..")).collect();
            let id = names.of_entry(path, &inner);
            let is_of_taken =
                paths.takes(&Path::new(path.file_name().unwrap_or_default()).join(&inner));
            if !is_of_taken {
                return self.left_out.extend(id);
            }
            let copy = folder.join(self.files.len().to_string());
            if let (Ok(bytes), Ok(())) = (&bytes, &written) {
                written = std::fs::write(&copy, bytes);
            }
            let content = bytes.map(|_| copy).map_err(|error| error.to_string());
            self.files.push(Source { path: path.join(inner), content, id });
        });
        self.archives.extend(names.of_file(path).filter(|_| is_archive));
        written.map(|()| is_archive).map_err(failure)
    }
}

pub(super) fn is_archive(path: &Path) -> bool {
    path.extension().is_some_and(|end| end.eq_ignore_ascii_case("zip"))
}
