//! Walks over all objects of a PDF, whether or not a page uses them. It collects their strings, and finds out the
//! purpose of each stream from the key that refers to it.

use std::collections::{BTreeMap, HashMap, HashSet};

use hayro_syntax::Pdf;
use hayro_syntax::object::{Dict, MaybeRef, Name, Object, ObjectIdentifier, Stream};
use memchr::memmem;

use super::layers::references;
use super::strings;

/// Most levels of dictionaries and arrays within one object.
const DEPTH_MAX: usize = 64;
/// Keys whose strings are identifiers, dates or settings. They count as text only if they have a sentence.
const TECHNICAL: [&str; 24] = [
    "CharSet",
    "CheckSum",
    "CreationDate",
    "D",
    "DA",
    "DS",
    "Dest",
    "FontFamily",
    "ID",
    "Lang",
    "LastModified",
    "Limits",
    "M",
    "ModDate",
    "NM",
    "Names",
    "O",
    "OE",
    "Ordering",
    "Panose",
    "Perms",
    "Registry",
    "U",
    "UE",
];

/// The purpose of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Operators that draw.
    Content,
    /// Operators that draw one glyph of a font.
    Glyph,
    Attachment(String),
    /// Plain text, with the name of its place.
    Text(&'static str),
    Xml(&'static str),
    Xfa,
    /// Fonts, colours, the structure of the file, and images, which the pages report.
    WithoutText,
}

/// The strings and streams of a file.
#[derive(Default)]
pub(super) struct Objects<'a> {
    /// The distinct strings, by the name of their place.
    pub(super) texts: BTreeMap<&'static str, Vec<String>>,
    pub(super) streams: Vec<Stream<'a>>,
    /// Number of objects that cannot be parsed or are nested too deeply.
    pub(super) damaged: usize,
    roles: HashMap<ObjectIdentifier, Role>,
    seen: HashSet<String>,
}

/// The position of a value in its object.
#[derive(Clone, Copy)]
struct Position {
    place: &'static str,
    is_technical: bool,
    depth: usize,
}

impl<'a> Objects<'a> {
    pub(super) fn of(pdf: &'a Pdf) -> Self {
        // macOS and iText list unused numbers as objects at the offset 0.
        let entries = [b"0000000000 00000 n", b"0000000000 65536 n"];
        let unused =
            entries.iter().flat_map(|entry| memmem::find_iter(pdf.data().as_ref(), entry)).count();
        let mut objects = Self { damaged: pdf.len().saturating_sub(unused), ..Self::default() };
        for object in pdf.objects() {
            objects.damaged = objects.damaged.saturating_sub(1);
            objects.visit(object, Position { place: "properties", is_technical: false, depth: 0 });
        }
        objects
    }

    /// Returns `None` for a stream of an unknown kind.
    pub(super) fn role(&self, stream: &Stream<'_>) -> Option<Role> {
        let dict = stream.dict();
        let kind = dict.get::<Name<'_>>("Subtype").or_else(|| dict.get("Type"));
        let has = |keys: &[&str]| keys.iter().any(|key| dict.contains_key(key));
        self.roles.get(&stream.obj_id()).cloned().or_else(|| match kind.as_deref() {
            Some(b"XML" | b"Metadata") => Some(Role::Xml("properties")),
            Some(b"Image" | b"ObjStm" | b"XRef" | b"CMap") => Some(Role::WithoutText),
            _ if has(&["BBox"]) || kind.as_deref() == Some(b"Form") => Some(Role::Content),
            // Functions, shadings, colour profiles, font programs, and the hints of a linearized file.
            _ if has(&["FunctionType", "ShadingType", "N", "Length1", "S"]) => {
                Some(Role::WithoutText)
            }
            _ => None,
        })
    }

