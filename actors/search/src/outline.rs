//! Finds the labels of a position in a text: the title and headings above it, the header of its table, the line that
//! opens its list, or its question in an FAQ. Labels often name the topic that a sentence leaves out.
//!
//! After a change here, raise `text::FORMAT`, so that search indexes are rebuilt.

use structure::{Structure, is_wrapped};

/// Longest line that labels other lines.
const LABEL_BYTES_MAX: usize = 240;
/// Longest heading without Markdown's `#`.
const PLAIN_BYTES_MAX: usize = 80;

/// The kinds of labels, outermost first. A new label replaces the current ones of its own kind and of later kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The first line unless it is a sentence, or the subject of an email.
    Title,
    /// A Markdown heading and its level.
    Heading(usize),
    /// A short line after a blank one.
    PlainHeading,
    /// A line that ends with a colon or a question mark. It labels one paragraph.
    Opening,
    TableHeader,
}

/// The labels of one line.
#[derive(Clone, Debug, Default)]
pub struct Outline {
    labels: Vec<(Kind, String)>,
    /// Whether the line is the last label itself.
    is_label: bool,
    /// Whether the line belongs to a fenced block of code.
    is_code: bool,
    /// The fence of the block that is still open after the line.
    fence: Option<String>,
}

impl Outline {
    /// The labels, outermost first.
    pub fn labels(&self) -> impl Iterator<Item = &str> {
        self.labels.iter().map(|(_, label)| label.as_str())
    }

    #[must_use]
    pub fn without(&self, is_left_out: impl Fn(&str) -> bool) -> Self {
        let mut rest = self.clone();
        rest.labels.retain(|(_, label)| !is_left_out(label));
        rest
    }

    /// The innermost label, unless that is the title of the whole text.
    pub(crate) fn nearest(&self) -> &str {
        let inner = self.labels.last().filter(|(kind, _)| *kind > Kind::Heading(1));
        inner.map_or("", |(_, label)| label)
    }

    pub(crate) fn is_label(&self) -> bool {
        self.is_label
    }

    pub(crate) fn is_code(&self) -> bool {
        self.is_code
    }

    fn read_fence(&mut self, line: &str) {
        let (fence, rest) = line.split_at(line.len() - line.trim_start_matches(['`', '~']).len());
        self.is_code = self.fence.is_some();
        match &self.fence {
            Some(open) if fence.starts_with(open) && rest.is_empty() => self.fence = None,
            // A longer row of tildes underlines a heading in other formats.
            None if (fence.starts_with("```") || fence == "~~~") && !rest.contains(['`', '~']) => {
                self.fence = Some(fence.to_owned());
                self.is_code = true;
            }
            Some(_) | None => {}
        }
    }
}

/// Reads a text line by line, and tracks the [`Outline`] of the current line.
#[derive(Debug)]
pub struct Cursor<'a> {
    text: &'a str,
    /// The start of the first line that was not read.
    next: usize,
    /// The last line that was not blank, and whether a blank one followed it.
    previous: Option<(&'a str, bool)>,
    /// With the blocks of a file, headings and tables are not guessed.
    structure: Option<&'a Structure>,
    outline: Outline,
}

