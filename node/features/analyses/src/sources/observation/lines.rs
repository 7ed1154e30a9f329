//! Finds the format of a line of text. Formats with a fixed start come first, as a client can imitate the others.

use std::borrow::Cow;

use serde_json::{Map, Value};

use super::draft::Draft;
use super::{Format, access, addresses, error_logs, events, logins, sshd, syslog};
use crate::sources::event::{Login, Place};

/// Enough for a program's JSON inside of Docker's inside of a shipper's.
const INNER_OBJECTS_MAX: u8 = 2;

/// A line without byte order mark, line end, NULs and colour codes.
pub(super) fn clean(line: &str) -> Cow<'_, str> {
    let line = line.trim_matches(['\u{feff}', '\0', '\r', '\n', ' ', '\t']);
    if !line.contains('\x1b') && !line.contains('\0') {
        return line.into();
    }
    let mut parts = line.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.trim_start_matches(|next: char| next.is_ascii_digit() || next == ';');
        plain.push_str(end.strip_prefix(['m', 'K']).unwrap_or(part));
    }
    plain.retain(|next| next != '\0');
    plain.into()
}

pub(super) fn object(line: &str) -> Option<Map<String, Value>> {
    line.starts_with('{').then(|| serde_json::from_str(line).ok())?
}

/// Reads a clean line. `program` is its writer if a JSON event names one, else empty.
pub(super) fn read(draft: &mut Draft<'_>, line: &str, program: &str) {
    let entry = syslog::split(line, draft.clock);
    draft.time = entry.time.or(draft.time);
    if entry.program.is_some() {
        draft.format = Format::Syslog;
    }
    let repeated = repeated(entry.message).unwrap_or(Repeated { times: 1, message: entry.message });
    if let Some(format) = read_message(draft, repeated.message, entry.program.unwrap_or(program)) {
        draft.format = format;
    } else {
        // The whole line, because the words that looked like a header may be something else.
        draft.add_text(Place::Message, line);
    }
    if let Some(Login::Failed { times, .. }) = &mut draft.event.login {
        *times = times.saturating_mul(repeated.times);
    }
}

fn read_message(draft: &mut Draft<'_>, message: &str, program: &str) -> Option<Format> {
    if draft.inner_objects < INNER_OBJECTS_MAX
        && let Some(fields) = object(message)
    {
        draft.inner_objects += 1;
        draft.format = Format::Json;
        events::read(draft, &fields);
        return Some(draft.format);
    }
    let format = sshd::read(draft, message, program)
        .or_else(|| error_logs::read(draft, message))
        .or_else(|| access::read(draft, message))
        .or_else(|| firewall(draft, message, program));
    if format.is_none()
        && let Some(attempt) = logins::find(message, program)
    {
        attempt.record(draft);
    }
    format
}

/// rsyslog's summary of equal messages.
struct Repeated<'a> {
    times: u32,
    message: &'a str,
}

fn repeated(message: &str) -> Option<Repeated<'_>> {
    let (times, rest) = message.strip_prefix("message repeated ")?.split_once(" times: [")?;
    Some(Repeated {
        times: times.parse().ok()?,
        message: rest.strip_suffix(']').unwrap_or(rest).trim(),
    })
}

fn firewall(draft: &mut Draft<'_>, message: &str, program: &str) -> Option<Format> {
    if !matches!(program, "" | "kernel" | "ulogd") || !message.contains(" SRC=") {
        return None;
    }
    draft.event.address = Some(addresses::parse(word_after(message, " SRC=")?)?);
    // Late replies and the host's own packets go to many ports, and would look like a scan.
    let is_call =
        !["IN= ", " ACK ", " RST ", " PROTO=ICMP", "UDP SPT=53 ", "UDP SPT=123 ", "UDP SPT=443 "]
            .iter()
            .any(|mark| message.contains(mark));
    draft.event.port =
        word_after(message, " DPT=").filter(|_| is_call).and_then(|port| port.parse().ok());
    draft.add_text(Place::Message, message);
    Some(Format::Firewall)
}

/// The word after the first `label`.
pub(super) fn word_after<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.split_once(label)?.1.split([' ', ',']).next()
}
