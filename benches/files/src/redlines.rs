//! Exports random redlines of each DOCX in a folder, and checks them with `LibreOffice` and against the original XML.

mod office;
mod random;
mod untouched;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use formats::export::{Basis, Export, Exported, Fate, Formatting};
use formats::process::{Parser, Request, Source};
use formats::{Item, Options};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::random::Changed;

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    folder: PathBuf,
    /// Redlines for each file
    #[arg(long, default_value_t = 2)]
    rounds: u64,
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Accept and reject each export in soffice, and keep the files in this folder; needs python3-uno
    #[arg(long, value_name = "FOLDER")]
    soffice: Option<PathBuf>,
}

/// One export.
struct Case {
    /// The name of its original, without the extension.
    original: String,
    name: String,
    old: String,
    new: String,
    is_renumbered: bool,
}

/// How often each outcome has occurred.
#[derive(Default)]
pub(crate) struct Counts(BTreeMap<String, usize>);

impl Counts {
    pub(crate) fn add(&mut self, outcome: impl Into<String>, count: usize) {
        *self.0.entry(outcome.into()).or_default() += count;
    }

    pub(crate) fn print(&self) {
        self.0.iter().for_each(|(outcome, count)| println!("{count:6}  {outcome}"));
    }
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    let entries = plan.folder.read_dir()?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "docx"));
    files.sort();
    ensure!(!files.is_empty(), "{} has no DOCX file", plan.folder.display());
    plan.soffice.iter().try_for_each(std::fs::create_dir_all)?;
    let mut parser = Parser::default();
    let mut counts = Counts::default();
    let mut cases = Vec::new();
    for file in &files {
        cases.extend(export(plan, file, &mut parser, &mut counts)?);
    }
    if let Some(folder) = &plan.soffice {
        office::check(folder, &cases, &mut parser, &mut counts)?;
    }
    counts.print();
    Ok(())
}

fn export(plan: &Plan, file: &Path, parser: &mut Parser, counts: &mut Counts) -> Result<Vec<Case>> {
    let original = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let bytes = std::fs::read(file)?;
    let old = text(parser, file);
    counts.add(if old.is_empty() { "files without text" } else { "files with text" }, 1);
    let mut cases = Vec::new();
    for round in (0..plan.rounds).filter(|_| !old.is_empty()) {
        let name = format!("{original}.{round}");
        let seed =
            name.bytes().fold(plan.seed, |seed, next| seed.wrapping_mul(31) ^ u64::from(next));
        let Changed { redline, new, touched } =
            random::change(&old, &mut StdRng::seed_from_u64(seed));
        let changes = redline.pieces.iter().filter(|piece| piece.fate != Fate::Kept);
        let changes: Vec<_> = changes.map(|it| format!("{:?} {:?}", it.fate, it.text)).collect();
        let basis = Basis { bytes: bytes.len(), accepted: None };
        let request = Request::Export(Export { redline, old: basis, ..Export::default() });
        let exported: Exported =
            parser.call(request, Source::Bytes(&bytes), &mut |_| ControlFlow::Continue(()))?;
        counts.add(format!("exports with the formatting {}", exported.formatting.name()), 1);
        if exported.formatting != Formatting::Kept {
            println!("{name}: {}: {}", exported.formatting.name(), changes.join(", "));
        }
        if exported.formatting != Formatting::Plain {
            untouched::check(&name, [&bytes, &exported.bytes], &touched, counts)?;
        }
        if let Some(folder) = &plan.soffice {
            std::fs::write(folder.join(format!("{original}.docx")), &bytes)?;
            std::fs::write(folder.join(format!("{name}.docx")), &exported.bytes)?;
        }
        let is_renumbered = exported.notes.iter().any(|note| note.contains("numbers differ"));
        cases.push(Case { original: original.clone(), name, old: old.clone(), new, is_renumbered });
    }
    Ok(cases)
}

/// Empty if the file is missing or has no text.
pub(crate) fn text(parser: &mut Parser, file: &Path) -> String {
    let mut text = String::new();
    let mut each = |item| {
        if let Item::Document(document) = item {
            text = document.text;
        }
        ControlFlow::Continue(())
    };
    let request = Request::Documents(Options::default());
    parser.call::<()>(request, Source::Path(file), &mut each).map(|()| text).unwrap_or_default()
}