impl<'a> Cursor<'a> {
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        Self::along(text, None)
    }

    /// A cursor in a text that may have blocks from a file.
    #[must_use]
    pub fn along(text: &'a str, structure: Option<&'a Structure>) -> Self {
        Self { text, next: 0, previous: None, structure, outline: Outline::default() }
    }

    /// A cursor in a part of a text, whose first line has this outline.
    pub(crate) fn within(part: &'a str, outline: Outline) -> Self {
        let first = part.split_inclusive('\n').next().unwrap_or_default();
        Self {
            text: part,
            next: first.len(),
            previous: Some((first.trim(), false)),
            structure: None,
            outline,
        }
    }

    /// The outline of the line that contains the offset `byte`. Offsets must not decrease between calls.
    pub fn at(&mut self, byte: usize) -> &Outline {
        for line in self.text[self.next..].split_inclusive('\n') {
            if self.next > byte {
                break;
            }
            let bytes = self.next..self.next + line.len();
            self.next = bytes.end;
            match line.trim() {
                "" => self.previous = self.previous.map(|(line, _)| (line, true)),
                line if let Some(structure) = self.structure => {
                    self.read_block(line, structure, structure.touching(&bytes).start)
                }
                line => self.read(line),
            }
        }
        &self.outline
    }

    fn read_block(&mut self, line: &'a str, structure: &Structure, at: usize) {
        let own = structure.blocks().get(at).map(|block| block.kind).unwrap_or_default();
        let is_in_table = structure
            .continues_table(self.text, at.min(structure.blocks().len().saturating_sub(1)));
        let Outline { labels, is_label, is_code, .. } = &mut self.outline;
        labels.retain(|(kind, _)| match kind {
            _ if own == structure::Kind::Margin => false,
            Kind::Title | Kind::Heading(_) | Kind::PlainHeading => true,
            Kind::Opening => *is_label || is_in_table || matches!(own, structure::Kind::Item(_)),
            Kind::TableHeader => is_in_table,
        });
        *is_code = own == structure::Kind::Code;
        let kind = match own {
            structure::Kind::Heading(level) => Some(Kind::Heading(level.into())),
            structure::Kind::Row => (!is_in_table).then_some(Kind::TableHeader),
            structure::Kind::Code | structure::Kind::Margin => None,
            structure::Kind::Paragraph | structure::Kind::Item(_) | structure::Kind::Quote => {
                kind(line, self.previous).filter(|kind| matches!(kind, Kind::Title | Kind::Opening))
            }
        };
        self.label(line, kind);
    }

    fn read(&mut self, line: &'a str) {
        self.outline.read_fence(line);
        let Outline { labels, is_label, is_code, .. } = &mut self.outline;
        let is_paragraph = self.previous.is_some_and(|(_, is_blank)| is_blank);
        labels.retain(|(kind, _)| match kind {
            Kind::Title | Kind::Heading(_) | Kind::PlainHeading => true,
            Kind::Opening => *is_label || !is_paragraph,
            Kind::TableHeader => is_row(line),
        });
        // A comment in a block of code looks like a heading.
        let kind = kind(line, self.previous).filter(|_| !*is_code);
        self.label(line, kind);
    }

    fn label(&mut self, line: &'a str, kind: Option<Kind>) {
        // The first line of a wrapped paragraph is short and has no full stop either.
        let is_prose = matches!(kind, Some(Kind::Title | Kind::PlainHeading))
            && !line.starts_with("Subject: ")
            && is_wrapped(line, &self.text[self.next..]);
        let kind = kind.filter(|_| line.len() <= LABEL_BYTES_MAX && !is_prose);
        if let Some(kind) = kind {
            self.outline.labels.retain(|(outer, _)| *outer < kind);
            self.outline.labels.push((kind, line.to_owned()));
        }
        self.outline.is_label = kind.is_some();
        self.previous = Some((line, false));
    }
}

/// The kind of label that a line is, if any.
fn kind(line: &str, previous: Option<(&str, bool)>) -> Option<Kind> {
    let level = line.len() - line.trim_start_matches('#').len();
    let bare = line.trim_matches(['*', '_']);
    let is_plain = line.len() <= PLAIN_BYTES_MAX
        && bare.starts_with(|first: char| first.is_alphanumeric() && !first.is_lowercase())
        && !bare.ends_with(['.', ',', ';', '!', '。']);
    if (1..=6).contains(&level) && line[level..].starts_with(' ') {
        Some(Kind::Heading(level))
    } else if is_row(line) {
        let goes_on = previous.is_some_and(|(line, is_blank)| is_row(line) && !is_blank);
        (!goes_on).then_some(Kind::TableHeader)
    } else if bare.ends_with([':', '?', '？']) {
        Some(Kind::Opening)
    } else if line.starts_with("Subject: ") || previous.is_none() && is_plain {
        Some(Kind::Title)
    } else {
        let stands_apart = previous.is_some_and(|(_, is_blank)| is_blank);
        (stands_apart && is_plain && !line.contains(": ")).then_some(Kind::PlainHeading)
    }
}

pub(crate) fn is_row(line: &str) -> bool {
    line.starts_with('|') || line.contains('\t')
}
