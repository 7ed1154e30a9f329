//! Prints the text, the Markdown and the blocks of files as an import reads them, for `score.py`.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::Result;
use formats::ocr::{Recognitions, Tesseract};
use formats::process::{Parser, Request, Source};
use formats::{Document, Format, Item, Options, ReadError};
use serde_json::json;
use structure::Structure;

/// Options of this command.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    files: Vec<PathBuf>,
    /// Reads scanned pages in these languages, such as `eng`
    #[arg(long)]
    ocr: Option<String>,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    let tesseract =
        plan.ocr.as_ref().map(|languages| Tesseract::find("tesseract", languages)).transpose()?;
    let mut parser = Parser::default();
    for file in &plan.files {
        let mut text = String::new();
        let mut blocks = Vec::new();
        let mut unread = Vec::new();
        let found = documents(&mut parser, file, tesseract.as_ref());
        for document in found.iter().flatten() {
            document.append_to(&mut text, &mut blocks);
            unread.extend(document.unread.clone());
        }
        let structure = Structure::of_file(&text, blocks);
        let error = found.err().map(|error| error.to_string());
        let markdown = structure.markdown(&text);
        let blocks = structure.blocks();
        println!(
            "{}",
            json!({"file": file, "text": text, "markdown": markdown, "blocks": blocks, "unread": unread, "error": error})
        );
    }
    Ok(())
}

fn documents(
    parser: &mut Parser,
    file: &Path,
    tesseract: Option<&Tesseract>,
) -> Result<Vec<Document>, ReadError> {
    let mut recognitions = Recognitions::new();
    loop {
        let format = Format::of_name(&file.to_string_lossy());
        let options = Options {
            format,
            ocr: tesseract.map(|_| recognitions.clone()),
            ..Options::of_import()
        };
        let mut all = Vec::new();
        parser.call::<()>(Request::Documents(options), Source::Path(file), &mut |item| {
            all.extend(if let Item::Document(document) = item { Some(document) } else { None });
            ControlFlow::Continue(())
        })?;
        let pages = all.first().map(|first| &first.scanned_pages[..]).unwrap_or_default();
        let Some(tesseract) = tesseract.filter(|_| !pages.is_empty()) else { return Ok(all) };
        let bytes = std::fs::read(file)?;
        for &page in pages {
            recognitions.insert(page, parser.read_page(tesseract, &bytes, page)?);
        }
    }
}
