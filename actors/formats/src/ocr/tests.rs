//! Tests with the real program, on pictures of a page that they draw themselves. Without it they are skipped.

use std::io::Cursor;

use image::codecs::jpeg::JpegEncoder;
use image::codecs::png::PngEncoder;
use image::{ExtendedColorType, GrayImage, ImageEncoder as _, imageops};
use tiff::encoder::{TiffEncoder, colortype};

use super::{NoTesseract, Recognitions, Tesseract};
use crate::{Document, Item, Options, picture};

const LINES: [&str; 3] = [
    "The tenant pays the rent of 900 euros on the",
    "first day of each month, and keeps the garden",
    "in good order until the end of the lease.",
];

fn installed() -> Option<Tesseract> {
    Tesseract::find("tesseract", "eng")
        .inspect_err(|error| skip::skipped("OCR", &error.to_string()))
        .ok()
}

/// A small page with Helvetica as `/F`. The reader rebuilds the missing table of the objects.
fn pdf(content: &[u8]) -> Vec<u8> {
    let head = format!(
        "%PDF-1.4\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Kids[3 0 R]/Count 1>>endobj\n\
         3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 288 120]/Contents 4 0 R\
         /Resources<</Font<</F<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>>>>>endobj\n\
         4 0 obj<</Length {}>>stream\n",
        content.len()
    );
    [head.as_bytes(), content, b"\nendstream endobj\ntrailer<</Root 1 0 R>>"].concat()
}

fn printed() -> GrayImage {
    let lines = LINES.map(|line| format!("({line})'")).concat();
    picture::for_ocr(&pdf(format!("BT /F 12 Tf 15 TL 20 90 Td {lines} ET").as_bytes()), 1)
        .expect("a page")
}

fn png(pixels: &[u8], (width, height): (u32, u32), colours: ExtendedColorType) -> Vec<u8> {
    let mut file = Vec::new();
    PngEncoder::new(&mut file).write_image(pixels, width, height, colours).expect("in memory");
    file
}

fn read(tesseract: &Tesseract, file: &[u8]) -> Document {
    let with = |pages: Recognitions| {
        let mut found = Document::default();
        let mut each = |item| {
            if let Item::Document(document) = item {
                found = document;
            }
            Ok(())
        };
        crate::read(
            Cursor::new(file),
            &Options { ocr: Some(pages), ..Options::of_import() },
            &mut each,
        )
        .expect("a readable file");
        found
    };
    let pages = with(Recognitions::new()).scanned_pages.into_iter();
    with(pages.map(|page| (page, tesseract.recognize(file, page).expect("a result"))).collect())
}

#[test]
fn a_picture_is_read_as_a_viewer_shows_it() {
    let Some(tesseract) = installed() else { return };
    let page = printed();
    let transparent: Vec<u8> = page.iter().flat_map(|grey| [0, 255 - grey]).collect();
    let lying = imageops::rotate270(&page);
    let mut photo = Vec::new();
    let mut camera = JpegEncoder::new_with_quality(&mut photo, 90);
    // The only entry of this EXIF says that a viewer turns the picture clockwise.
    camera
        .set_exif_metadata(
            b"II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\0\0\0\0".to_vec(),
        )
        .expect("EXIF");
    camera
        .write_image(&lying, lying.width(), lying.height(), ExtendedColorType::L8)
        .expect("in memory");
    for file in [png(&transparent, page.dimensions(), ExtendedColorType::La8), photo] {
        let document = read(&tesseract, &file);
        assert_eq!(document.text, LINES.join(" "));
        let [left, top, right, bottom] = document.blocks[0].area.expect("an area");
        assert_eq!([left, top, right, bottom].map(|edge| edge / 1_000), [0, 2, 9, 6]);
    }
}

#[test]
fn a_page_is_read_in_any_turn() {
    let Some(tesseract) = installed() else { return };
    let page = printed();
    for turn in [imageops::rotate90, imageops::rotate180, imageops::rotate270] {
        let turned = turn(&page);
        let file = png(&turned, turned.dimensions(), ExtendedColorType::L8);
        assert_eq!(read(&tesseract, &file).text, LINES.join(" "));
    }
}

#[test]
fn the_pages_of_a_tiff_keep_their_numbers_after_one_without_text() {
    let Some(tesseract) = installed() else { return };
    let page = printed();
    let mut file = Cursor::new(Vec::new());
    let mut encoder = TiffEncoder::new(&mut file).expect("in memory");
    encoder.write_image::<colortype::RGB8>(40, 40, &[200; 40 * 40 * 3]).expect("in memory");
    encoder.write_image::<colortype::Gray8>(page.width(), page.height(), &page).expect("in memory");
    let document = read(&tesseract, file.get_ref());
    assert_eq!((document.text, document.blocks[0].page()), (LINES.join(" "), Some(2)));
    assert_eq!(
        [&*document.unread[0].part, &*document.unread[0].reason],
        ["page 1", "OCR finds no text"]
    );
}

#[test]
fn a_stamp_on_a_scan_does_not_keep_it_from_being_read() {
    let Some(tesseract) = installed() else { return };
    let page = printed();
    let picture = format!(
        "q 288 0 0 120 0 0 cm BI /W {} /H {} /CS /G /BPC 8 ID ",
        page.width(),
        page.height()
    );
    let file =
        pdf(&[picture.as_bytes(), &page, b" EI Q BT /F 9 Tf 200 8 Td (ACME000123) Tj ET"].concat());
    let text = read(&tesseract, &file).text;
    assert!(text.contains(&LINES.join(" ")) && text.matches("000123").count() == 1, "{text}");
}

#[test]
fn a_missing_program_or_language_is_named() {
    assert!(matches!(Tesseract::find("no-such-program", "eng"), Err(NoTesseract::Program(_))));
    if installed().is_some() {
        let error = Tesseract::find("tesseract", "eng+xyz").expect_err("no such language");
        assert!(error.to_string().contains("tesseract-ocr-xyz"));
    }
}

#[test]
fn a_killed_program_runs_once_more() {
    let shell = Tesseract { program: "/bin/sh".into(), languages: String::new(), data: None };
    let folder = tempfile::tempdir().expect("a folder");
    let script = r#"cd "$0"; [ -e ran ] || { : >ran; kill -9 $$; }; echo read"#;
    let output = shell.run(&["-c", script, &folder.path().to_string_lossy()], &[]);
    assert_eq!(output.expect("a second run"), "read\n");
    assert!(shell.run(&["-c", "kill -9 $$"], &[]).is_err());
}
