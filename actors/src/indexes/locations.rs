//! Finds the page, the section and the table of some bytes of a text.

use std::ops::Range;

use api::blocks::Location;
use structure::{Block, Context, Place, Structure};

/// Longest header of a table in a location.
const HEADER_BYTES_MAX: usize = 500;

/// Finds the locations of the hits in one text.
#[derive(Debug)]
pub struct Locator<'a> {
    structure: &'a Structure,
    contexts: Vec<Context<'a>>,
}

/// The blocks that a hit touches, with their ends counted from its first byte.
#[derive(Debug, Default)]
pub struct Spots(Vec<(Range<usize>, Location)>);

impl<'a> Locator<'a> {
    #[must_use]
    pub fn new(text: &'a str, structure: &'a Structure) -> Self {
        Self { structure, contexts: structure.contexts(text).collect() }
    }

    #[must_use]
    pub fn spots(&self, bytes: &Range<usize>) -> Spots {
        let spot = |at: usize| {
            let block = &self.structure.blocks()[at];
            let Context { section, header } = self.contexts[at];
            let table_header =
                header.map(|row| row[..row.floor_char_boundary(HEADER_BYTES_MAX)].to_owned());
            let own = block.bytes.start.saturating_sub(bytes.start)..block.bytes.end - bytes.start;
            (own, Location { section: section.map(str::to_owned), table_header, ..place_of(block) })
        };
        Spots(self.structure.touching(bytes).map(spot).collect())
    }
}

impl Spots {
    /// The location of some bytes of the hit.
    #[must_use]
    pub fn location(&self, bytes: &Range<usize>) -> Location {
        let touched = || {
            let all =
                self.0.iter().filter(|(own, _)| own.start < bytes.end && bytes.start < own.end);
            all.map(|(_, location)| location)
        };
        let page = touched().filter_map(|it| it.page).min();
        let last_page = touched().filter_map(|it| it.page).max().filter(|&last| Some(last) != page);
        let table_header = touched().find_map(|it| it.table_header.clone());
        Location { page, last_page, table_header, ..touched().next().cloned().unwrap_or_default() }
    }
}

/// The page, slide or sheet of a block.
#[must_use]
pub fn place_of(block: &Block) -> Location {
    match &block.place {
        Some(Place::Page(number)) => Location { page: Some(*number), ..Location::default() },
        Some(Place::Slide(number)) => Location { slide: Some(*number), ..Location::default() },
        Some(Place::Sheet(name)) => {
            Location { sheet: Some(name.to_string()), ..Location::default() }
        }
        None => Location::default(),
    }
}
