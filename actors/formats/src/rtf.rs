//! RTF: the body, then notes, headers and footers. The text of any group that is unknown is hidden.

pub(crate) mod fonts;
mod output;
mod tokens;
mod words;

use self::fonts::Fonts;
use self::output::{Output, Story};
use self::tokens::{Token, Tokens};
use self::words::{Destination, HIDDEN};
use crate::content::Content;
use crate::error::ReadError;
use crate::flow::{self, Position};
use crate::markup;
use crate::package::{Media, Review};
use crate::sink::Sink;

const DEPTH_MAX: usize = 512;

/// The settings that end with their group.
#[derive(Clone, Copy, Default)]
struct Group {
    destination: Destination,
    font: Option<i32>,
    position: Position,
    is_struck: bool,
    is_hidden: bool,
    is_deleted: bool,
    is_in_table: bool,
    outline: Option<usize>,
    /// Whether it is the label of a list item, which ends with a tab.
    is_label: bool,
    /// Number of bytes after `\u` that repeat the character for older programs.
    fallback_bytes: usize,
    /// Whether it is a part of a formula that ends with a parenthesis. Inner groups do not inherit this.
    is_operand: bool,
    /// The destination for `\ud`, which has the Unicode version of the text before it.
    unicode_destination: Option<Destination>,
}

#[derive(Default)]
struct Reader {
    group: Group,
    outer: Vec<Group>,
    fonts: Fonts,
    output: Output,
    /// Text that waits to be decoded, because a character may consist of several tokens.
    bytes: Vec<u8>,
    units: Vec<u16>,
    /// Bytes of a fallback that are still to come.
    skips: usize,
    /// Whether the last control word was `\*` at the start of a group. Elsewhere it only marks the next word.
    is_optional: bool,
    /// Whether the last token has opened a group.
    is_at_start: bool,
    /// The names of the styles, each with a semicolon after it.
    style_names: String,
    notes: u32,
    media: Media,
    review: Review,
    left_out: Content,
}

pub(crate) fn read(bytes: &[u8], sink: &mut Sink<'_>) -> Result<(), ReadError> {
    let mut reader = Reader::default();
    reader.group.destination = Destination::Hidden("text after the end");
    reader.group.fallback_bytes = 1;
    let start = memchr::memchr(b'{', bytes).unwrap_or(0);
    for token in Tokens(&bytes[start..]) {
        reader.take(token)?;
    }
    reader.decode();
    for name in reader.style_names.split(';').filter_map(markup::style_name) {
        reader.output.hide("styles", &format!("{}\n", name.trim()));
    }
    let mut content = reader.output.into_content();
    content.append(reader.left_out);
    reader.media.report(&mut content);
    if !reader.outer.is_empty() {
        content.leave_out("the end", "the file breaks off");
    }
    if let Some(page) = reader.fonts.unknown_page {
        content.leave_out(
            "characters outside of ASCII",
            format_args!("code page {page} is not supported"),
        );
    }
    reader.review.report(sink)?;
    sink.whole(content)
}

impl Reader {
    fn take(&mut self, token: Token<'_>) -> Result<(), ReadError> {
        let is_open = matches!(token, Token::Open);
        match token {
            Token::Text(bytes) => self.push_bytes(bytes),
            Token::Byte(byte) => self.push_bytes(&[byte]),
            Token::Control { word: "u", number: Some(unit) } => {
                if !self.bytes.is_empty() {
                    self.decode();
                }
                // Writers store the units above 32,767 as negative numbers.
                self.units.push(unit as u16);
                self.skips = self.group.fallback_bytes;
            }
            Token::Control { word, .. } if self.skips > 0 && words::character(word).is_some() => {
                self.skips -= 1
            }
            Token::Control { word, number } => {
                self.decode();
                self.control(word, number);
            }
            Token::Binary if self.group.destination == Destination::Nowhere => {}
            Token::Binary => self.left_out.leave_out("binary data", "its format is unknown"),
            Token::Open if self.outer.len() == DEPTH_MAX => return Err(ReadError::TooDeep),
            Token::Open => {
                self.decode();
                self.skips = 0;
                self.outer.push(self.group);
                self.group.is_operand = false;
            }
            Token::Close => self.close(),
        }
        self.is_at_start = is_open;
        Ok(())
    }

    fn close(&mut self) {
        self.decode();
        self.skips = 0;
        self.is_optional = false;
        if self.group.is_operand {
            self.write(")");
        }
        let Some(outer) = self.outer.pop() else { return };
        let left = std::mem::replace(&mut self.group, outer).destination;
        if left != outer.destination {
            self.output.leave(left);
        }
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        let (fallback, text) = bytes.split_at(self.skips.min(bytes.len()));
        self.skips -= fallback.len();
        // A long fallback could carry a sentence to the programs that ignore `\u`.
        if self.group.fallback_bytes > char::MAX.len_utf8() {
            self.output.hide(HIDDEN, &String::from_utf8_lossy(fallback));
        }
        if !text.is_empty() && !self.units.is_empty() {
            self.decode();
        }
        if !matches!(self.group.destination, Destination::Fonts | Destination::Nowhere) {
            return self.bytes.extend(text);
        }
        if self.group.destination == Destination::Fonts {
            self.fonts.name(text);
        }
        // Most bytes of a file are the digits of pictures, which have no spaces.
        if memchr::memchr(b' ', text).is_none() {
            return;
        }
        let name = String::from_utf8_lossy(text);
        if markup::is_prose(&name) {
            self.output.hide("styles", &format!("{name}\n"));
        }
    }

