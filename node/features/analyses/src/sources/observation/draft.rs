//! An observation while it is read, with the limits on its texts and notes.

use api::analyses::IgnoredField;

use super::times::{Clock, DAY_MS, Stamp};
use super::{Format, Kind, Observation};
use crate::sources::event::{Event, Login, Place};

pub(super) const NAME_BYTES_MAX: usize = 64;
pub(super) const TEXT_BYTES_MAX: usize = 64 << 10;
/// Several times the limit of one text, so that a long field leaves room for the others.
const ALL_TEXTS_BYTES_MAX: usize = 256 << 10;
const IGNORED_MAX: usize = 20;
/// A clock that is ahead by less is merely inexact, and needs no hint about its zone.
const SKEW_MS: u64 = 60_000;

/// The parts of an observation that are known so far.
pub(super) struct Draft<'a> {
    pub(super) clock: &'a Clock,
    pub(super) time: Option<Stamp>,
    pub(super) numbers: Vec<(String, f64)>,
    pub(super) event: Event,
    pub(super) format: Format,
    /// JSON objects that were found inside of messages.
    pub(super) inner_objects: u8,
    kind: Kind,
    ignored: Vec<IgnoredField>,
    text_bytes: usize,
}

impl<'a> Draft<'a> {
    pub(super) fn new(kind: Kind, format: Format, clock: &'a Clock) -> Self {
        Self {
            clock,
            time: None,
            numbers: Vec::new(),
            event: Event::default(),
            format,
            inner_objects: 0,
            kind,
            ignored: Vec::new(),
            text_bytes: 0,
        }
    }

    pub(super) fn ignore(&mut self, field: &str, reason: &'static str) {
        if self.ignored.len() == IGNORED_MAX {
            return;
        }
        let field = cut(field, NAME_BYTES_MAX).replace(char::is_control, "?");
        let note = IgnoredField { field, reason: reason.to_owned() };
        if !self.ignored.contains(&note) {
            self.ignored.push(note);
        }
    }

    /// The part of a text that is judged.
    pub(super) fn limit<'t>(&mut self, field: &str, text: &'t str) -> &'t str {
        let room = ALL_TEXTS_BYTES_MAX.saturating_sub(self.text_bytes);
        if text.len().min(TEXT_BYTES_MAX) > room {
            self.ignore(field, "makes the texts longer than 256 KiB; the rest was not judged");
        } else if text.len() > TEXT_BYTES_MAX {
            self.ignore(field, "is longer than 64 KiB; the rest was not judged");
        }
        let judged = cut(text, room.min(TEXT_BYTES_MAX));
        self.text_bytes += judged.len();
        judged
    }

    pub(super) fn add_text(&mut self, place: Place, text: &str) {
        if is_given(text) {
            self.event.texts.push((place, text.to_owned()));
        }
    }

    /// The client chooses the name, so it may hold an attack too.
    pub(super) fn set_user(&mut self, name: &str) {
        if is_given(name) {
            self.event.user = Some(cut(name, NAME_BYTES_MAX).to_owned());
            self.add_text(Place::Value, name);
        }
    }

    pub(super) fn finish(mut self, original: String) -> Observation {
        if matches!(self.event.login, Some(Login::Failed { .. })) && self.event.address.is_none() {
            self.ignore("src_ip", "a failed login needs an IP address to be counted with others");
        }
        let now = self.clock.now;
        let at = match self.time {
            // Cutting these would put hours of a log into one moment, as a false burst.
            Some(Stamp::Local(at)) if self.kind == Kind::Threat && at <= now.plus_ms(DAY_MS) => at,
            // A time in the future would count as days of history and end the learning of the source.
            Some(Stamp::Local(at) | Stamp::Exact(at)) => at.min(now),
            None => now,
        };
        if matches!(self.time, Some(Stamp::Local(given)) if given > now.plus_ms(SKEW_MS)) {
            self.ignore("at", "is in the future and has no offset; name the log's time_zone");
        }
        Observation {
            kind: self.kind,
            at,
            has_time: self.time.is_some(),
            numbers: self.numbers,
            event: Event { original, ..self.event },
            ignored: self.ignored,
            format: self.format,
        }
    }
}

/// Logs write a dash for a missing value.
pub(super) fn is_given(text: &str) -> bool {
    !matches!(text, "" | "-")
}

pub(super) fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
