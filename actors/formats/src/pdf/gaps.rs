//! The reasons why text of a page may be missing, and the pages that each reason applies to.

use std::collections::{BTreeMap, BTreeSet};

use crate::content::Content;
use crate::error::ReadError;

/// A reason why text may be missing. The gravest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Gap {
    #[error("nested too deeply")]
    TooDeep,
    #[error("damaged, and read only in part")]
    Damaged,
    #[error("a font is missing or damaged, so its characters are guessed")]
    Font,
    #[error("some glyphs stand for no known character")]
    Glyphs,
    #[error("mostly a picture, which may need OCR")]
    Scan,
    #[error("without text, and may need OCR")]
    NoText,
    #[error("pictures are not read")]
    Picture,
}

/// The numbers of the pages with each gap, in ascending order.
#[derive(Debug, Default)]
pub(super) struct Gaps(BTreeMap<Gap, Vec<usize>>);

impl Gaps {
    pub(super) fn add(&mut self, page: usize, gaps: BTreeSet<Gap>) {
        for gap in gaps {
            self.0.entry(gap).or_default().push(page);
        }
    }

    pub(super) fn report(self, content: &mut Content) {
        for (gap, pages) in self.0 {
            content.leave_out(name(&pages), gap);
        }
    }

    /// The error for a file whose pages have no text.
    pub(super) fn into_error(mut self) -> ReadError {
        match self.0.pop_first() {
            Some((gap @ (Gap::TooDeep | Gap::Damaged | Gap::Font | Gap::Glyphs), pages)) => {
                ReadError::OnlyUnread { part: name(&pages), reason: gap.to_string() }
            }
            Some((Gap::Scan | Gap::NoText | Gap::Picture, _)) | None => ReadError::OnlyImages,
        }
    }
}

/// A name such as `page 2` or `pages 1-3, 7`.
fn name(pages: &[usize]) -> String {
    let range = |run: &[usize]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run.iter().map(usize::to_string).collect(),
    };
    let ranges: Vec<_> = pages.chunk_by(|page, next| page + 1 == *next).map(range).collect();
    format!("{} {}", if pages.len() == 1 { "page" } else { "pages" }, ranges.join(", "))
}
