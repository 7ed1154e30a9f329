//! The texts that pdftotext and `LibreOffice` find in files.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

/// Filters of `LibreOffice` and the extensions that each is for. The CSV filter writes the values of every sheet,
/// without their display formats. Presentations have no text filter.
const FILTERS: [(&str, &[&str]); 3] = [
    ("txt:Text (encoded):UTF8", &["docx", "odt", "rtf"]),
    (
        "csv:Text - txt - csv (StarCalc):9,34,76,1,,0,false,true,false,false,false,-1",
        &["ods", "xls", "xlsb", "xlsx"],
    ),
    ("pdf", &["odp", "pptx"]),
];

pub(crate) fn extension(file: &Path) -> String {
    file.extension().unwrap_or_default().to_string_lossy().to_lowercase()
}

pub(crate) fn pdftotext(file: &Path) -> Result<String> {
    let output = Command::new("pdftotext").arg(file).arg("-").output().context("pdftotext")?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Converts the office files into a folder for each extension, unless an earlier run has made it.
pub(crate) fn convert(files: &[PathBuf], cache: &Path) -> Result<()> {
    for (filter, kinds) in FILTERS {
        for kind in kinds.iter().filter(|kind| !cache.join(kind).exists()) {
            let mut of_kind = files.iter().filter(|file| extension(file) == *kind).peekable();
            if of_kind.peek().is_none() {
                continue;
            }
            let mut soffice = Command::new("soffice");
            soffice.arg(format!("-env:UserInstallation=file://{}/profile", cache.display()));
            soffice.args(["--headless", "--convert-to", filter, "--outdir"]).arg(cache.join(kind));
            soffice.args(of_kind).stdout(Stdio::null()).stderr(Stdio::null());
            soffice.status().context("soffice")?;
        }
    }
    Ok(())
}

/// The text of a converted file; `None` if `LibreOffice` does not read its format.
pub(crate) fn converted(file: &Path, files: &[PathBuf], cache: &Path) -> Result<Option<String>> {
    let kind = extension(file);
    let Ok(entries) = cache.join(&kind).read_dir() else { return Ok(None) };
    let stem = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let mut text = String::new();
    for entry in entries {
        let path = entry?.path();
        // A sheet is saved as FILE-SHEET.csv, and the name of another file may begin with FILE.
        let name = format!("{}-", stem(&path));
        let sources = files.iter().filter(|other| extension(other) == kind);
        let sources = sources.filter(|other| name.starts_with(&format!("{}-", stem(other))));
        if sources.max_by_key(|other| stem(other).len()).is_some_and(|source| source == file) {
            match &*extension(&path) {
                "pdf" => text += &pdftotext(&path)?,
                _ => text += &String::from_utf8_lossy(&std::fs::read(&path)?),
            }
            text.push('\n');
        }
    }
    Ok(Some(text))
}
