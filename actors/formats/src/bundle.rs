//! A ZIP archive of files, as opposed to a document that is one. An import takes it for a folder, and all else for one
//! document with a part for each file.

use std::io::{Read, Seek};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use structure::Kind;

use crate::archive::Archive;
use crate::container::Packed;
use crate::content::Content;
use crate::error::ReadError;
use crate::lines::Lines;
use crate::sink::Sink;

const FILES_MAX: usize = 10_000;
/// Shorter names with other bytes than ASCII are too little for a guess, and mostly in the encoding of DOS.
const GUESSED_BYTES_MIN: usize = 8;

/// Calls `each` with the path and the content of each file of an archive. Returns `false` for any other file, and for
/// an archive that cannot be opened, so that its reader names the cause.
pub fn unpack(
    file: impl Read + Seek,
    each: &mut dyn FnMut(String, Result<Vec<u8>, ReadError>),
) -> bool {
    let Ok(mut archive) = Archive::open(file, "ZIP") else { return false };
    if Packed::of(&mut archive) != Packed::Files {
        return false;
    }
    let Ok(files) = files(&mut archive) else { return false };
    let mut shown = files.into_iter().filter(|(_, path)| !is_hidden(path)).peekable();
    let has_files = shown.peek().is_some();
    shown.for_each(|(entry, path)| each(path, archive.bytes_at(entry)));
    has_files
}

pub(crate) fn read(
    archive: &mut Archive<impl Read + Seek>,
    sink: &mut Sink<'_>,
) -> Result<(), ReadError> {
    let mut content = Content::default();
    let mut joint = "";
    for (entry, path) in files(archive)? {
        if is_hidden(&path) && (!sink.options.with_hidden || path.starts_with("__MACOSX/")) {
            continue;
        }
        match archive.bytes_at(entry).map(|bytes| sink.nested(&path, &bytes)) {
            Ok(inner) => {
                if inner.has_text(sink.options.with_hidden) {
                    let mut heading = Lines::from(std::mem::replace(&mut joint, "\n").to_owned());
                    heading.push_block(Kind::Heading(1), &path, None);
                    content.show(&*path, heading);
                }
                content.append(inner);
            }
            Err(error) => content.leave_out(path, error),
        }
    }
    sink.whole(content)
}

/// The position and the path of each entry that is no folder.
fn files(archive: &mut Archive<impl Read + Seek>) -> Result<Vec<(usize, String)>, ReadError> {
    let raw = archive.raw_names();
    if raw.len() > FILES_MAX {
        return Err(ReadError::too_large(FILES_MAX as u64, "files"));
    }
    // Older programs write names in the encoding of their system, and do not say which.
    let older: Vec<u8> =
        raw.iter().filter(|name| str::from_utf8(name).is_err()).flatten().copied().collect();
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(&older, true);
    let guessed = detector.guess(None, Utf8Detection::Deny);
    let is_sure = older.iter().filter(|byte| !byte.is_ascii()).count() >= GUESSED_BYTES_MIN
        && guessed != encoding_rs::WINDOWS_1252;
    let path = |(entry, raw): (usize, Vec<u8>)| {
        let path = match String::from_utf8(raw) {
            Ok(path) => path,
            Err(error) if is_sure => guessed.decode(error.as_bytes()).0.into_owned(),
            Err(_) => archive.names()[entry].clone(),
        };
        (entry, path.replace('\\', "/"))
    };
    Ok(raw.into_iter().enumerate().map(path).filter(|(_, path)| !path.ends_with('/')).collect())
}

/// As in a folder, names that begin with a dot are left out. macOS adds one for each file.
fn is_hidden(path: &str) -> bool {
    path.split('/').any(|name| name.starts_with('.') && !matches!(name, "." | ".."))
}