    fn visit(&mut self, object: Object<'a>, mut position: Position) {
        position.depth += 1;
        match object {
            _ if position.depth > DEPTH_MAX => self.damaged += 1,
            Object::String(string) => self.string(&string, position),
            // A name can hold any bytes, and the value of a field may be one.
            Object::Name(name) if name.contains(&b' ') => {
                self.string(&name, Position { is_technical: true, ..position });
            }
            Object::Dict(dict) => self.dict(&dict, position),
            Object::Stream(stream) => {
                self.dict(stream.dict(), position);
                self.streams.push(stream);
            }
            Object::Array(array) => {
                let first = array.raw_iter().next();
                let is_palette = matches!(first, Some(MaybeRef::NotRef(Object::Name(name))) if &*name == b"Indexed");
                for item in array.raw_iter() {
                    match item {
                        MaybeRef::NotRef(Object::String(_)) if is_palette => {}
                        MaybeRef::NotRef(item) => self.visit(item, position),
                        MaybeRef::Ref(id) if is_palette => {
                            self.assign(id.into(), Role::WithoutText)
                        }
                        MaybeRef::Ref(_) => {}
                    }
                }
            }
            Object::Name(_) | Object::Null(_) | Object::Boolean(_) | Object::Number(_) => {}
        }
    }

    fn dict(&mut self, dict: &Dict<'a>, outer: Position) {
        let is_signature = dict.contains_key("ByteRange");
        for (key, value) in dict.entries() {
            self.assign_roles(dict, &key);
            // The author chooses the keys of custom properties.
            if key.contains(&b' ') {
                self.string(&key, Position { is_technical: true, ..outer });
            }
            let is_certificate = is_signature && matches!(&*key, b"Contents" | b"Cert");
            if let MaybeRef::NotRef(value) = value
                && !is_certificate
                && !matches!(value, Object::Number(_))
            {
                let place = place(dict, &key).unwrap_or(outer.place);
                let is_technical = TECHNICAL.contains(&key.as_str());
                self.visit(value, Position { place, is_technical, ..outer });
            }
        }
    }

    fn string(&mut self, bytes: &[u8], position: Position) {
        let text = strings::decode(bytes);
        let is_control = |next: &char| next.is_control() && !next.is_whitespace();
        let is_binary = text.chars().any(|next| is_control(&next));
        let is_text = !(position.is_technical || is_binary) || strings::has_prose(&text);
        if is_text && !text.trim().is_empty() && self.seen.insert(text.clone()) {
            let printable = text.chars().filter(|next| !is_control(next)).collect();
            self.texts.entry(position.place).or_default().push(printable);
        }
    }

    fn assign_roles(&mut self, dict: &Dict<'a>, key: &[u8]) {
        let role = match key {
            b"Contents" => Role::Content,
            b"CharProcs" => Role::Glyph,
            b"EF" => {
                let name = strings::at(dict, "UF").or_else(|| strings::at(dict, "F"));
                Role::Attachment(name.unwrap_or_else(|| "attachment".to_owned()))
            }
            b"JS" => Role::Text("scripts"),
            b"V" | b"DV" => Role::Text("form fields"),
            b"RC" | b"RV" => Role::Xml("annotations"),
            b"Metadata" => Role::Xml("properties"),
            b"XFA" => Role::Xfa,
            b"FontFile" | b"FontFile2" | b"FontFile3" | b"ToUnicode" | b"Encoding" | b"CIDSet"
            | b"CIDToGIDMap" | b"Thumb" | b"JBIG2Globals" | b"Certs" | b"CRLs" | b"OCSPs" => {
                Role::WithoutText
            }
            _ => return,
        };
        let ids = if matches!(role, Role::Glyph | Role::Attachment(_)) {
            let streams = dict.get::<Dict<'_>>(key).unwrap_or_default();
            streams.keys().filter_map(|name| streams.get_ref(name)).collect()
        } else {
            references(dict, key)
        };
        ids.into_iter().for_each(|id| self.assign(id.into(), role.clone()));
    }

    /// A stream with several roles keeps one with text, so that a false reference cannot conceal it.
    fn assign(&mut self, id: ObjectIdentifier, role: Role) {
        let known = self.roles.entry(id).or_insert(Role::WithoutText);
        if *known == Role::WithoutText || matches!(role, Role::Attachment(_)) {
            *known = role;
        }
    }
}

fn place(dict: &Dict<'_>, key: &[u8]) -> Option<&'static str> {
    match key {
        b"JS" => Some("scripts"),
        b"URI" => Some("links"),
        b"Alt" | b"ActualText" | b"E" => Some("descriptions"),
        b"V" | b"DV" | b"TU" | b"Opt" => Some("form fields"),
        b"Title" if dict.contains_key("Parent") => Some("outline"),
        _ if dict.contains_key("FT") => Some("form fields"),
        _ if dict.contains_key("Rect") => Some("annotations"),
        _ => None,
    }
}
