//! Reads text from files and stdin in any encoding, for all commands. Invariant: input that cannot be read is
//! refused, never passed on as something else.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use unicode_general_category::{GeneralCategory, get_general_category};

pub(crate) mod formats;
#[cfg(test)]
mod tests;

const UTF_32LE_MARK: [u8; 4] = [0xff, 0xfe, 0, 0];
const UTF_32BE_MARK: [u8; 4] = [0, 0, 0xfe, 0xff];
/// One in so many characters may be unusual in texts. UTF-8 without zeros is hardly ever anything else, and some
/// records are separated by control characters.
const STRANGE_ONE_IN: usize = 4;
/// The same limit for bytes that are more likely not to be text.
const STRANGE_ONE_IN_DOUBT: usize = 20;

/// A text, and the encoding that it had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Text {
    pub content: String,
    /// The encoding, if it is not valid UTF-8.
    pub encoding: Option<String>,
}

/// Why a file cannot be used as text.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("larger than {0} bytes")]
    TooLarge(u64),
    #[error("not text but {0}")]
    Format(&'static str),
    #[error("not text")]
    Binary,
    #[error("not text in {0}")]
    Encoding(&'static str),
}

/// Reads the text of a file, or of stdin for `-`, in any encoding.
pub fn read(path: &Path, bytes_max: u64) -> Result<Text, TextError> {
    decode(bytes(path, bytes_max)?)
}

/// Reads at most `bytes_max` bytes from a file, or from stdin for `-`.
pub fn bytes(path: &Path, bytes_max: u64) -> Result<Vec<u8>, TextError> {
    let mut bytes = Vec::new();
    if path == Path::new("-") {
        io::stdin().lock().take(bytes_max + 1).read_to_end(&mut bytes)?;
    } else {
        File::open(path)?.take(bytes_max + 1).read_to_end(&mut bytes)?;
    }
    if bytes.len() as u64 > bytes_max {
        return Err(TextError::TooLarge(bytes_max));
    }
    Ok(bytes)
}

/// Decodes by the byte order mark, or else by content.
pub fn decode(bytes: Vec<u8>) -> Result<Text, TextError> {
    if let Some(text) = marked(&bytes) {
        return text;
    }
    let bytes = match String::from_utf8(bytes) {
        Ok(content) if !content.contains('\0') && is_text(&content, STRANGE_ONE_IN) => {
            return sound(content, None);
        }
        Ok(content) => content.into_bytes(),
        Err(error) => error.into_bytes(),
    };
    if let Some(format) = formats::packed(&bytes) {
        return Err(TextError::Format(format));
    }
    // Fields of a fixed width may leave a few zeros in a text.
    if let Ok(content) = str::from_utf8(&bytes)
        && is_text(content, STRANGE_ONE_IN_DOUBT)
    {
        return sound(content.to_owned(), None);
    }
    if let Some(text) = utf_16(&bytes) {
        return Ok(text);
    }
    if bytes.iter().any(|byte| is_control(*byte)) {
        return Err(TextError::Binary);
    }
    damaged_utf_8(&bytes).map_or_else(|| legacy(&bytes), Ok)
}

/// Decodes in the given encoding; a byte order mark takes precedence.
pub(crate) fn decode_as(encoding: &'static Encoding, bytes: &[u8]) -> Result<Text, TextError> {
    if let Some(text) = marked(bytes) {
        return text;
    }
    // In some encodings every byte is a letter, so binary formats are recognized first.
    if let Some(format) = formats::packed(bytes) {
        return Err(TextError::Format(format));
    }
    let (content, damaged) = encoding.decode_without_bom_handling(bytes);
    if damaged || !is_text(&content, STRANGE_ONE_IN_DOUBT) {
        return Err(TextError::Encoding(encoding.name()));
    }
    sound(content.into_owned(), None)
}

/// The text after a byte order mark, if there is one.
fn marked(bytes: &[u8]) -> Option<Result<Text, TextError>> {
    let (name, content) = if let Some(rest) = bytes.strip_prefix(&UTF_32LE_MARK) {
        ("UTF-32LE", utf_32(rest, u32::from_le_bytes))
    } else if let Some(rest) = bytes.strip_prefix(&UTF_32BE_MARK) {
        ("UTF-32BE", utf_32(rest, u32::from_be_bytes))
    } else {
        let (encoding, length) = Encoding::for_bom(bytes)?;
        if encoding == UTF_8 {
            return Some(decode(bytes[length..].to_vec()));
        }
        let (content, _) = encoding.decode_without_bom_handling(&bytes[length..]);
        (encoding.name(), content.into_owned())
    };
    if !is_text(&content, STRANGE_ONE_IN_DOUBT) {
        return Some(Err(TextError::Binary));
    }
    Some(sound(content, Some(name)))
}

/// A text that was certainly decoded correctly, unless it is the source of a document.
fn sound(content: String, encoding: Option<&str>) -> Result<Text, TextError> {
    match formats::written(content.as_bytes()) {
        Some(format) => Err(TextError::Format(format)),
        None => Ok(Text { content, encoding: encoding.map(str::to_owned) }),
    }
}

fn utf_32(bytes: &[u8], number: fn([u8; 4]) -> u32) -> String {
    let (characters, rest) = bytes.as_chunks::<4>();
    let read = characters.iter().map(|bytes| char::from_u32(number(*bytes)));
    let cut = (!rest.is_empty()).then_some(None);
    read.chain(cut).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
}

/// Decodes UTF-16 without a byte order mark. Line ends, spaces and ASCII letters have a zero on one side of each
/// pair.
fn utf_16(bytes: &[u8]) -> Option<Text> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let zeros = |side: usize| pairs.iter().filter(|pair| pair[side] == 0).count();
    let first = zeros(0);
    let second = zeros(1);
    // Two ASCII letters look like one character of UTF-16: a few zeros must not turn a whole text into other
    // characters.
    let letters = bytes.iter().filter(|byte| byte.is_ascii_alphabetic() || **byte == b' ').count();
    if first + second == 0 || !rest.is_empty() || letters * 3 > bytes.len() * 2 {
        return None;
    }
    let likely = if second >= first { [UTF_16LE, UTF_16BE] } else { [UTF_16BE, UTF_16LE] };
    likely.into_iter().find_map(|encoding| {
        let content = encoding.decode_without_bom_handling_and_without_replacement(bytes)?;
        // In the wrong byte order, a line end or a comma is not a character.
        let content = Some(content).filter(|content| content.chars().all(is_used))?;
        Some(Text { content: content.into_owned(), encoding: Some(encoding.name().to_owned()) })
    })
}

