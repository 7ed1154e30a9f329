//! A new DOCX with a paragraph for each line of a redline.

use super::comments::{self, KINDS, LINKS, MEDIA_TYPE, TYPES, WORD};
use super::markup::{DECLARATION, Marks, Own, content};
use super::pack::Draft;
use super::redline::{Fate, Piece, Redline, Side};
use super::{Exported, Formatting, check, resolve};
use crate::error::ReadError;

const MAIN: &str = "word/document.xml";
const DEFAULTS: &str = r#"<w:docDefaults><w:rPrDefault><w:rPr><w:rFonts w:ascii="Calibri" w:hAnsi="Calibri"/><w:sz w:val="22"/></w:rPr></w:rPrDefault><w:pPrDefault><w:pPr><w:spacing w:after="120"/></w:pPr></w:pPrDefault></w:docDefaults>"#;

pub(super) fn write(redline: &Redline) -> Result<Exported, ReadError> {
    let mut marks = Marks::new(&redline.revisions, Own::above(0));
    let mut draft = skeleton();
    let body = body(redline, &mut marks);
    let document = format!(
        r#"{DECLARATION}<w:document xmlns:w="{WORD}"><w:body>{body}</w:body></w:document>"#
    );
    draft.entries.insert(MAIN.to_owned(), document);
    drop(body);
    comments::add(&mut draft, MAIN, WORD, &marks)?;
    for side in [Side::Old, Side::New] {
        if !check::has_text(&resolve::file(&draft, side, marks.own)?, &redline.text(side))? {
            return Err(ReadError::Crashed("the export does not give its text again".to_owned()));
        }
    }
    Ok(Exported { bytes: draft.pack()?, formatting: Formatting::Plain, notes: Vec::new() })
}

fn body(redline: &Redline, marks: &mut Marks<'_>) -> String {
    let mut body = String::new();
    let mut runs = String::new();
    for &Piece { ref text, fate } in &redline.pieces {
        runs += &marks.anchors(fate);
        for line in text.split_inclusive('\n') {
            let words = line.trim_end_matches('\n');
            if !words.is_empty() {
                runs += &marks.run(fate, "", &content(words, fate));
            }
            if line.ends_with('\n') {
                let mut properties = marks.mark(fate);
                if fate != Fate::Kept {
                    properties = format!("<w:pPr><w:rPr>{properties}</w:rPr></w:pPr>");
                }
                body.extend(["<w:p>", &properties, &std::mem::take(&mut runs), "</w:p>"]);
            }
        }
    }
    body.extend(["<w:p>", &runs, &marks.remaining_anchors(), "</w:p>"]);
    body
}

fn skeleton() -> Draft<'static> {
    let types = format!(
        r#"<Types xmlns="{TYPES}"><Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/><Default Extension="xml" ContentType="application/xml"/><Override PartName="/{MAIN}" ContentType="{MEDIA_TYPE}.document.main+xml"/><Override PartName="/word/styles.xml" ContentType="{MEDIA_TYPE}.styles+xml"/></Types>"#
    );
    let link = |kind: &str, target: &str| {
        format!(
            r#"<Relationships xmlns="{LINKS}"><Relationship Id="rId1" Type="{KINDS}/{kind}" Target="{target}"/></Relationships>"#
        )
    };
    let entries = [
        ("[Content_Types].xml", types),
        ("_rels/.rels", link("officeDocument", MAIN)),
        ("word/_rels/document.xml.rels", link("styles", "styles.xml")),
        ("word/styles.xml", format!(r#"<w:styles xmlns:w="{WORD}">{DEFAULTS}</w:styles>"#)),
    ];
    let entries = entries.map(|(name, xml)| (name.to_owned(), format!("{DECLARATION}{xml}")));
    Draft { original: &[], entries: entries.into() }
}
