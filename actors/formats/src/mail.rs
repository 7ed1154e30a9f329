//! Mail: the headers, the text and the attachments of a message. In a mailbox each message is a document.

use std::io::BufRead;

use mail_parser::mailbox::mbox::MessageIterator;
use mail_parser::{
    Encoding, Header, HeaderName, HeaderValue, Message, MessageParser, MessagePart,
    MimeHeaders as _, PartType,
};

use crate::content::Content;
use crate::error::ReadError;
use crate::html;
use crate::sink::{Document, Sink};

/// The line before each message of a mailbox begins like this.
const SEPARATOR: &[u8] = b"From ";
/// Headers that only programs write. A note that begins with "From:" and "Subject:" has none of them.
const TELLING: [&str; 5] =
    ["content-transfer-encoding", "content-type", "message-id", "mime-version", "received"];
/// Headers that a mail program shows.
const SHOWN: [HeaderName<'static>; 5] =
    [HeaderName::From, HeaderName::To, HeaderName::Cc, HeaderName::Date, HeaderName::Subject];

/// Headers with ids that programs draw at random.
const GENERATED: [HeaderName<'static>; 6] = [
    HeaderName::ContentId,
    HeaderName::ContentType,
    HeaderName::InReplyTo,
    HeaderName::MessageId,
    HeaderName::Received,
    HeaderName::References,
];
/// Fewest digits of a serial number.
const SERIAL_DIGITS: usize = 9;

/// Whether a file begins with the headers of a mail, or with a mailbox.
pub(crate) fn begins(head: &[u8]) -> bool {
    let lines = head.split(|&byte| byte == b'\n').skip(usize::from(is_mailbox(head)));
    let mut headers = 0;
    let mut is_telling = false;
    for line in lines.take_while(|line| !line.trim_ascii().is_empty()) {
        if line.starts_with(b" ") || line.starts_with(b"\t") {
            continue;
        }
        let name = memchr::memchr(b':', line).map(|colon| &line[..colon]);
        let is_name = |name: &&[u8]| {
            name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
        };
        let Some(name) = name.filter(is_name) else { break };
        headers += 1;
        is_telling |= TELLING.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()));
    }
    is_telling && headers > 1
}

pub(crate) fn is_mailbox(head: &[u8]) -> bool {
    head.starts_with(SEPARATOR)
}

pub(crate) fn read(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let content = content(bytes, sink)?;
    sink.whole(content)
}

pub(crate) fn read_mailbox(file: impl BufRead, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    for message in MessageIterator::new(file) {
        let message = message.map_err(|error| ReadError::damaged("mailbox", error))?;
        let content = content(message.contents(), sink).map(|mut content| {
            content.hide("headers", message.from().to_owned());
            content
        });
        sink.row(content, Document::default())?;
    }
    Ok(())
}

fn content(bytes: &[u8], sink: &Sink<'_>) -> Result<Content, ReadError> {
    let message = MessageParser::default().parse(bytes);
    let message = message.ok_or_else(|| ReadError::damaged("mail", "it has no headers"))?;
    let mut content = Content::default();
    let mut ranges = Vec::new();
    for (number, part) in message.parts.iter().enumerate() {
        for header in &part.headers {
            let line = format!("{}: {}", header.name(), value(header, bytes));
            let line = if GENERATED.contains(&header.name) { without_serials(&line) } else { line };
            match number == 0 && SHOWN.contains(&header.name) {
                true => content.show("headers", line),
                false => content.hide("headers", line),
            }
            ranges.push(header.offset_field as usize..header.offset_end as usize);
        }
        if !part.is_multipart() {
            content.append(body(&message, number, part, sink));
            ranges.push(part.offset_body as usize..part.offset_end as usize);
        }
    }
    // A mail program shows none of the text between the parts.
    ranges.sort_by_key(|range| range.start);
    ranges.push(bytes.len()..bytes.len());
    let mut done = 0;
    for range in ranges {
        let between = bytes.get(done..range.start).unwrap_or_default();
        let between = String::from_utf8_lossy(between);
        let lines = between.trim().lines().map(|line| match line.starts_with("--") {
            true => without_serials(line),
            false => line.to_owned(),
        });
        content.hide("between the parts", lines.collect::<Vec<_>>().join("\n"));
        done = done.max(range.end);
    }
    Ok(content)
}

/// A part that has no parts of its own.
fn body(message: &Message<'_>, number: usize, part: &MessagePart<'_>, sink: &Sink<'_>) -> Content {
    let id = number as u32;
    // The library lists the plain text here too, unless it has an HTML form.
    let is_shown = message.html_body.contains(&id);
    let is_body = is_shown || message.text_body.contains(&id);
    let name = part.attachment_name().map_or_else(|| format!("part {number}"), str::to_owned);
    let mut content = match &part.body {
        PartType::Text(text) if is_body => Content::of("body", text.trim().to_owned()),
        PartType::Html(page) if is_body => html::content(page).unwrap_or_else(|error| {
            let mut content = Content::default();
            content.leave_out(&name, error);
            content
        }),
        // The library's own slice of a message ends before the text after its last part.
        PartType::Message(_) if part.encoding == Encoding::None => {
            let range = part.offset_body as usize..part.offset_end as usize;
            sink.nested(&name, message.raw_message.get(range).unwrap_or_default())
        }
        PartType::Message(decoded) => sink.nested(&name, &decoded.raw_message),
        PartType::Text(_)
        | PartType::Html(_)
        | PartType::Binary(_)
        | PartType::InlineBinary(_)
        | PartType::Multipart(_) => sink.nested(&name, part.contents()),
    };
    if part.is_encoding_problem {
        content.leave_out(&name, "it breaks off or its encoding is damaged");
    } else if part.text_contents().is_some_and(|text| text.contains(char::REPLACEMENT_CHARACTER)) {
        content.leave_out(&name, "some characters could not be decoded");
    }
    // A mail program shows the HTML form of a text. The plain form may be a stub, or tell a model something else.
    if is_body && !is_shown { content.into_hidden() } else { content }
}

/// Leaves out long numbers, because one in ten random ones passes the check of a card number.
pub(crate) fn without_serials(line: &str) -> String {
    let runs = line.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let kept = runs.filter(|run| run.len() < SERIAL_DIGITS || !run[0].is_ascii_digit());
    kept.map(String::from_utf8_lossy).collect()
}

/// The decoded value of a header.
fn value(header: &Header<'_>, bytes: &[u8]) -> String {
    let raw =
        bytes.get(header.offset_start as usize..header.offset_end as usize).unwrap_or_default();
    if let HeaderValue::ContentType(kind) = &header.value {
        // Names of files have an encoding of their own.
        let attributes = kind.attributes().into_iter().flatten();
        let encoded =
            attributes.filter(|_| raw.contains(&b'*')).map(|one| format!(" {}", one.value));
        return decoded(raw) + &encoded.collect::<String>();
    }
    decoded(raw)
}

/// Unfolds the lines of a header and decodes its encoded words.
fn decoded(raw: &[u8]) -> String {
    let mut stream = mail_parser::parsers::MessageStream::new(raw);
    let value = stream.parse_unstructured().into_text();
    value.map_or_else(|| String::from_utf8_lossy(raw).trim().to_owned(), String::from)
}
