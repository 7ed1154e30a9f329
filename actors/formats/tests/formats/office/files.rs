//! Builds office files from pieces of their XML.

use crate::samples::zip;

pub(super) type Entries<'a> = &'a [(&'a str, &'a str)];

pub(super) fn run(text: &str) -> String {
    run_with("", text)
}

pub(super) fn run_with(properties: &str, text: &str) -> String {
    format!("<w:r><w:rPr>{properties}</w:rPr><w:t>{text}</w:t></w:r>")
}

pub(super) fn paragraph(text: &str) -> String {
    format!("<w:p>{}</w:p>", run(text))
}

/// A list of links. Each has its kind as its id.
pub(super) fn links(kinds_and_targets: Entries<'_>) -> String {
    let link = |(kind, target): &(&str, &str)| {
        format!(r#"<Relationship Id="{kind}" Type="a/{kind}" Target="{target}"/>"#)
    };
    format!(
        "<Relationships>{}</Relationships>",
        kinds_and_targets.iter().map(link).collect::<String>()
    )
}

pub(super) fn docx(body: &str, others: Entries<'_>) -> Vec<u8> {
    let document = format!("<w:document><w:body>{body}</w:body></w:document>");
    zip(&[&[("word/document.xml", &*document)], others].concat())
}

pub(super) fn shape(text: &str) -> String {
    format!("<p:sp><p:txBody><a:p><a:r><a:t>{text}</a:t></a:r></a:p></p:txBody></p:sp>")
}

/// A presentation with two slides, whose entries are numbered in the other order.
pub(super) fn pptx(first: &str, second: &str, others: Entries<'_>) -> Vec<u8> {
    let list = r#"<p:presentation><p:sldId id="256" r:id="a"/><p:sldId id="257" r:id="b"/></p:presentation>"#;
    let links = links(&[("a", "slides/slide2.xml"), ("b", "/ppt/slides/slide1.xml")]);
    let entries = [
        ("ppt/presentation.xml", list),
        ("ppt/_rels/presentation.xml.rels", &links),
        ("ppt/slides/slide1.xml", second),
        ("ppt/slides/slide2.xml", first),
    ];
    zip(&[&entries, others].concat())
}

/// An `OpenDocument` file of the kind `text` or `presentation`.
pub(super) fn odf(kind: &str, styles: &str, body: &str, others: Entries<'_>) -> Vec<u8> {
    let media_type = format!("application/vnd.oasis.opendocument.{kind}");
    let content = format!(
        "<office:document-content><office:automatic-styles>{styles}</office:automatic-styles>\
         <office:body><office:{kind}>{body}</office:{kind}></office:body></office:document-content>"
    );
    zip(&[&[("mimetype", &*media_type), ("content.xml", &content)], others].concat())
}

/// A book with the chapters `a.xhtml`, which says `One`, and `second`.
pub(super) fn epub(second: &str, others: Entries<'_>) -> Vec<u8> {
    let publication = format!(
        r#"<package><item id="a" href="a.xhtml"/><item id="b" href="{second}"/>
        <itemref idref="a"/><itemref idref="b"/><itemref idref="a"/></package>"#
    );
    let entries = [
        ("META-INF/container.xml", r#"<container><rootfile full-path="all.opf"/></container>"#),
        ("all.opf", &publication),
        ("a.xhtml", "<p>One</p>"),
    ];
    zip(&[&entries, others].concat())
}
