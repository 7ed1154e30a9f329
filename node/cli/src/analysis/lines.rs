//! Splits a log into lines with bounded memory. Reading may go on after the end, because a log grows.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Decoder, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::bufread::MultiGzDecoder;

pub(super) const LINE_BYTES_MAX: usize = 64 << 10;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const SNIFFED_BYTES: usize = 512;
const ESCAPE: u8 = 0x1b;

#[derive(Default)]
pub(super) struct Line {
    pub(super) text: String,
    pub(super) is_cut: bool,
}

pub(super) struct Lines {
    reader: Box<dyn BufRead>,
    decoder: Decoder,
    decoded: String,
    /// The bytes of `decoded` that are in lines already.
    used: usize,
    partial: Line,
}

impl Lines {
    /// Detects the compression and the encoding. A binary file is `InvalidData`.
    pub(super) fn new(reader: impl Read + 'static) -> io::Result<Self> {
        let mut reader: Box<dyn BufRead> = Box::new(BufReader::new(reader));
        if reader.fill_buf()?.starts_with(&GZIP_MAGIC) {
            reader = Box::new(BufReader::new(MultiGzDecoder::new(reader)));
        }
        let head = reader.fill_buf()?;
        let head = &head[..head.len().min(SNIFFED_BYTES)];
        let encoding = encoding_of(head);
        if encoding == UTF_8 && is_binary(head) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "is binary, not a log of text"));
        }
        let decoder = encoding.new_decoder();
        Ok(Self { reader, decoder, decoded: String::new(), used: 0, partial: Line::default() })
    }

    /// The next line that has its newline.
    pub(super) fn read(&mut self) -> io::Result<Option<Line>> {
        loop {
            let rest = &self.decoded[self.used..];
            if let Some((end, _)) = rest.split_once('\n') {
                self.partial.append(end);
                self.used += end.len() + 1;
                return Ok(Some(self.take_partial().unwrap_or_default()));
            }
            self.partial.append(rest);
            self.decoded.clear();
            self.used = 0;
            let bytes = self.reader.fill_buf()?;
            if bytes.is_empty() {
                return Ok(None);
            }
            self.decoded.reserve(self.decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(0));
            let (_, read, _) = self.decoder.decode_to_string(bytes, &mut self.decoded, false);
            self.reader.consume(read);
        }
    }

    /// The text after the last newline.
    pub(super) fn take_partial(&mut self) -> Option<Line> {
        let mut line = std::mem::take(&mut self.partial);
        line.text.truncate(line.text.trim_end_matches('\r').len());
        (!line.text.is_empty()).then_some(line)
    }
}

impl Line {
    fn append(&mut self, text: &str) {
        if self.is_cut {
            return;
        }
        // A writer that keeps its position after a truncation leaves zeros before its next line.
        let text = if self.text.is_empty() { text.trim_start_matches('\0') } else { text };
        let end = text.floor_char_boundary(LINE_BYTES_MAX - self.text.len());
        self.text.push_str(&text[..end]);
        self.is_cut = end < text.len();
    }
}

fn encoding_of(head: &[u8]) -> &'static Encoding {
    match head {
        [0xff, 0xfe, ..] | [b'\t'..=b'~', 0, b'\t'..=b'~', 0, ..] => UTF_16LE,
        [0xfe, 0xff, ..] | [0, b'\t'..=b'~', 0, b'\t'..=b'~', ..] => UTF_16BE,
        _ => UTF_8,
    }
}

fn is_binary(head: &[u8]) -> bool {
    let content = head.iter().copied().skip_while(|byte| *byte == 0);
    let mut first_line = content.take_while(|byte| *byte != b'\n');
    let controls = head.iter().filter(|byte| matches!(**byte, 1..=8 | 14..=31) && **byte != ESCAPE);
    // A tenth of the bytes of compressed data are such control codes.
    first_line.any(|byte| byte == 0) || controls.count() > 4 + head.len() / 25
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(bytes: &[u8], expected: &[&str]) {
        let mut lines = Lines::new(io::Cursor::new(bytes.to_vec())).unwrap();
        let texts = std::iter::from_fn(|| lines.read().unwrap()).map(|line| line.text);
        assert_eq!(texts.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn marks_and_encodings_leave_the_same_lines() {
        check(b"\xef\xbb\xbfab\r\n\nc\xff\nhalf", &["ab", "", "c\u{fffd}"]);
        check(b"\xff\xfea\0b\0\r\0\n\0", &["ab"]);
        check(b"\0a\0b\0\n", &["ab"]);
    }

    #[test]
    fn the_zeros_that_a_truncation_leaves_are_skipped() {
        check(format!("{}ab\n", "\0".repeat(100_000)).as_bytes(), &["ab"]);
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        let text = format!("{}\nab\n", "€".repeat(LINE_BYTES_MAX));
        check(text.as_bytes(), &[&"€".repeat(LINE_BYTES_MAX / 3), "ab"]);
    }
}