    fn decode(&mut self) {
        if self.bytes.is_empty() && self.units.is_empty() {
            return;
        }
        let text = self.fonts.decode(self.group.font, &self.bytes)
            + &String::from_utf16_lossy(&self.units);
        self.bytes.clear();
        self.units.clear();
        let is_name = self.group.destination == Destination::Styles;
        let symbols = self.fonts.symbols(self.group.font).filter(|_| !is_name);
        let Some(symbols) = symbols else { return self.write(&text) };
        // Other programs read the letters behind the symbols.
        self.output
            .hide("letters in symbol fonts", &text.replace(|code: char| !code.is_ascii(), ""));
        self.write(&symbols.decode(&text));
    }

    fn write(&mut self, text: &str) {
        let Group { destination, position, is_struck, is_hidden, is_deleted, is_label, .. } =
            self.group;
        if let Destination::Hidden(part) = destination {
            return self.output.hide(part, text);
        }
        if destination == Destination::Styles {
            return self.style_names.push_str(text);
        }
        match self.output.story(destination) {
            Some(story) if is_hidden || is_deleted => story.hide(text),
            Some(story) if is_label && text == "\t" => story.show(position, is_struck, " "),
            Some(story) if is_label => story.show(position, is_struck, text.trim_start()),
            Some(story) => story.show(position, is_struck, text),
            None => {}
        }
    }

    fn control(&mut self, word: &str, number: Option<i32>) {
        let is_optional = std::mem::replace(&mut self.is_optional, word == "*" && self.is_at_start);
        if let Some(destination) = words::destination(word) {
            self.enter(word, destination);
        } else if self.group.destination == Destination::Fonts && !is_optional {
            self.fonts.describe(word, number.unwrap_or(0));
        } else if let Some(unicode) = self.group.unicode_destination.filter(|_| word == "ud") {
            self.group.destination = unicode;
            // The group around it gets the same destination, so that its end leaves the paragraph open.
            self.outer.last_mut().into_iter().for_each(|outer| outer.destination = unicode);
        } else if is_optional && !words::is_wrapper(word) {
            self.enter(word, Destination::Hidden(HIDDEN));
        } else if let Some(character) = words::character(word) {
            self.write(character);
        } else if let Some(operator) = words::operator(word) {
            self.write(operator);
            self.group.is_operand = true;
        } else {
            self.format(word, number);
        }
    }

    fn enter(&mut self, word: &str, destination: Destination) {
        let is_visible = self.output.story(self.group.destination).is_some();
        let is_read = !matches!(self.group.destination, Destination::Styles | Destination::Nowhere);
        match word {
            "pict" if is_read => self.media.pictures += 1,
            "objdata" => {
                self.left_out.leave_out("embedded objects", "OLE objects in RTF are not read")
            }
            "annotation" => self.review.comments += 1,
            _ => {}
        }
        // A text box in a hidden group stays hidden, and a style has only a name. Pictures have descriptions.
        if is_visible || self.output.story(destination).is_none() && (is_read || word == "sv") {
            self.output.begin(destination);
            self.group.destination = destination;
            self.group.is_in_table = false;
        }
    }

    fn format(&mut self, word: &str, number: Option<i32>) {
        let group = &mut self.group;
        let is_on = number != Some(0);
        match word {
            "rtf" if self.outer.len() == 1 => group.destination = Destination::Body,
            "upr" => {
                group.unicode_destination =
                    Some(std::mem::replace(&mut group.destination, Destination::Hidden(HIDDEN)))
            }
            "uc" => group.fallback_bytes = usize::try_from(number.unwrap_or(1)).unwrap_or(1),
            "f" => group.font = number,
            "v" => group.is_hidden = is_on,
            "deleted" => {
                group.is_deleted = is_on;
                self.review.deletions += usize::from(is_on);
            }
            "revised" => self.review.insertions += usize::from(is_on),
            "strike" | "striked" => group.is_struck = is_on,
            "super" if is_on => group.position = Position::Raised,
            "sub" if is_on => group.position = Position::Lowered,
            "super" | "sub" | "nosupersub" => group.position = Position::Normal,
            "plain" => {
                *group = Group {
                    font: None,
                    position: Position::Normal,
                    is_struck: false,
                    is_hidden: false,
                    is_deleted: false,
                    ..*group
                };
            }
            "listtext" | "pntext" => group.is_label = true,
            "pard" => {
                group.is_in_table = false;
                group.outline = None;
            }
            "outlinelevel" => group.outline = number.and_then(|level| level.try_into().ok()),
            "intbl" => group.is_in_table = true,
            "chftn" => self.mark_note(),
            "line" => self.write("\n"),
            "par" | "sect" | "page" | "column" | "nestrow" => {
                let Group { is_in_table, outline, .. } = *group;
                self.end(|story| {
                    story.set_outline(outline);
                    story.end_paragraph(is_in_table);
                });
            }
            "cell" => self.end(Story::end_cell),
            "row" => self.end(Story::end_row),
            _ => self.fonts.set(word, number.unwrap_or(0)),
        }
    }

    /// Writes the number of a footnote. It comes first in the text and then again in the note.
    fn mark_note(&mut self) {
        self.notes += u32::from(self.group.destination != Destination::Note);
        let position = std::mem::take(&mut self.group.position);
        self.write(&flow::mark(&self.notes.to_string()));
        self.group.position = position;
    }

    /// Ends a paragraph, a cell or a row, unless this end is hidden.
    fn end(&mut self, end: impl FnOnce(&mut Story)) {
        match self.output.story(self.group.destination) {
            Some(story) if !self.group.is_hidden && !self.group.is_deleted => end(story),
            Some(_) | None => self.write("\n"),
        }
    }
}
