//! The files that the paths of a command stand for.

use std::io;
use std::path::{Path, PathBuf};

use encoding_rs::Encoding;
use globset::{GlobBuilder, GlobMatcher};

use super::failure;
use crate::failure::Failure;

/// A lock file of Word has 162 bytes, and one of Excel or `PowerPoint` has 165.
const LOCK_BYTES_MAX: u64 = 165;

/// The files of a command.
#[derive(Debug, clap::Args)]
pub struct Paths {
    /// Text, HTML, PDF, office files, books or mail, `-` for stdin; in JSON, CSV, Parquet and sheets each row is a document
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Take all files in and below a folder, except names that begin with a dot, lock files of Office and links to folders
    #[arg(short, long, env = "SKEP_RECURSIVE")]
    recursive: bool,
    /// Of a folder, take only the files or folders with such a name, such as '*.pdf'; may be repeated
    #[arg(long, env = "SKEP_INCLUDE_FILES", value_name = "PATTERN", value_parser = pattern)]
    include: Vec<GlobMatcher>,
    /// Of a folder, leave out the files or folders with such a name, such as drafts; may be repeated
    #[arg(long, env = "SKEP_EXCLUDE_FILES", value_name = "PATTERN", value_parser = pattern)]
    exclude: Vec<GlobMatcher>,
}

fn pattern(text: &str) -> Result<GlobMatcher, globset::Error> {
    let anywhere = format!("**/{}", text.trim_start_matches("./").trim_matches('/'));
    Ok(GlobBuilder::new(&anywhere)
        .case_insensitive(true)
        .literal_separator(true)
        .build()?
        .compile_matcher())
}

impl Paths {
    /// All files; those of a folder by name.
    pub fn expand(&self) -> Result<Vec<PathBuf>, Failure> {
        let mut files = Vec::new();
        for root in &self.files {
            if root.is_dir() && !self.recursive {
                return Err(
                    failure(root, "is a folder").with_hint("take its files with --recursive")
                );
            }
            let mut left = vec![root.clone()];
            while let Some(path) = left.pop() {
                let below = path.strip_prefix(root).unwrap_or(&path);
                if !path.is_dir() {
                    files.extend((path == *root || self.takes(below)).then_some(path));
                } else if !is_named(&self.exclude, below) {
                    left.extend(
                        entries(&path).map_err(|error| failure(&path, error))?.into_iter().rev(),
                    );
                }
            }
        }
        Ok(files)
    }

    /// Whether the patterns let a file pass that has this path in its folder or archive.
    #[must_use]
    pub fn takes(&self, path: &Path) -> bool {
        (self.include.is_empty() || is_named(&self.include, path)) && !is_named(&self.exclude, path)
    }
}

fn is_named(patterns: &[GlobMatcher], path: &Path) -> bool {
    let mut own = path.ancestors().filter(|part| !part.as_os_str().is_empty());
    own.any(|part| patterns.iter().any(|pattern| pattern.is_match(part)))
}

/// A link to a folder may form a loop, and a pipe may never end.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in folder.read_dir()? {
        let entry = entry?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        let path = entry.path();
        if !is_hidden && (entry.file_type()?.is_dir() || (path.is_file() && !is_lock(&path))) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Whether Office has made this file beside an open document. The name alone would hide a text from a scan.
fn is_lock(path: &Path) -> bool {
    let is_binary = |bytes: Vec<u8>| bytes.contains(&0) && Encoding::for_bom(&bytes).is_none();
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"~$"))
        && path.metadata().is_ok_and(|file| file.len() <= LOCK_BYTES_MAX)
        && std::fs::read(path).is_ok_and(is_binary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_names_files_or_folders_at_any_depth_and_in_any_case() {
        let [include, exclude] = [["*.pdf", "notes/*.md"], ["drafts/", "~*"]]
            .map(|all| all.map(|it| pattern(it).unwrap()).into());
        let paths = Paths { files: Vec::new(), recursive: true, include, exclude };
        let taken =
            ["a/b.PDF", "notes/a.md", "notes/old/a.md", "a.docx", "a/drafts/b.pdf", "~a.pdf"]
                .map(|it| paths.takes(Path::new(it)));
        assert_eq!(taken, [true, true, false, false, false, false]);
    }
}
