//! The fonts of an RTF file, which decide the characters that its bytes stand for.

use std::collections::HashMap;

use encoding_rs::{Encoding, WINDOWS_1252};

use crate::symbols::Symbols;

/// The character sets of fonts, each with its code page.
const CHARSETS: [(i32, i32); 16] = [
    (77, 10_000),
    (128, 932),
    (129, 949),
    (130, 1361),
    (134, 936),
    (136, 950),
    (161, 1253),
    (162, 1254),
    (163, 1258),
    (177, 1255),
    (178, 1256),
    (186, 1257),
    (204, 1251),
    (222, 874),
    (238, 1250),
    (254, 437),
];

#[derive(Default)]
pub(super) struct Fonts {
    by_number: HashMap<i32, Font>,
    /// The font that the table is describing.
    described: i32,
    default: i32,
    code_page: Option<i32>,
    /// A code page that is unknown and was needed.
    pub(super) unknown_page: Option<i32>,
}

#[derive(Default)]
struct Font {
    name: String,
    code_page: Option<i32>,
    symbols: Option<Symbols>,
}

impl Fonts {
    /// Takes a control word of the head of the file.
    pub(super) fn set(&mut self, word: &str, number: i32) {
        match word {
            "deff" => self.default = number,
            "ansicpg" => self.code_page = Some(number).filter(|page| *page != 0),
            "mac" => self.code_page = Some(10_000),
            "pc" => self.code_page = Some(437),
            "pca" => self.code_page = Some(850),
            _ => {}
        }
    }

    /// Takes a control word of the font table.
    pub(super) fn describe(&mut self, word: &str, number: i32) {
        let code_page = match word {
            "f" => return self.described = number,
            "fcharset" => {
                CHARSETS.iter().find(|(charset, _)| *charset == number).map(|(_, page)| *page)
            }
            "cpg" => Some(number),
            _ => return,
        };
        self.by_number.entry(self.described).or_default().code_page = code_page;
    }

    /// Takes text of the font table.
    pub(super) fn name(&mut self, bytes: &[u8]) {
        let font = self.by_number.entry(self.described).or_default();
        font.name.push_str(String::from_utf8_lossy(bytes).trim_matches(';'));
        if bytes.contains(&b';') {
            font.symbols = Symbols::of_font(&std::mem::take(&mut font.name));
        }
    }

    pub(super) fn symbols(&self, font: Option<i32>) -> Option<Symbols> {
        self.by_number.get(&font.unwrap_or(self.default))?.symbols
    }

    /// The characters of bytes in a font. Those of a symbol font are its codes.
    pub(super) fn decode(&mut self, font: Option<i32>, bytes: &[u8]) -> String {
        if bytes.is_ascii() || self.symbols(font).is_some() {
            return bytes.iter().copied().map(char::from).collect();
        }
        let own = self.by_number.get(&font.unwrap_or(self.default)).and_then(|font| font.code_page);
        let page = own.or(self.code_page).unwrap_or(1252);
        let encoding = encoding(page).unwrap_or_else(|| {
            self.unknown_page = Some(page);
            WINDOWS_1252
        });
        encoding.decode_without_bom_handling(bytes).0.into_owned()
    }
}

/// The encoding of a code page of Windows.
pub(crate) fn encoding(code_page: i32) -> Option<&'static Encoding> {
    let label = match code_page {
        866 => "ibm866",
        932 => "shift_jis",
        936 => "gbk",
        949 => "euc-kr",
        950 => "big5",
        10_000 => "macintosh",
        10_007 => "x-mac-cyrillic",
        20_866 => "koi8-r",
        28_591..=28_605 => &format!("iso-8859-{}", code_page - 28_590),
        50_220..=50_222 => "iso-2022-jp",
        65_001 => "utf-8",
        _ => &format!("windows-{code_page}"),
    };
    Encoding::for_label(label.as_bytes())
}
