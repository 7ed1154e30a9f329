//! The earlier revisions of a PDF. An update is appended to a file, so the objects that it replaces or deletes are
//! still there. Their strings and properties are hidden text, and their other content is unread.

use std::borrow::Cow;
use std::collections::HashSet;

use hayro_syntax::Pdf;
use hayro_syntax::object::{Name, Stream};
use memchr::memmem;

use super::objects::{Objects, Role};
use super::{streams, strings};
use crate::content::Content;

const PLACE: &str = "earlier revisions";
const REPLACED: &str = "replaced or deleted content is not read";
/// Most earlier revisions that are compared with the last one. Each costs a walk over its objects.
const REVISIONS_MAX: usize = 16;
/// Most unpacked data of all replaced streams.
const REPLACED_BYTES_MAX: usize = 32 << 20;
/// The keyword that ends each revision, and its length with the offset that follows it.
const END: &str = "startxref";
const END_BYTES: usize = 32;
/// A linearized file says so within this many bytes at its start.
const HEAD_BYTES: usize = 1_024;

/// Accounts for the text that only earlier revisions have. `last` has the objects of `pdf`.
pub(super) fn read(pdf: &Pdf, last: &Objects<'_>) -> Content {
    let file: &[u8] = pdf.data().as_ref();
    let ends = earlier_ends(file, last);
    if ends.is_empty() {
        return Content::default();
    }
    let mut account = Account {
        content: Content::default(),
        texts: last.texts.values().flatten().cloned().collect(),
        streams: last.streams.iter().map(Stream::raw_data).collect(),
        bytes_left: REPLACED_BYTES_MAX,
    };
    if ends.len() > REVISIONS_MAX {
        account.content.leave_out(PLACE, format_args!("only the first {REVISIONS_MAX} are read"));
    }
    let is_linearized = memmem::find(&file[..file.len().min(HEAD_BYTES)], b"/Linearized").is_some();
    for (number, end) in ends.into_iter().take(REVISIONS_MAX).enumerate() {
        let mut is_whole = false;
        if let Ok(earlier) = Pdf::new(file[..file.len().min(end + END_BYTES)].to_vec()) {
            let objects = Objects::of(&earlier);
            is_whole = objects.damaged <= last.damaged;
            account.add(&objects);
        }
        // The first table of a linearized file comes before the objects that it lists.
        let is_first_table = is_linearized && number == 0;
        if !is_whole && !is_first_table {
            account.content.leave_out(PLACE, REPLACED);
        }
    }
    account.content
}

/// The positions of the keywords that end the earlier revisions. A keyword in a stream belongs to a text or to an
/// attached file.
fn earlier_ends(file: &[u8], last: &Objects<'_>) -> Vec<usize> {
    let mut ends: Vec<_> = memmem::find_iter(file, END).collect();
    ends.pop();
    if ends.is_empty() {
        return ends;
    }
    let mut in_streams = HashSet::new();
    for stream in &last.streams {
        if let Cow::Borrowed(data) = stream.raw_data() {
            in_streams.extend(memmem::find_iter(data, END).map(|at| data[at..].as_ptr()));
        }
    }
    ends.retain(|&end| !in_streams.contains(&file[end..].as_ptr()));
    ends
}

struct Account<'a> {
    content: Content,
    /// The texts that a scan already has.
    texts: HashSet<String>,
    /// The data of the streams of the last revision.
    streams: HashSet<Cow<'a, [u8]>>,
    bytes_left: usize,
}

impl Account<'_> {
    fn add(&mut self, earlier: &Objects<'_>) {
        earlier.texts.values().flatten().for_each(|text| self.hide(text));
        for stream in &earlier.streams {
            let is_kept = self.streams.contains(&*stream.raw_data());
            if !is_kept && self.read_replaced(stream, earlier.role(stream)).is_none() {
                self.content.leave_out(PLACE, REPLACED);
            }
        }
    }

    /// Returns `None` if the stream may have text that stays unread.
    fn read_replaced(&mut self, stream: &Stream<'_>, role: Option<Role>) -> Option<()> {
        let text = match role? {
            Role::Attachment(_) => return None,
            Role::WithoutText => {
                let kind = stream.dict().get::<Name<'_>>("Subtype");
                return (kind.as_deref() != Some(b"Image")).then_some(());
            }
            // A filled form replaces the blank appearances of its fields.
            Role::Content | Role::Glyph => return is_blank(&self.unpack(stream)?).then_some(()),
            Role::Text(_) => strings::decode(&self.unpack(stream)?),
            Role::Xml(_) | Role::Xfa => strings::of_xml(&strings::decode(&self.unpack(stream)?)),
        };
        self.hide(&text);
        Some(())
    }

    fn unpack(&mut self, stream: &Stream<'_>) -> Option<Vec<u8>> {
        let bytes_max = std::mem::take(&mut self.bytes_left);
        let unpacked = streams::unpack(stream, bytes_max)?;
        self.bytes_left = bytes_max - unpacked.bytes.len();
        (!unpacked.is_damaged).then_some(unpacked.bytes)
    }

    fn hide(&mut self, text: &str) {
        if self.texts.insert(text.to_owned()) {
            self.content.hide(PLACE, text.to_owned());
        }
    }
}

/// Whether operators have neither a string nor an inline picture.
fn is_blank(operators: &[u8]) -> bool {
    memchr::memchr2(b'(', b'<', operators).is_none() && memmem::find(operators, b"BI").is_none()
}
