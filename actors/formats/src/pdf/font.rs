//! Fonts: the characters and the widths that the codes in the strings of a page stand for.

use std::cell::{OnceCell, RefCell};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;

use hayro_cmap::{BfString, CMap, CMapName, CidFamily, load_embedded};
use hayro_font::{
    CMapResolverFn, FontCache, FontGlyph, FontQuery, FontResolverFn, StandardFont, UNITS_PER_EM,
};
use hayro_syntax::object::{self, Array, Dict, Name, Stream};
use unicode_general_category::{GeneralCategory, get_general_category};
use unicode_normalization::UnicodeNormalization as _;

use crate::layout::UNKNOWN;

/// Longest text of one glyph. A longer one would let a small file grow without bounds.
const LETTER_BYTES_MAX: usize = 512;
/// Parts of the names of bold fonts, in lower case.
const BOLD: [&str; 6] = ["bold", "black", "heavy", "demi", "cmbx", "-medi"];

/// The meaning of one code.
#[derive(Clone, Debug)]
pub(super) struct Letter {
    pub(super) text: Rc<str>,
    /// Whether the font says so. Otherwise the text is a guess.
    pub(super) is_known: bool,
    /// Distance to the next glyph, in units of the font size.
    pub(super) advance: f64,
}

/// The fonts of a file, each loaded once.
pub(super) struct Fonts<'a> {
    programs: FontCache<'a>,
    substitutes: FontResolverFn,
    encodings: CMapResolverFn,
    /// The key is the address of the font's dictionary in the file, because a font need not have an object number.
    loaded: HashMap<*const u8, Option<Rc<Font<'a>>>>,
    fallback: OnceCell<Option<Rc<Font<'a>>>>,
}

impl<'a> Fonts<'a> {
    pub(super) fn new() -> Self {
        Self {
            programs: FontCache::new(),
            substitutes: Arc::new(|query| match query {
                FontQuery::Standard(font) => Some(font.get_font_data()),
                FontQuery::Fallback(font) => Some(font.pick_standard_font().get_font_data()),
            }),
            encodings: Arc::new(load_embedded),
            loaded: HashMap::new(),
            fallback: OnceCell::new(),
        }
    }

    pub(super) fn get(&mut self, dict: &Dict<'a>) -> Option<Rc<Font<'a>>> {
        let load = || {
            let glyphs = self.programs.font(dict, &self.substitutes, &self.encodings)?;
            Some(Font::new(glyphs, dict.clone()))
        };
        self.loaded.entry(dict.data().as_ptr()).or_insert_with(load).clone()
    }

    /// The font that viewers use in place of a missing one.
    pub(super) fn fallback(&self) -> Option<Rc<Font<'a>>> {
        let load = || {
            let glyphs = self.programs.standard_font(StandardFont::Helvetica, &self.substitutes)?;
            Some(Font::new(glyphs, Dict::empty()))
        };
        self.fallback.get_or_init(load).clone()
    }
}

pub(super) struct Font<'a> {
    pub(super) glyphs: hayro_font::Font<'a>,
    pub(super) is_bold: bool,
    dict: Dict<'a>,
    letters: RefCell<HashMap<u32, Letter>>,
    collection: OnceCell<Option<Collection>>,
    silent: OnceCell<HashSet<u32>>,
}

impl<'a> Font<'a> {
    fn new(glyphs: hayro_font::Font<'a>, dict: Dict<'a>) -> Rc<Self> {
        let name = dict
            .get::<Name<'_>>("BaseFont")
            .map(|name| name.as_str().to_lowercase())
            .unwrap_or_default();
        Rc::new(Self {
            glyphs,
            is_bold: BOLD.iter().any(|part| name.contains(part)),
            dict,
            letters: RefCell::default(),
            collection: OnceCell::new(),
            silent: OnceCell::new(),
        })
    }

    /// The meaning of a code that has `length` bytes.
    pub(super) fn letter(&self, code: u32, length: usize) -> Letter {
        self.letters.borrow_mut().entry(code).or_insert_with(|| self.look_up(code, length)).clone()
    }

