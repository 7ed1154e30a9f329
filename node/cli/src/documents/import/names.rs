//! The external ids of files and rows. Invariant: two files never share an id, and every spelling of one path gives the
//! same id.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::io;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Component, Path, PathBuf};

use protocol::Digest;
use protocol::documents::EXTERNAL_ID_CHARS_MAX;

/// Longest id of a file. The rest is room for the number of a row.
const FILE_CHARS_MAX: usize = EXTERNAL_ID_CHARS_MAX - "#18446744073709551615".len();
const HASH_CHARS: usize = 32;
/// Separates the beginning of a long path from its hash. No other id contains it, because `\` is escaped.
const CUT: &str = "\\~";

/// Turns paths into external ids, and back.
#[derive(Debug)]
pub(crate) struct Names {
    working: PathBuf,
    /// Ids of files below it are relative to it, and all others are absolute.
    base: PathBuf,
    /// The last folder as it was spelled and as it was resolved. The files of a folder follow each other.
    last_folder: Option<(PathBuf, PathBuf)>,
}

impl Names {
    /// `working` is absolute and has no links, as the kernel reports it.
    pub(crate) fn new(working: PathBuf, base: Option<&Path>) -> io::Result<Self> {
        let base = working.join(base.unwrap_or_else(|| Path::new("."))).canonicalize()?;
        if !base.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        Ok(Self { working, base, last_folder: None })
    }

    /// The id of a file. `None` for stdin and pipes, whose names say nothing about their content.
    pub(crate) fn of_file(&mut self, path: &Path) -> Option<String> {
        let place = self.file(path)?;
        let is_stream = path == Path::new("-")
            || place == Path::new("/dev/stdin")
            || place.starts_with("/proc")
            || !place.is_file();
        (!is_stream).then(|| self.id(&place))
    }

    /// The id of a file in an archive.
    pub(super) fn of_entry(&mut self, archive: &Path, inner: &Path) -> Option<String> {
        let place = self.file(archive)?.join(inner);
        Some(self.id(&place))
    }

    /// The absolute path of a file or a folder, spelled as [`Self::place_of`] spells it.
    pub(super) fn resolve(&mut self, path: &Path) -> Option<PathBuf> {
        if self.working.join(path).is_dir() { Some(self.folder(path)) } else { self.file(path) }
    }

    /// The absolute path of the file with this id. `None` if no import gives such an id, or if it was cut.
    pub(super) fn place_of(&self, file_id: &str) -> Option<PathBuf> {
        let place: PathBuf = self.base.join(unescaped(file_id)?).components().collect();
        let is_plain = !place.components().any(|part| part == Component::ParentDir);
        (is_plain && self.id(&place) == file_id).then_some(place)
    }

    fn file(&mut self, path: &Path) -> Option<PathBuf> {
        let spelled = path.parent()?;
        let known = self.last_folder.take().filter(|(last, _)| last == spelled);
        let folder = known.unwrap_or_else(|| (spelled.to_owned(), self.folder(spelled)));
        Some(self.last_folder.insert(folder).1.join(path.file_name()?))
    }

    /// Follows links until the path is inside the base. A link in there keeps its name, so that the ids stay when it
    /// gets another target.
    fn folder(&self, path: &Path) -> PathBuf {
        let real = |path: PathBuf| path.canonicalize().unwrap_or(path);
        let mut place = PathBuf::new();
        for part in self.working.join(path).components() {
            let is_inside = place.starts_with(&self.base);
            place.push(part);
            if !is_inside || part == Component::ParentDir {
                place = real(place);
            }
        }
        place
    }

    fn id(&self, place: &Path) -> String {
        let id = escaped(place.strip_prefix(&self.base).unwrap_or(place));
        if id.chars().count() <= FILE_CHARS_MAX {
            return id;
        }
        let start: String = id.chars().take(FILE_CHARS_MAX - CUT.len() - HASH_CHARS).collect();
        format!("{start}{CUT}{}", &Digest::of(&id).to_string()[..HASH_CHARS])
    }
}

/// The id of a whole file, or of one of its rows.
pub(super) fn with_row(file_id: &str, row: Option<u64>) -> String {
    row.map_or_else(|| file_id.to_owned(), |row| format!("{file_id}#{row}"))
}

/// The id of the file, if this is the id of a row.
pub(super) fn file_of_row(id: &str) -> Option<&str> {
    let (file_id, row) = id.rsplit_once('#')?;
    (!row.is_empty() && row.bytes().all(|byte| byte.is_ascii_digit())).then_some(file_id)
}

