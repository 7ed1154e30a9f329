//! The pages of the site. Each shows its revision in its text, and a revision only grows.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use tests::website::Page;

const GENERATED: usize = 60;
/// With fewer pages, the deletions could empty the site.
const PAGES_MIN: usize = 20;
const CONTENT_END: &str = "</main>";
/// One `x` follows for each revision, because anonymizing may replace digits.
const MARKER: &str = "revisionq";
/// Follows the marker, because extraction drops a short paragraph together with a list of links.
const PROSE: &str = " The authors read it again from time to time, \
    and they correct the mistakes that readers have found.";

/// A page as its author has it.
pub(super) struct SourcePage {
    pub(super) path: String,
    pub(super) revision: usize,
    pub(super) is_deleted: bool,
    html: String,
}

impl SourcePage {
    fn new(name: &str, html: String) -> SourcePage {
        SourcePage { path: format!("/book/{name}"), revision: 0, is_deleted: false, html }
    }

    pub(super) fn served(&self) -> Page {
        if self.is_deleted {
            return Page::Gone;
        }
        let tally = "x".repeat(self.revision);
        let prose = PROSE.repeat(3);
        let end = format!("<p>This is {MARKER}{tally} of the page.{prose}</p>{CONTENT_END}");
        Page::Html(self.html.replacen(CONTENT_END, &end, 1))
    }
}

pub(super) fn revision_in(text: &str) -> Option<usize> {
    let (_, rest) = text.split_once(MARKER)?;
    Some(rest.chars().take_while(|&letter| letter == 'x').count())
}

pub(super) fn generate() -> Vec<SourcePage> {
    let page = |number| {
        let text = format!("Hive {number} is healthy. Its keeper is keeper{number}@example.com.");
        SourcePage::new(&format!("{number}.html"), format!("<main><p>{text}</p>{CONTENT_END}"))
    };
    (0..GENERATED).map(page).collect()
}

/// The HTML files directly in a folder that have a place for the marker.
pub(super) fn read(folder: &Path) -> Result<Vec<SourcePage>> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        if entry.path().extension().is_none_or(|extension| extension != "html") {
            continue;
        }
        let html = fs::read_to_string(entry.path())?;
        if html.contains(CONTENT_END) {
            pages.push(SourcePage::new(&entry.file_name().to_string_lossy(), html));
        }
    }
    ensure!(pages.len() >= PAGES_MIN, "fewer than {PAGES_MIN} pages have a `main` element");
    // A seed must choose the same pages on every file system.
    pages.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(pages)
}