    fn look_up(&self, code: u32, length: usize) -> Letter {
        let stated = match self.glyphs.glyph(self.glyphs.map_code(code), code) {
            FontGlyph::Outline(glyph) => glyph.as_unicode(),
            FontGlyph::Type3(glyph) => glyph.as_unicode(),
        };
        let of_collection = || {
            let collection = self.collection.get_or_init(|| Collection::of(&self.dict)).as_ref()?;
            let id = collection.encoding.lookup_cid_code(code, length as u8)?;
            plain(collection.characters.lookup_bf_string(id)?)
        };
        let known = stated.and_then(plain).or_else(of_collection);
        // Fonts with one byte for each glyph mostly keep the positions of ASCII.
        let guess = char::from_u32(code).filter(|guess| length == 1 && matches!(guess, ' '..='~'));
        let is_known = known.is_some() || guess == Some(' ');
        let is_silent = || self.silent.get_or_init(|| silent_codes(&self.dict)).contains(&code);
        let text =
            known.or_else(|| is_silent().then(String::new)).or_else(|| guess.map(String::from));
        let step = self.glyphs.code_advance(code) / f64::from(UNITS_PER_EM);
        Letter {
            text: text.as_deref().unwrap_or(UNKNOWN).into(),
            is_known,
            advance: step.x + step.y,
        }
    }
}

/// One of Adobe's collections of Chinese, Japanese or Korean characters. The library consults them only for fonts that
/// are not embedded.
struct Collection {
    encoding: CMap,
    characters: CMap,
}

impl Collection {
    fn of(font: &Dict<'_>) -> Option<Self> {
        let descendant = font.get::<Array<'_>>("DescendantFonts")?.iter::<Dict<'_>>().next()?;
        let system = descendant.get::<Dict<'_>>("CIDSystemInfo")?;
        let registry = system.get::<object::String<'_>>("Registry")?;
        let ordering = system.get::<object::String<'_>>("Ordering")?;
        let name = CidFamily::from_registry_ordering(&registry, &ordering).ucs2_cmap()?;
        let parse = |bytes: &[u8]| CMap::parse(bytes, load_embedded);
        let encoding = match font.get::<Name<'_>>("Encoding") {
            Some(name) => parse(load_embedded(CMapName::from_bytes(&name))?),
            None => parse(&font.get::<Stream<'_>>("Encoding")?.decoded_data().ok()?),
        };
        Some(Self { encoding: encoding?, characters: parse(load_embedded(name)?)? })
    }
}

/// The codes that the font maps to an empty text, because one glyph of their syllable or word has all its characters.
/// The library takes them for missing.
fn silent_codes(font: &Dict<'_>) -> HashSet<u32> {
    let map = font.get::<Stream<'_>>("ToUnicode").and_then(|map| map.decoded_data().ok());
    let code = |line: &str| {
        let digits = line.trim().strip_suffix("<>")?.trim().strip_prefix('<')?.strip_suffix('>')?;
        u32::from_str_radix(digits, 16).ok()
    };
    String::from_utf8_lossy(&map.unwrap_or_default()).lines().filter_map(code).collect()
}

fn plain(stated: BfString) -> Option<String> {
    match stated {
        BfString::Char(only) => typed(&only.to_string()),
        BfString::String(text) => typed(&text),
    }
}

/// The characters as a person types them, or `None` if one of them has no public meaning.
pub(super) fn typed(stated: &str) -> Option<String> {
    let mut text = String::new();
    for next in stated.chars() {
        match next {
            // Ligatures, the joined forms of Arabic letters, and radicals that look like ideographs.
            '\u{fb00}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}' | '\u{2f00}'..='\u{2fdf}' => {
                text.extend(next.nfkc().skip_while(|&part| part == ' '));
            }
            // The bullets of Word, in the fonts Symbol and Wingdings.
            '\u{f0b7}' | '\u{f0a7}' => text.push('•'),
            '\u{f020}' => text.push(' '),
            _ if next.is_whitespace() => text.push(' '),
            _ if next.is_control() || next == char::REPLACEMENT_CHARACTER => return None,
            _ if get_general_category(next) == GeneralCategory::PrivateUse => return None,
            _ => text.push(next),
        }
    }
    (text.len() <= LETTER_BYTES_MAX).then_some(text)
}