fn is_text(content: &str, strange_one_in: usize) -> bool {
    let strange = content.chars().filter(|c| *c == char::REPLACEMENT_CHARACTER || !is_used(*c));
    let bound = content.chars().count().max(strange_one_in);
    strange.count() * strange_one_in <= bound
}

fn is_used(character: char) -> bool {
    let none = [GeneralCategory::PrivateUse, GeneralCategory::Unassigned];
    match u8::try_from(character) {
        Ok(byte) => !is_control(byte),
        Err(_) => !none.contains(&get_general_category(character)),
    }
}

/// Bytes that do not occur in texts, in any encoding whose letters have no zeros. Ends of lines and pages, the
/// end-of-file of DOS and the colours of a terminal are not among them.
fn is_control(byte: u8) -> bool {
    matches!(byte, 0..=6 | 14..=25 | 28..=31 | 127)
}

/// Decodes UTF-8 in which a few bytes are damaged: more letters must be readable than not.
fn damaged_utf_8(bytes: &[u8]) -> Option<Text> {
    let mut read = 0;
    let mut damaged = 0;
    for chunk in bytes.utf8_chunks() {
        read += chunk.valid().chars().filter(|c| !c.is_ascii()).count();
        damaged += usize::from(!chunk.invalid().is_empty());
    }
    let content = || String::from_utf8_lossy(bytes).into_owned();
    let encoding = || format!("UTF-8, damaged in {damaged} places");
    (read > damaged).then(|| Text { content: content(), encoding: Some(encoding()) })
}

/// Decodes one of the encodings that were used before UTF-8, guessed by letters that are frequent together.
fn legacy(bytes: &[u8]) -> Result<Text, TextError> {
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    let encoding = detector.guess(None, Utf8Detection::Deny);
    let content = encoding.decode_without_bom_handling_and_without_replacement(bytes);
    let content = content.ok_or(TextError::Binary)?;
    // A letter that is in no word is more likely a sign, such as the pound before a price.
    let mut words = content.split(|next: char| !next.is_alphabetic());
    if encoding.is_single_byte() && words.all(|word| word.is_ascii() || word.chars().count() == 1) {
        let (western, _) = WINDOWS_1252.decode_without_bom_handling(bytes);
        return sound(western.into_owned(), Some(WINDOWS_1252.name()));
    }
    sound(content.into_owned(), Some(encoding.name()))
}