/// Writes `\xNN` for bytes that are not UTF-8, for control characters, for `\`, and for a `#` that would begin a row.
fn escaped(path: &Path) -> String {
    let mut id = String::new();
    let escape = |id: &mut String, bytes: &[u8]| {
        for byte in bytes {
            // A `String` takes any text.
            let _ = write!(id, "\\x{byte:02X}");
        }
    };
    for chunk in path.as_os_str().as_bytes().utf8_chunks() {
        for sign in chunk.valid().chars() {
            if sign.is_control() || sign == '\\' {
                escape(&mut id, sign.encode_utf8(&mut [0; 4]).as_bytes());
            } else {
                id.push(sign);
            }
        }
        escape(&mut id, chunk.invalid());
    }
    if let Some(at) = file_of_row(&id).map(str::len) {
        id.replace_range(at..=at, "\\x23");
    }
    id
}

fn unescaped(id: &str) -> Option<OsString> {
    let mut parts = id.split('\\');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.strip_prefix('x')?.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    Some(OsString::from_vec(bytes))
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::fs::symlink;

    use super::*;

    /// A folder with `work/docs/a.txt`, `other/b.txt`, and the links `alias` to `work` and `work/share` to `other`.
    fn tree() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        for file in ["work/docs/a.txt", "other/b.txt"] {
            std::fs::create_dir_all(top.join(file).parent().unwrap()).unwrap();
            std::fs::write(top.join(file), "text").unwrap();
        }
        symlink(top.join("work"), top.join("alias")).unwrap();
        symlink(top.join("other"), top.join("work/share")).unwrap();
        (folder, top)
    }

    fn id(working: PathBuf, base: Option<&str>, path: impl AsRef<Path>) -> Option<String> {
        Names::new(working, base.map(Path::new)).unwrap().of_file(path.as_ref())
    }

    #[test]
    fn every_spelling_of_a_path_gives_one_id() {
        let (_folder, top) = tree();
        let relative =
            ["docs/a.txt", "./docs//a.txt", "docs/../docs/./a.txt", "../alias/docs/a.txt"];
        let absolute = [top.join("work/docs/a.txt"), top.join("alias/docs/a.txt")];
        for path in relative.map(PathBuf::from).into_iter().chain(absolute) {
            assert_eq!(id(top.join("work"), None, &path).unwrap(), "docs/a.txt", "{path:?}");
        }
    }

    #[test]
    fn a_base_gives_the_same_id_in_another_working_directory() {
        let (_folder, top) = tree();
        let from_beside = id(top.join("other"), Some("../alias"), "../work/docs/a.txt");
        assert_eq!(from_beside.unwrap(), "docs/a.txt");
        assert_eq!(id(top.join("work/docs"), Some(".."), "a.txt").unwrap(), "docs/a.txt");
    }

    #[test]
    fn a_file_outside_the_base_has_its_absolute_path_unless_a_link_leads_to_it() {
        let (_folder, top) = tree();
        let outside = id(top.join("work"), None, "../other/b.txt").unwrap();
        assert_eq!(Path::new(&outside), top.join("other/b.txt"));
        assert_eq!(id(top.join("work"), None, "share/b.txt").unwrap(), "share/b.txt");
    }

    #[test]
    fn stdin_has_no_id() {
        let (_folder, top) = tree();
        std::fs::write(top.join("-"), "text").unwrap();
        for path in ["-", "/dev/stdin", "/dev/fd/0", "/dev/null"] {
            assert_eq!(id(top.clone(), None, path), None, "{path}");
        }
    }

    #[test]
    fn odd_names_get_distinct_ids_that_lead_back_to_them() {
        let names = Names::new("/".into(), None).unwrap();
        let cases: [(&[u8], &str); 5] = [
            (b"caf\xE9", r"caf\xE9"),
            (br"caf\xE9", r"caf\x5CxE9"),
            (b"a\n\x1B", r"a\x0A\x1B"),
            (b"a.csv#1", r"a.csv\x231"),
            (b"No #1 50%.txt", "No #1 50%.txt"),
        ];
        for (name, wanted) in cases {
            let place = Path::new("/").join(OsStr::from_bytes(name));
            assert_eq!(names.id(&place), wanted);
            assert_eq!(names.place_of(wanted), Some(place));
        }
    }

    #[test]
    fn long_paths_keep_distinct_ids_within_the_limit() {
        let names = Names::new("/".into(), None).unwrap();
        let long = |end: &str| names.id(&Path::new("/").join("é/".repeat(900)).join(end));
        assert_ne!(long("a"), long("b"));
        assert_eq!(with_row(&long("a"), Some(u64::MAX)).chars().count(), EXTERNAL_ID_CHARS_MAX);
    }

    #[test]
    fn an_id_that_no_import_gives_has_no_place() {
        let names = Names::new("/".into(), None).unwrap();
        for id in ["https://example.com/a", "./a", "a/../b", "a/", r"a\b", r"a\~00", r"\x61"] {
            assert_eq!(names.place_of(id), None, "{id}");
        }
    }
}
