//! Builds files of the binary formats, sound and hostile ones.

use std::io::{Cursor, Write as _};

use flate2::{Compress, Compression, FlushCompress};
use zip::write::SimpleFileOptions;

pub(crate) fn zip(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        zip.start_file(*name, SimpleFileOptions::default()).expect("in memory");
        zip.write_all(content.as_bytes()).expect("in memory");
    }
    zip.finish().expect("in memory").into_inner()
}

/// A document whose only paragraph has this XML.
pub(crate) fn docx(runs: &str) -> Vec<u8> {
    zip(&[(
        "word/document.xml",
        &format!("<w:document><w:body><w:p>{runs}</w:p></w:body></w:document>"),
    )])
}

/// A workbook with these cells, each with its reference.
pub(crate) fn xlsx(cells: &[(&str, &str)]) -> Vec<u8> {
    let cell = |(at, text): &(&str, &str)| {
        format!(r#"<row><c r="{at}" t="inlineStr"><is><t>{text}</t></is></c></row>"#)
    };
    xlsx_of(&cells.iter().map(cell).collect::<String>())
}

/// A workbook whose sheet has this XML. Style 1 is a date with a time, style 2 a duration.
pub(crate) fn xlsx_of(cells: &str) -> Vec<u8> {
    let styles = r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/><xf numFmtId="46"/></cellXfs></styleSheet>"#;
    let space = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let link = |kind, to| {
        format!(
            r#"<Relationships><Relationship Id="a" Type="{space}/{kind}" Target="{to}"/></Relationships>"#
        )
    };
    let book = format!(
        r#"<workbook xmlns:r="{space}"><sheets><sheet name="One" r:id="a"/></sheets></workbook>"#
    );
    zip(&[
        ("_rels/.rels", &link("officeDocument", "xl/workbook.xml")),
        ("xl/workbook.xml", &book),
        ("xl/styles.xml", styles),
        ("xl/_rels/workbook.xml.rels", &link("worksheet", "worksheets/sheet1.xml")),
        (
            "xl/worksheets/sheet1.xml",
            &format!("<worksheet><sheetData>{cells}</sheetData></worksheet>"),
        ),
    ])
}

/// A book whose archive has the second chapter first.
pub(crate) fn epub(first: &str, second: &str) -> Vec<u8> {
    let page = |text| format!("<html><head><title/></head><body><p>{text}</p></body></html>");
    let package = r#"<package><manifest><item id="b" href="b.xhtml"/><item id="a" href="../part%201.xhtml"/>
        </manifest><spine><itemref idref="a"/><itemref idref="b"/></spine></package>"#;
    zip(&[
        (
            "META-INF/container.xml",
            r#"<container><rootfile full-path="book/all.opf"/></container>"#,
        ),
        ("book/all.opf", package),
        ("book/b.xhtml", &page(second)),
        ("part 1.xhtml", &page(first)),
    ])
}

pub(crate) fn pdf(text: &str, pages: usize) -> Vec<u8> {
    pdf_of(format!("BT /F 12 Tf 50 700 Td ({text}) Tj ET").as_bytes(), "", pages, "")
}

/// A PDF whose pages share one content stream, which can also draw itself as `/X`.
pub(crate) fn pdf_of(content: &[u8], filter: &str, pages: usize, trailer: &str) -> Vec<u8> {
    let kids: String = (0..pages).map(|page| format!("{} 0 R ", page + 5)).collect();
    let resources =
        "<</Font<</F<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>/XObject<</X 3 0 R>>>>";
    let stream = format!("<</Subtype/Form{filter}/Length {}>>\nstream\n", content.len());
    let mut objects: Vec<Vec<u8>> = vec![
        "<</Type/Catalog/Pages 2 0 R>>".into(),
        format!(
            "<</Type/Pages/Kids[{kids}]/Count {pages}/MediaBox[0 0 612 792]/Resources{resources}>>"
        )
        .into(),
        [stream.as_bytes(), content, b"\nendstream"].concat(),
        format!("<</Filter/Standard/V 1/R 2/P -4/O({0})/U({0})>>", "x".repeat(32)).into(),
    ];
    objects.resize(4 + pages, "<</Type/Page/Parent 2 0 R/Contents 3 0 R>>".into());
    pdf_file(objects, trailer)
}

/// A PDF with these objects, which are numbered from 1. The first one is the catalog.
pub(crate) fn pdf_file(objects: Vec<Vec<u8>>, trailer: &str) -> Vec<u8> {
    let mut file = b"%PDF-1.4\n".to_vec();
    let size = objects.len() + 1;
    let mut table = format!("xref\n0 {size}\n0000000000 65535 f \n");
    for (number, object) in (1..).zip(objects) {
        table += &format!("{:010} 00000 n \n", file.len());
        file.extend([format!("{number} 0 obj\n").as_bytes(), &object, b"\nendobj\n"].concat());
    }
    table += &format!(
        "trailer\n<</Size {size}/Root 1 0 R{trailer}>>\nstartxref\n{}\n%%EOF\n",
        file.len()
    );
    [file, table.into()].concat()
}

/// A PDF whose content unpacks to so many MiB of spaces.
fn inflating_pdf(mib: usize) -> Vec<u8> {
    let mut block = Vec::with_capacity(1 << 16);
    let mut deflate = Compress::new(Compression::best(), false);
    deflate.compress_vec(&vec![b' '; 1 << 20], &mut block, FlushCompress::Full).expect("in memory");
    // The stream ends with an empty block and the two sums of Adler-32.
    let length = (mib as u64) << 20;
    let sums = [length + 16 * (length % 65_521) * (length + 1), 1 + 32 * length];
    let checksum = sums.map(|sum| ((sum % 65_521) as u16).to_be_bytes()).concat();
    let packed = [b"\x78\xda", &block.repeat(mib)[..], b"\x03\0", &checksum].concat();
    pdf_of(&packed, "/Filter/FlateDecode", 1, "")
}

/// Files that the reader refuses by itself, each with a part of the reason.
pub(crate) fn refused() -> Vec<(Vec<u8>, &'static str)> {
    let patched = |offset: usize, bytes: &[u8]| {
        let mut file = docx("<w:r><w:t>text</w:t></w:r>");
        let directory = memchr::memmem::rfind(&file, b"PK\x01\x02").expect("a directory");
        file[directory + offset..][..bytes.len()].copy_from_slice(bytes);
        file
    };
    let package = "EncryptedPackage".encode_utf16().flat_map(u16::to_le_bytes);
    vec![
        (patched(24, &4_000_000_000_u32.to_le_bytes()), "256 MiB when it is unpacked"),
        (patched(24, &5_u32.to_le_bytes()), "damaged DOCX"),
        (patched(8, &[1]), "encrypted"),
        (b"\xd0\xcf\x11\xe0".iter().copied().chain(package).collect(), "encrypted"),
        (pdf_of(b"", "", 1, "/Encrypt 4 0 R/ID[(a)(a)]"), "encrypted"),
        (pdf("page", 10_000), "5000 pages"),
        (inflating_pdf(1), "OCR"),
        (inflating_pdf(2_048), "32 MiB in a page"),
        (pdf("cut", 1)[..200].to_vec(), "damaged PDF"),
        (docx(&"<w:r>".repeat(100_000)), "nested too deeply"),
        (format!("<html>{}", "<ul><li>".repeat(20_000)).into(), "nested too deeply"),
        (zip(&[("META-INF/MANIFEST.MF", "Main-Class: A")]), "not text but JAR"),
        ((0..=255).collect(), "not text"),
        (Vec::new(), "has no text"),
    ]
}
