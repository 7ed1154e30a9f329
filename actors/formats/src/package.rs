//! The entries of an Office or `OpenDocument` file that the reader of its format leaves over. Invariant: each entry
//! is hidden text, is unread, or is of a kind that holds no text.

use std::collections::HashSet;
use std::io::{Read, Seek};

use crate::archive::Archive;
use crate::content::{Content, Joined, Unread};
use crate::error::ReadError;
use crate::markup;
use crate::sink::Sink;
use crate::xml::{Tree, is_among};

pub(crate) const PICTURES: &str = "avif bmp emf emz eps gif heic ico jfif jp2 jpeg jpg pct pict png svg svm tif tiff wdp webp wmf wmz";
pub(crate) const RECORDINGS: &str =
    "aac avi m4a m4v mov mp3 mp4 mpeg mpg oga ogg ogv opus wav webm wma wmv";
pub(crate) const FONTS: &str = "eot fntdata odttf otf ttc ttf woff woff2";
const CHANGES_NOTE: &str = "open tracked changes are read as accepted";
const COMMENTS_NOTE: &str = "comments are left out";
const HIDDEN_NOTE: &str = "hidden text is left out";

/// The kinds of entries by the beginning of their path, in lower case and without the folder of the application.
/// The first match counts.
const KINDS: [(Kind, &str); 15] = [
    (
        Kind::Known,
        "[content_types].xml mimetype meta-inf/ _xmlsignatures/ configurations2/ layout-cache",
    ),
    (
        Kind::Known,
        "theme/ fonttable websettings presprops viewprops tablestyles printersettings/ calcchain",
    ),
    (Kind::Known, "charts/style charts/colors diagrams/layout diagrams/quickstyle diagrams/colors"),
    (
        Kind::Known,
        "customxml/itemprops revisioninfo changesinfos/ featurepropertybag/ intelligence",
    ),
    (Kind::Macros, "vba basic/ scripts/ dialogs/ macrosheets/ activex/"),
    (Kind::Hidden("comments"), "comment threadedcomments/ people persons/ authors"),
    (
        Kind::Hidden("properties"),
        "docprops/ docmetadata/ meta.xml manifest.rdf metadata tags/ webextensions/",
    ),
    (Kind::Hidden("custom XML"), "customxml/ customui/ xmlmaps"),
    (Kind::Hidden("charts"), "charts/ chartsheets/"),
    (Kind::Hidden("diagrams"), "diagrams/"),
    (Kind::Hidden("drawings"), "drawings/ ctrlprops/ dialogsheets/"),
    (Kind::Hidden("hidden slides"), "slides/"),
    (Kind::Hidden("speaker notes"), "notesslides/"),
    (
        Kind::Hidden("templates"),
        "slidelayouts/ slidemasters/ notesmasters/ handoutmasters/ glossary/ numbering",
    ),
    (
        Kind::Hidden("other parts"),
        "header footer footnotes endnotes worksheets/ workbook sharedstrings tables/ pivot externallinks/ \
         connections querytables/ richdata/ slicer timeline namedsheetviews/ revisions/ volatiledependencies",
    ),
];

#[derive(Clone, Copy)]
enum Kind {
    /// Themes, fonts, thumbnails and the like.
    Known,
    /// XML with text, and the name of its part.
    Hidden(&'static str),
    /// A style sheet, and the name of its part. That of `OpenDocument` includes headers and footers.
    Styles(&'static str),
    Links,
    Embedded,
    Picture,
    Recording,
    Macros,
    Unknown,
}

/// A file while the reader of its format works on it. It hands out each entry once, so that many links to one entry
/// cannot multiply the text or the work.
pub(crate) struct Package<'a, R> {
    pub(crate) archive: &'a mut Archive<R>,
    pub(crate) content: Content,
    pub(crate) with_hidden: bool,
    opened: HashSet<String>,
}

impl<'a, R: Read + Seek> Package<'a, R> {
    pub(crate) fn new(archive: &'a mut Archive<R>, sink: &Sink<'_>) -> Self {
        let with_hidden = sink.options.with_hidden;
        Self { archive, content: Content::default(), with_hidden, opened: HashSet::new() }
    }

