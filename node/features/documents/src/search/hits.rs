//! Turns the matches of the index into hits with their texts and places.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::ops::Range;

use actors::indexes::{Excerpt, PassageMatch, Spots, unless_lost};
use api::blocks::Location;
use api::search::{PassageMark, TextSpan};
use base::shares::CpuTime;
use protocol::TenantId;
use protocol::documents::{PassageVerdict, Release, Unit};
use search::answer::{Source, steps};
use search::keywords::{marks, marks_in_whole};
use search::outline::{Cursor, Outline};
use search::passages::{passages_along, sentences};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use web::app::App;
use web::error::{Problem, internal};

use super::texts::{Searched, in_text};
use crate::documents::stored_metadata;

/// An [`api::search::PassageHit`] with its metadata as it is stored, and with what an answer needs.
#[derive(Debug, Serialize)]
pub struct Hit {
    pub document_id: String,
    pub(crate) version: u64,
    pub title: Option<String>,
    pub metadata: Box<RawValue>,
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub text: String,
    pub score: f32,
    text_score: Option<f32>,
    vector_score: Option<f32>,
    /// Answers withhold the passage or a part of it.
    pub quarantined: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) verdict: Option<PassageMark>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) withheld: Vec<TextSpan>,
    matches: Vec<TextSpan>,
    #[serde(flatten)]
    pub location: Location,
    #[serde(skip)]
    pub(crate) found: PassageMatch,
    #[serde(skip)]
    pub(crate) spots: Spots,
    /// That of its first line.
    #[serde(skip)]
    pub(crate) outline: Outline,
    /// The code or the list that the passage leads to, from its end on.
    #[serde(skip)]
    pub(crate) sequel: String,
    /// The passages of the sequel that may lack a stored verdict, each with its first byte in the document.
    #[serde(skip)]
    pub(crate) unjudged: Vec<(usize, String)>,
    #[serde(skip)]
    pub(crate) withholding: Option<Withholding>,
    /// Its headings and other labels from earlier passages that are not clean.
    #[serde(skip)]
    pub(super) marked_labels: Vec<String>,
}

/// The part of a hit that answers leave out.
#[derive(Debug)]
pub(crate) struct Withholding {
    /// Bytes of the passage.
    pub(crate) sentences: Vec<Range<usize>>,
    /// The passage with line breaks in their place.
    pub(crate) rest: String,
    pub(crate) has_title: bool,
}

/// The parts of hits that cost time.
#[derive(Clone, Debug, Default)]
pub(super) struct Extras {
    /// The terms whose words are marked.
    pub(super) terms: Vec<String>,
    /// Outlines and sequels take a pass over the document.
    pub(super) has_context: bool,
}

impl Hit {
    /// A hit without context and verdict. `words` are the bytes of the passage that match.
    fn new(
        found: PassageMatch,
        Excerpt { start, text, location }: Excerpt,
        words: &[Range<usize>],
        metadata: &RawValue,
    ) -> Self {
        Self {
            document_id: found.of.id.to_string(),
            version: found.of.version,
            title: found.title.clone(),
            metadata: metadata.to_owned(),
            start,
            end: start + Unit::Char.count(&text),
            score: found.of.score,
            text_score: found.text_score,
            vector_score: found.vector_score,
            quarantined: false,
            verdict: None,
            withheld: Vec::new(),
            matches: words.iter().map(|word| span(&text, start, word)).collect(),
            location,
            text,
            found,
            spots: Spots::default(),
            outline: Outline::default(),
            sequel: String::new(),
            unjudged: Vec::new(),
            withholding: None,
            marked_labels: Vec::new(),
        }
    }

    /// The passage as an answer may quote it.
    pub(crate) fn source(&self) -> Source<'_> {
        let text = self.withholding.as_ref().map_or(&self.text, |it| &it.rest);
        Source { title: self.quotable_title().unwrap_or_default(), outline: &self.outline, text }
    }

    pub(crate) fn quotable_title(&self) -> Option<&str> {
        self.title.as_deref().filter(|_| !self.withholding.as_ref().is_some_and(|it| it.has_title))
    }

    /// Whether a heading or another label repeats a withheld sentence.
    pub(crate) fn withholds(&self, label: &str) -> bool {
        let mut withheld = self.withholding.iter().flat_map(|it| &it.sentences);
        self.marked_labels.iter().any(|marked| marked == label)
            || withheld.any(|bytes| repeats(label, &self.text[bytes.clone()]))
    }

    /// Its headings and other labels, without the title.
    pub(super) fn labels(&self) -> impl Iterator<Item = &str> {
        let named = [&self.location.section, &self.location.table_header].into_iter().flatten();
        self.outline.labels().chain(named.map(String::as_str))
    }

    /// Withholds the labels and the sequel that stored verdicts mark in other passages of its document.
    fn apply_other_marks(&mut self, whole: &str) {
        let Range { start, end } = self.found.bytes;
        for mark in std::mem::take(&mut self.found.other_marks) {
            let marked = whole.get(mark.clone()).unwrap_or(whole);
            let is_in_sequel = end < mark.end && mark.start < end + self.sequel.len();
            let labels = self.labels().filter(|label| mark.start < start && repeats(label, marked));
            let mut labels = Vec::from_iter(labels.map(str::to_owned));
            if (is_in_sequel || !labels.is_empty()) && !self.is_released(marked) {
                self.marked_labels.append(&mut labels);
                if is_in_sequel {
                    self.sequel.clear();
                }
            }
        }
    }

    /// Whether a person has overruled the scan of a title or of some sentences.
    pub(crate) fn is_released(&self, text: &str) -> bool {
        let has = |text: &str| self.found.releases.contains(&Release::of(text));
        self.found.is_trusted || has(text) || sentences(text).all(|bytes| has(&text[bytes]))
    }

    /// The day in the field `date` of its metadata, or else that on which its text was written.
    pub(crate) fn date(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Dated {
            date: String,
        }
        let own = serde_json::from_str::<Dated>(self.metadata.get()).ok().map(|it| it.date);
        let mut both = own.into_iter().chain(self.found.written_at.map(|time| time.to_string()));
        both.find_map(|time| search::fields::day(&time).map(str::to_owned))
    }
}

