//! The MSG files of Outlook: the headers, the text and the attachments of a message, as for other mail.

use std::io::{Cursor, Read as _};

use cfb::CompoundFile;
use encoding_rs::{Encoding, UTF_8, UTF_16LE, WINDOWS_1252};
use mail_parser::DateTime;

use crate::content::Content;
use crate::error::ReadError;
use crate::rtf::fonts;
use crate::sink::Sink;
use crate::{html, text};

/// The stream that only this format has. It holds the properties of a fixed size.
pub(crate) const STREAM: &str = "__properties_version1.0";
/// The bytes before the properties in that stream, by its owner.
const TOP_HEAD_BYTES: usize = 32;
const EMBEDDED_HEAD_BYTES: usize = 24;
const PART_HEAD_BYTES: usize = 8;
const FORWARDS_MAX: usize = 4;
/// The seconds from 1601, when the time of Windows begins, to 1970.
const UNIX_EPOCH_S: i64 = 11_644_473_600;

/// The numbers of properties in MS-OXPROPS.
mod property {
    pub(super) const SUBJECT: u16 = 0x0037;
    pub(super) const SUBMIT_TIME: u16 = 0x0039;
    pub(super) const TRANSPORT_HEADERS: u16 = 0x007d;
    pub(super) const RECIPIENT_TYPE: u16 = 0x0c15;
    pub(super) const SENDER_NAME: u16 = 0x0c1a;
    /// The address of SMTP comes before that of Exchange.
    pub(super) const SENDER_ADDRESSES: [u16; 2] = [0x5d01, 0x0c1f];
    pub(super) const ADDRESSES: [u16; 2] = [0x39fe, 0x3003];
    pub(super) const BODY: u16 = 0x1000;
    pub(super) const RTF: u16 = 0x1009;
    pub(super) const HTML: u16 = 0x1013;
    pub(super) const NAME: u16 = 0x3001;
    pub(super) const DATA: u16 = 0x3701;
    pub(super) const FILE_NAMES: [u16; 3] = [0x3707, 0x3704, NAME];
    pub(super) const INTERNET_CODE_PAGE: u16 = 0x3fde;
    pub(super) const CODE_PAGE: u16 = 0x3ffd;
}

pub(crate) type Container<'a> = CompoundFile<Cursor<&'a [u8]>>;

struct Reader<'a> {
    file: Container<'a>,
    /// That of the strings that are not in Unicode, if the message names it.
    encoding: Option<&'static Encoding>,
}

pub(crate) fn read(file: Container<'_>, sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let content = Reader { file, encoding: None }.message("", 0, sink);
    sink.whole(content)
}