    /// Takes an entry out of the final account. Returns whether it was still in there.
    pub(crate) fn claim(&mut self, name: &str) -> bool {
        self.opened.insert(name.to_owned())
    }

    /// The XML of an entry, which the caller passes to [`Self::close`] later. A damaged entry is unread.
    pub(crate) fn open(&mut self, name: &str) -> Option<Tree> {
        if !self.claim(name) {
            return None;
        }
        self.archive.tree(name).map_err(|error| self.content.leave_out(name, error)).ok()
    }

    /// Adds all text that the reader has not taken from the tree as hidden text.
    pub(crate) fn close(&mut self, part: &str, tree: &Tree) {
        if self.with_hidden {
            self.content.hide(part, markup::all(tree));
        }
    }

    /// The lines of an entry that is a file of any format.
    pub(crate) fn nested(&mut self, name: &str, sink: &Sink<'_>) -> Option<String> {
        if !self.claim(name) {
            return None;
        }
        let bytes =
            self.archive.bytes(name).map_err(|error| self.content.leave_out(name, error)).ok()?;
        let Joined { text, unread, .. } = sink.nested(name, &bytes).join(self.with_hidden);
        unread.into_iter().for_each(|Unread { part, reason }| self.content.leave_out(part, reason));
        (!text.is_empty()).then(|| text + "\n")
    }

    pub(crate) fn is_claimed(&self, name: &str) -> bool {
        self.opened.contains(name)
    }

    /// Adds the [`account`] of the other entries, and passes the document on.
    pub(crate) fn finish(mut self, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        self.content.append(account(self.archive, sink, |name| self.opened.contains(name)));
        sink.whole(self.content)
    }
}

/// The marks of a review that are open in a document.
#[derive(Default)]
pub(crate) struct Review {
    pub(crate) insertions: usize,
    pub(crate) deletions: usize,
    pub(crate) comments: usize,
    pub(crate) hidden_runs: usize,
}

impl Review {
    /// The entry for a note of [`Self::report`], where the output has no notes.
    pub(crate) fn unread(note: String) -> Option<Unread> {
        let parts = [
            (CHANGES_NOTE, "tracked changes"),
            (COMMENTS_NOTE, "comments"),
            (HIDDEN_NOTE, "hidden text"),
        ];
        let (_, part) = parts.into_iter().find(|(start, _)| note.starts_with(start))?;
        Some(Unread { part: part.to_owned(), reason: note })
    }

