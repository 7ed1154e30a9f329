//! Times the comparison of generated contracts. The answer has a new first clause, and more words in every tenth.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use file_benches::Rows;
use formats::process::Parser;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::{receive, text};

const NUMBERING: &str = r#"<w:numbering><w:abstractNum w:abstractNumId="0"><w:lvl w:ilvl="0"><w:start w:val="1"/>
<w:lvlText w:val="%1."/></w:lvl></w:abstractNum><w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num></w:numbering>"#;
const PROPERTIES: &str = r#"<w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr>"#;

pub(super) fn run(parser: &mut Parser) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let files = ["ours.docx", "theirs.docx"].map(|name| folder.path().join(name));
    for count in [600, 6_000] {
        let mut clauses: Vec<_> = Rows { count, row_bytes: 200, seed: 1 }.texts().collect();
        write(&files[0], &clauses)?;
        clauses.iter_mut().step_by(10).for_each(|clause| clause.insert_str(0, "Unless agreed, "));
        clauses.insert(0, "Notices are given in writing.".to_owned());
        write(&files[1], &clauses)?;
        let old = text(parser, &files[0]);
        let start = Instant::now();
        let received = receive(parser, &files, &old)?;
        ensure!(!received.comparison.is_empty(), "{}", received.notes.join("; "));
        println!("{count} clauses: {} changes in {:.2?}", received.changes.len(), start.elapsed());
    }
    Ok(())
}

fn write(path: &Path, clauses: &[String]) -> Result<()> {
    let mut zip = ZipWriter::new(File::create(path)?);
    zip.start_file("word/numbering.xml", SimpleFileOptions::default())?;
    zip.write_all(NUMBERING.as_bytes())?;
    zip.start_file("word/document.xml", SimpleFileOptions::default())?;
    write!(zip, "<w:document><w:body>")?;
    for clause in clauses {
        write!(zip, "<w:p>{PROPERTIES}<w:r><w:t>{clause}</w:t></w:r></w:p>")?;
    }
    write!(zip, "</w:body></w:document>")?;
    zip.finish()?;
    Ok(())
}
