//! Builds the files of the tests.

use crate::export::pack::Draft;

pub(super) const BODY: &str = "word/document.xml";

/// A file with these parts beside its body, such as `footer1`. The name of each is the id of its link.
pub(super) fn file(body: &[String], parts: &[(&str, String)]) -> Vec<u8> {
    let mut draft = Draft::default();
    let mut links = String::new();
    for (name, content) in parts {
        let kind = name.trim_end_matches(char::is_numeric);
        let root = kind.replace("header", "hdr").replace("footer", "ftr");
        links += &format!(r#"<Relationship Id="{name}" Type="a/{kind}" Target="{name}.xml"/>"#);
        draft.entries.insert(format!("word/{name}.xml"), format!("<w:{root}>{content}</w:{root}>"));
    }
    let body = format!("<w:document><w:body>{}</w:body></w:document>", body.concat());
    let links = format!("<Relationships>{links}</Relationships>");
    draft.entries.insert(BODY.to_owned(), body);
    draft.entries.insert("word/_rels/document.xml.rels".to_owned(), links);
    draft.pack().expect("an archive")
}

pub(super) fn entry(file: &[u8], name: &str) -> String {
    String::from_utf8(super::super::package::bytes(file, name).expect("the entry")).expect("UTF-8")
}

/// `|` separates runs, and a piece that begins with `<` is XML.
pub(super) fn styled(properties: &str, text: &str) -> String {
    let run = |text: &str| {
        if text.starts_with('<') {
            return text.to_owned();
        }
        format!(r#"<w:r><w:t xml:space="preserve">{text}</w:t></w:r>"#)
    };
    format!(
        "<w:p><w:pPr>{properties}</w:pPr>{}</w:p>",
        text.split('|').map(run).collect::<String>()
    )
}

pub(super) fn line(text: &str) -> String {
    styled("", text)
}

pub(super) fn clause(text: &str) -> String {
    styled(r#"<w:numPr><w:ilvl w:val="0"/><w:numId w:val="1"/></w:numPr>"#, text)
}

pub(super) fn numbering(pattern: &str) -> (&'static str, String) {
    let xml = format!(
        r#"<w:abstractNum w:abstractNumId="0"><w:lvl w:ilvl="0"><w:start w:val="1"/><w:lvlText w:val="{pattern}"/>
        </w:lvl></w:abstractNum><w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num>"#
    );
    ("numbering", xml)
}

/// `;` separates cells.
pub(super) fn table(rows: &[&str]) -> String {
    let cell = |text: &str| format!("<w:tc>{}</w:tc>", line(text));
    let row = |text: &&str| {
        ["<w:tr>", &Vec::from_iter(text.split(';').map(cell)).concat(), "</w:tr>"].concat()
    };
    format!("<w:tbl>{}</w:tbl>", rows.iter().map(row).collect::<String>())
}

pub(super) fn cited(text: &str, id: usize) -> String {
    line(&format!(r#"{text}|<w:r><w:footnoteReference w:id="{id}"/></w:r>"#))
}

pub(super) fn note(text: &str, id: usize) -> String {
    format!(r#"<w:footnote w:id="{id}">{}</w:footnote>"#, line(text))
}

pub(super) fn field(instruction: &str, result: &str) -> String {
    format!(r#"|<w:fldSimple w:instr="{instruction}">|{result}|</w:fldSimple>|"#)
}

pub(super) fn section(pages: &str, footer: &str) -> String {
    format!(r#"<w:sectPr><w:footerReference w:type="{pages}" r:id="{footer}"/></w:sectPr>"#)
}