    /// Says how the text differs from the document. A scan reads both versions and the comments, so it needs no note.
    pub(crate) fn report(&self, sink: &mut Sink<'_>) -> Result<(), ReadError> {
        if sink.options.with_hidden {
            return Ok(());
        }
        if self.insertions + self.deletions > 0 {
            let insertions = counted(self.insertions, "insertion");
            let deletions = counted(self.deletions, "deletion");
            sink.note(format!("{CHANGES_NOTE}: {insertions}, {deletions}"))?;
        }
        if self.comments > 0 {
            sink.note(format!("{COMMENTS_NOTE}: {}", self.comments))?;
        }
        if self.hidden_runs > 0 {
            sink.note(format!("{HIDDEN_NOTE}: {}", counted(self.hidden_runs, "run")))?;
        }
        Ok(())
    }
}

/// Accounts for all entries that the caller has not read. All their text is hidden, so it is only unpacked for a scan.
pub(crate) fn account(
    archive: &mut Archive<impl Read + Seek>,
    sink: &Sink<'_>,
    is_read: impl Fn(&str) -> bool,
) -> Content {
    let mut content = Content::default();
    let mut media = Media::default();
    for name in archive.names().to_vec() {
        if is_read(&name) || archive.is_blank(&name) {
            continue;
        }
        match kind(&name) {
            Kind::Known => {}
            Kind::Picture => media.pictures += 1,
            Kind::Recording => media.recordings += 1,
            Kind::Macros => content.leave_out("macros", "macros and controls are not read"),
            Kind::Unknown => content.leave_out(&name, UNKNOWN),
            kind @ (Kind::Hidden(_) | Kind::Styles(_) | Kind::Links | Kind::Embedded) => {
                if sink.options.with_hidden {
                    match hidden(archive, sink, &name, kind) {
                        Ok(part) => content.append(part.into_hidden()),
                        Err(error) => content.leave_out(&name, error),
                    }
                }
            }
        }
    }
    media.report(&mut content);
    content
}

/// The reason for an entry of an unknown kind.
pub(crate) const UNKNOWN: &str = "this kind of part is not read";

/// Counts pictures and recordings, so that each kind is one entry of `unread`.
#[derive(Default)]
pub(crate) struct Media {
    pub(crate) pictures: usize,
    pub(crate) recordings: usize,
}

impl Media {
    pub(crate) fn report(&self, content: &mut Content) {
        if self.pictures > 0 {
            content.leave_out(counted(self.pictures, "picture"), "text in pictures needs OCR");
        }
        if self.recordings > 0 {
            content
                .leave_out(counted(self.recordings, "recording"), "sound and video are not read");
        }
    }
}

/// A number with its noun, such as `2 pictures`.
fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn hidden(
    archive: &mut Archive<impl Read + Seek>,
    sink: &Sink<'_>,
    name: &str,
    kind: Kind,
) -> Result<Content, ReadError> {
    if matches!(kind, Kind::Embedded) {
        return Ok(sink.nested(name, &archive.bytes(name)?));
    }
    let tree = archive.tree(name)?;
    if let Kind::Hidden(part) = kind {
        return Ok(Content::of(part, markup::all(&tree)));
    }
    if let Kind::Styles(part) = kind {
        return Ok(Content::of(part, markup::of_styles(&tree)));
    }
    let external = tree.top().all("Relationship").filter(|link| link.has("TargetMode", "External"));
    let targets: Vec<_> = external.filter_map(|link| link.attribute("Target")).collect();
    Ok(Content::of("links", targets.join("\n")))
}

fn kind(name: &str) -> Kind {
    let name = name.to_ascii_lowercase().replace('\\', "/");
    let name = name.trim_start_matches('/');
    let in_application =
        ["word/", "xl/", "ppt/"].iter().find_map(|folder| name.strip_prefix(folder));
    let path = in_application.unwrap_or(name);
    let file = path.rsplit('/').next().unwrap_or(path);
    let ending = file.rsplit('.').next().unwrap_or(file);
    let is_xml = is_among("xml vml rdf", ending);
    let begins =
        |beginnings: &str| beginnings.split_whitespace().any(|start| path.starts_with(start));
    match KINDS.iter().find(|(_, beginnings)| begins(beginnings)).map(|(kind, _)| *kind) {
        _ if ending == "rels" => Kind::Links,
        _ if begins("docprops/thumbnail thumbnails/") || is_among(FONTS, ending) => Kind::Known,
        _ if begins("pictures/ objectreplacements/") || is_among(PICTURES, ending) => Kind::Picture,
        _ if is_among(RECORDINGS, ending) => Kind::Recording,
        Some(Kind::Hidden(_)) if !is_xml => Kind::Unknown,
        // LibreOffice writes these lists of libraries also without a macro.
        Some(Kind::Macros) if file.ends_with("-lc.xml") || file.ends_with("-lb.xml") => Kind::Known,
        Some(kind) => kind,
        None if in_application.is_some() && is_xml && begins("styles") => Kind::Styles("styles"),
        None if name == "word/settings.xml" => Kind::Hidden("properties"),
        None if file == "settings.xml" => Kind::Known,
        None if file == "styles.xml" => Kind::Styles("headers and footers"),
        None if begins("object") && is_xml => Kind::Hidden("embedded objects"),
        None if begins("embeddings/ object") => Kind::Embedded,
        None if begins("media/") => Kind::Picture,
        None => Kind::Unknown,
    }
}