fn repeats(label: &str, marked: &str) -> bool {
    let mut lines = marked.lines().map(str::trim);
    lines.any(|line| !line.is_empty() && label.contains(line) || line.contains(label))
}

/// The hits in the order of their matches. A text is read once, and only if the excerpts of its matches do not
/// suffice. A hit that needs lost content is left out.
pub(super) async fn read(
    app: &App,
    tenant: TenantId,
    matches: Vec<PassageMatch>,
    extras: Extras,
) -> Result<Vec<Hit>, Problem> {
    let mut ranked = Vec::from_iter(matches.into_iter().enumerate());
    ranked.sort_by_key(|(_, passage)| (passage.of.id, passage.bytes.start));
    let blobs = app.system.blobs.of(tenant);
    let mut time = CpuTime::OF_SEARCH;
    let mut hits = BTreeMap::new();
    for own in ranked.chunk_by(|(_, one), (_, next)| one.of.id == next.of.id) {
        let (ranks, matches): (Vec<usize>, Vec<PassageMatch>) = own.iter().cloned().unzip();
        let Some(metadata) = unless_lost(stored_metadata(&blobs, matches[0].metadata).await)?
        else {
            continue;
        };
        if !extras.has_context && matches.iter().all(|found| found.excerpt.is_some()) {
            let own = matches.into_iter().filter_map(|mut found| {
                let excerpt = found.excerpt.take()?;
                let words = marks(&excerpt.text, &extras.terms);
                Some(Hit::new(found, excerpt, &words, &metadata))
            });
            hits.extend(ranks.into_iter().zip(own));
            continue;
        }
        let extras = extras.clone();
        let read = in_text(app, tenant, matches[0].of, &mut time, move |text, is_late| {
            (!is_late()).then(|| hits_in(text, matches, &metadata, &extras))
        });
        if let Some(found) = read.await? {
            hits.extend(ranks.into_iter().zip(found.ok_or_else(|| internal(()))?));
        }
    }
    Ok(hits.into_values().collect())
}

/// The characters in its document of some bytes of a passage that begins at `start`.
pub(crate) fn span(passage: &str, start: usize, bytes: &Range<usize>) -> TextSpan {
    let start = start + Unit::Char.count(&passage[..bytes.start]);
    TextSpan { start, end: start + Unit::Char.count(&passage[bytes.clone()]) }
}

/// The hits of one text, from matches with ascending starts. `None` if one is not in the text.
fn hits_in(
    searched: &Searched,
    matches: Vec<PassageMatch>,
    metadata: &RawValue,
    extras: &Extras,
) -> Option<Vec<Hit>> {
    let whole = &searched.text;
    let locator = searched.locator();
    let mut cursor = extras.has_context.then(|| Cursor::along(whole, searched.file_structure()));
    let passages = LazyCell::new(|| passages_along(whole, searched.file_structure()));
    let mut hits = Vec::new();
    let mut counted = 0;
    let mut start = 0;
    for found in matches {
        let bytes = found.bytes.clone();
        let text = whole.get(bytes.clone())?.to_owned();
        start += Unit::Char.count(whole.get(counted..bytes.start)?);
        counted = bytes.start;
        let step_end = extras.has_context.then(|| steps::end(whole, searched.structure(), &bytes));
        let step_end = step_end.unwrap_or(bytes.end);
        let mut unjudged = Vec::new();
        // Only a document with all its verdicts gives a clean one.
        if bytes.end < step_end
            && !found.is_trusted
            && found.verdict != Some(PassageVerdict::default())
        {
            let touched = passages.iter().filter(|it| bytes.end < it.end && it.start < step_end);
            unjudged.extend(touched.map(|it| (it.start, whole[it.clone()].to_owned())));
        }
        let spots = locator.spots(&(bytes.start..step_end));
        let words = if text == whole.trim() {
            marks_in_whole(&text, &extras.terms)
        } else {
            marks(&text, &extras.terms)
        };
        let excerpt = Excerpt { start, location: spots.location(&(0..text.len())), text };
        let outline = cursor.as_mut().map(|cursor| cursor.at(bytes.start).clone());
        hits.push(Hit {
            spots,
            outline: outline.unwrap_or_default(),
            sequel: whole[bytes.end..step_end].to_owned(),
            unjudged,
            ..Hit::new(found, excerpt, &words, metadata)
        });
    }
    if extras.has_context {
        hits.iter_mut().for_each(|hit| hit.apply_other_marks(whole));
    }
    Some(hits)
}