impl Reader<'_> {
    fn message(&mut self, folder: &str, depth: usize, sink: &Sink<'_>) -> Content {
        let head = if depth == 0 { TOP_HEAD_BYTES } else { EMBEDDED_HEAD_BYTES };
        let [own, of_html] = [property::CODE_PAGE, property::INTERNET_CODE_PAGE]
            .map(|id| fonts::encoding(self.number(folder, head, id)? as i32));
        self.encoding = own.or_else(|| of_html.filter(|&encoding| encoding != UTF_8));
        let mut content = self.headers(folder, head);
        content.append(self.body(folder, of_html, sink));
        for attachment in self.folders(folder, "__attach") {
            let name = property::FILE_NAMES.into_iter().find_map(|id| self.string(&attachment, id));
            let name = name.unwrap_or_else(|| "attachment".to_owned());
            let forwarded = path(&attachment, property::DATA, 0x000d);
            if let Some(bytes) = self.binary(&attachment, property::DATA) {
                content.append(sink.nested(&name, &bytes));
            } else if !self.file.is_stream(format!("{forwarded}/{STREAM}")) {
                content.leave_out(name, "embedded objects and links are not read");
            } else if depth == FORWARDS_MAX {
                content.leave_out(name, ReadError::TooDeep);
            } else {
                content.append(self.message(&forwarded, depth + 1, sink));
            }
        }
        content
    }

    fn headers(&mut self, folder: &str, head: usize) -> Content {
        let mut recipients = [Vec::new(), Vec::new(), Vec::new()];
        for recipient in self.folders(folder, "__recip") {
            let kind =
                self.number(&recipient, PART_HEAD_BYTES, property::RECIPIENT_TYPE).unwrap_or(1) & 3;
            recipients[kind.max(1) as usize - 1].push(self.person(
                &recipient,
                property::NAME,
                property::ADDRESSES,
            ));
        }
        let [to, copies, blind_copies] = recipients.map(|all| all.join(", "));
        let sent = self.number(folder, head, property::SUBMIT_TIME);
        let date = sent.map(|ticks| {
            DateTime::from_timestamp((ticks / 10_000_000) as i64 - UNIX_EPOCH_S).to_rfc822()
        });
        let shown = [
            ("From", self.person(folder, property::SENDER_NAME, property::SENDER_ADDRESSES)),
            ("To", to),
            ("Cc", copies),
            ("Date", date.unwrap_or_default()),
            ("Subject", self.string(folder, property::SUBJECT).unwrap_or_default()),
        ];
        let mut content = Content::default();
        for (name, value) in shown.into_iter().filter(|(_, value)| !value.is_empty()) {
            content.show("headers", format!("{name}: {value}"));
        }
        content.hide("headers", blind_copies);
        let transport = self.string(folder, property::TRANSPORT_HEADERS).unwrap_or_default();
        content.hide("headers", crate::mail::without_serials(&transport));
        content
    }

    fn person(&mut self, folder: &str, name: u16, addresses: [u16; 2]) -> String {
        let name = self.string(folder, name).unwrap_or_default();
        match addresses
            .into_iter()
            .filter_map(|id| self.string(folder, id))
            .find(|it| it.contains('@'))
        {
            Some(address) if name.is_empty() || name == address => address,
            Some(address) => format!("{name} <{address}>"),
            None => name,
        }
    }

    /// Outlook shows the HTML form of a text. Its form in RTF is often that HTML in a wrapper.
    fn body(
        &mut self,
        folder: &str,
        encoding: Option<&'static Encoding>,
        sink: &Sink<'_>,
    ) -> Content {
        let plain = self
            .string(folder, property::BODY)
            .map(|text| Content::of("body", text.replace("\r\n", "\n")));
        let page = self.binary(folder, property::HTML).map(|bytes| decoded(bytes, encoding));
        let page = page
            .or_else(|| self.string(folder, property::HTML))
            .and_then(|page| html::content(&page).ok());
        if let Some(mut page) = page.filter(|page| page.has_text(false)) {
            page.append(plain.unwrap_or_default().into_hidden());
            return page;
        }
        // The library expects a whole header.
        let packed = self.binary(folder, property::RTF).filter(|packed| packed.len() >= 16);
        let mut rich = Content::default();
        match packed
            .filter(|_| plain.is_none() || sink.options.with_hidden)
            .map(|it| compressed_rtf::decompress_rtf(&it))
        {
            Some(Ok(rtf)) => {
                rich = sink.nested("body", &Vec::from_iter(rtf.chars().map(|byte| byte as u8)))
            }
            Some(Err(error)) => rich.leave_out("body", ReadError::damaged("RTF", error)),
            None => {}
        }
        let Some(mut plain) = plain else { return rich };
        plain.append(rich.into_hidden());
        plain
    }

    fn folders(&self, parent: &str, prefix: &str) -> Vec<String> {
        let entries = self.file.read_storage(format!("{parent}/")).into_iter().flatten();
        let wanted = entries.filter(|entry| entry.is_storage() && entry.name().starts_with(prefix));
        wanted.map(|entry| format!("{parent}/{}", entry.name())).collect()
    }

    fn string(&mut self, folder: &str, id: u16) -> Option<String> {
        let text = match self.stream(&path(folder, id, 0x001f)) {
            Some(bytes) => UTF_16LE.decode(&bytes).0.into_owned(),
            None => decoded(self.stream(&path(folder, id, 0x001e))?, self.encoding),
        };
        Some(text.trim_end_matches('\0').trim().to_owned()).filter(|text| !text.is_empty())
    }

    fn binary(&mut self, folder: &str, id: u16) -> Option<Vec<u8>> {
        self.stream(&path(folder, id, 0x0102))
    }

    /// A property has its type, its number, flags, and a value of eight bytes.
    fn number(&mut self, folder: &str, head: usize, id: u16) -> Option<u64> {
        let properties = self.stream(&format!("{folder}/{STREAM}"))?;
        let found = properties
            .get(head..)?
            .as_chunks::<16>()
            .0
            .iter()
            .find(|it| it[2..4] == id.to_le_bytes())?;
        Some(u64::from_le_bytes(*found.last_chunk()?))
    }

    fn stream(&mut self, path: &str) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file.open_stream(path).ok()?.read_to_end(&mut bytes).ok()?;
        Some(bytes)
    }
}

fn path(folder: &str, id: u16, kind: u16) -> String {
    format!("{folder}/__substg1.0_{id:04X}{kind:04X}")
}

fn decoded(mut bytes: Vec<u8>, encoding: Option<&'static Encoding>) -> String {
    bytes.pop_if(|last| *last == 0);
    let named = encoding.and_then(|encoding| text::decode_as(encoding, &bytes).ok());
    let found = named.or_else(|| text::decode(bytes.clone()).ok());
    found.map_or_else(|| WINDOWS_1252.decode(&bytes).0.into_owned(), |text| text.content)
}
