//! The parts of a PDF that its pages do not show. Each is hidden text or unread.

use hayro_syntax::Pdf;
use hayro_syntax::object::Stream;
use memchr::memmem;

use super::gaps::Gap;
use super::interpreter::{self, Shared};
use super::objects::{Objects, Role};
use super::{revisions, streams, strings};
use crate::content::Content;
use crate::error::ReadError;
use crate::sink::Sink;

/// Most unpacked data of one such part, and of all of them.
const PART_MIB_MAX: usize = 32;
const PARTS_MIB_MAX: usize = 256;
const ONLY_SCANNED: &str = "only a scan reads it";

/// Reads all that the pages in `shared` have left.
pub(super) fn read<'a>(pdf: &'a Pdf, shared: &mut Shared<'a>, sink: &Sink<'_>) -> Content {
    let objects = Objects::of(pdf);
    let mut parts = Parts { content: Content::default(), bytes_left: PARTS_MIB_MAX << 20, sink };
    for (&place, texts) in &objects.texts {
        parts.content.hide(place, texts.join("\n"));
    }
    if objects.damaged > 0 {
        parts.content.leave_out("objects", format_args!("{} are damaged", objects.damaged));
    }
    for stream in &objects.streams {
        parts.stream(stream, objects.role(stream), shared);
    }
    if sink.options.with_hidden {
        parts.content.append(revisions::read(pdf, &objects));
    }
    parts.content
}

struct Parts<'s, 'o> {
    content: Content,
    bytes_left: usize,
    sink: &'s Sink<'o>,
}

impl Parts<'_, '_> {
    fn stream<'a>(&mut self, stream: &Stream<'a>, role: Option<Role>, shared: &mut Shared<'a>) {
        let is_drawn = shared.drawn.contains(&stream.obj_id());
        let is_scan = self.sink.options.with_hidden;
        match role {
            Some(Role::WithoutText) => {}
            Some(Role::Content) | None if is_drawn => {}
            Some(Role::Attachment(name)) if !is_scan => self.content.leave_out(name, ONLY_SCANNED),
            Some(Role::Xfa) if !is_scan => self.content.leave_out("XFA form", ONLY_SCANNED),
            Some(Role::Glyph | Role::Text(_) | Role::Xml(_)) if !is_scan => {}
            Some(Role::Attachment(name)) => {
                let bytes = self.unpack(&name, stream);
                self.content.append(self.sink.nested(&name, &bytes).into_hidden());
            }
            Some(Role::Text(place)) => {
                let text = strings::decode(&self.unpack(place, stream));
                self.content.hide(place, text);
            }
            Some(Role::Xml(place)) => self.xml(place, stream),
            Some(Role::Xfa) => self.xml("XFA form", stream),
            Some(Role::Content) => self.unused(stream, shared),
            Some(Role::Glyph) => {
                if memmem::find(&self.unpack("fonts", stream), b"Tf").is_some() {
                    self.unused(stream, shared);
                }
            }
            None => {
                if !self.unpack("objects", stream).trim_ascii().is_empty() {
                    self.content.leave_out("objects", "data of an unknown kind");
                }
            }
        }
    }

    fn xml(&mut self, place: &str, stream: &Stream<'_>) {
        let xml = strings::decode(&self.unpack(place, stream));
        self.content.hide(place, strings::of_xml(&xml));
    }

    /// Reads patterns, masks, the other states of annotations, and content that no page refers to.
    fn unused<'a>(&mut self, stream: &Stream<'a>, shared: &mut Shared<'a>) {
        const PLACE: &str = "content outside of the pages";
        if self.unpack(PLACE, stream).is_empty() {
            return;
        }
        match interpreter::unused(stream, shared) {
            Ok(canvas) => {
                let drawn = canvas.finish();
                self.content.hide(PLACE, drawn.visible.text.into_text());
                self.content.hide(PLACE, drawn.hidden);
                drawn.gaps.into_iter().for_each(|gap| self.content.leave_out(PLACE, gap));
            }
            Err(error) => self.content.leave_out(PLACE, error),
        }
    }

    /// Reports a stream that is damaged or too large, and returns the data that can be read.
    fn unpack(&mut self, name: &str, stream: &Stream<'_>) -> Vec<u8> {
        let bytes_max = self.bytes_left.min(PART_MIB_MAX << 20);
        let Some(unpacked) = streams::unpack(stream, bytes_max) else {
            let error = if bytes_max == self.bytes_left {
                ReadError::too_large(PARTS_MIB_MAX as u64, "MiB outside of the pages")
            } else {
                ReadError::too_large(PART_MIB_MAX as u64, "MiB")
            };
            self.bytes_left -= bytes_max;
            self.content.leave_out(name, error);
            return Vec::new();
        };
        self.bytes_left -= unpacked.bytes.len();
        if unpacked.is_damaged {
            self.content.leave_out(name, Gap::Damaged);
        }
        unpacked.bytes
    }
}
