//! Finds the place in a text of each token that the reader has recorded for it.

use std::ops::Range;

use crate::docx::trace::{Kind, Token};
use crate::flow::is_shifted;

/// Most white space that is searched for the borders of cells. A row has at most 63 cells, with two tokens each.
const BLANKS_MAX: usize = 256;

/// Bytes of the text, and their origin. The spans of a text follow each other without gaps.
pub(super) struct Span<'a> {
    /// Empty for white space that the reader has trimmed.
    pub(super) bytes: Range<usize>,
    /// `None` for notation and white space that the reader has added.
    pub(super) token: Option<&'a Token>,
    /// The bytes of the token. If their number differs from that of `bytes`, they are one character.
    pub(super) source: Range<usize>,
}

struct Aligner<'a> {
    text: &'a str,
    position: usize,
    spans: Vec<Span<'a>>,
    /// Whether the last character that was found may have notation after it.
    is_after_styled: bool,
}

/// `None` if the tokens and the text differ in more than white space and notation.
pub(super) fn spans<'a>(tokens: &'a [Token], text: &'a str) -> Option<Vec<Span<'a>>> {
    let mut aligner = Aligner { text, position: 0, spans: Vec::new(), is_after_styled: false };
    for (index, token) in tokens.iter().enumerate() {
        if aligner.has_typed(token, &tokens[index + 1..]) {
            aligner.push(Some(token), 0..1, 1);
            continue;
        }
        for (offset, next) in token.text.char_indices() {
            let bytes = aligner.find(token, next)?;
            aligner.push(Some(token), offset..offset + next.len_utf8(), bytes);
        }
    }
    aligner.skip(|shown| shown.is_whitespace() || shown == '~');
    (aligner.position == text.len()).then_some(aligner.spans)
}

impl<'a> Aligner<'a> {
    /// Whether the text goes on with this tab or line break of a cell. It does where a version has typed it, while the
    /// reader gives a space or nothing. The borders that follow must still find their own characters.
    fn has_typed(&self, token: &Token, later: &[Token]) -> bool {
        let rest = &self.text[self.position..];
        let is_break = token.kind == Kind::Whole && matches!(&*token.text, "\t" | "\n");
        if !token.is_in_row || !is_break || !rest.starts_with(&token.text) {
            return false;
        }
        let blanks = later.iter().take(BLANKS_MAX).take_while(|it| it.text.trim().is_empty());
        let borders = blanks.filter(|it| !it.is_in_row && it.text == token.text).count();
        let shown = rest.chars().take(BLANKS_MAX).take_while(|sign| sign.is_whitespace());
        shown.filter(|sign| token.text.starts_with(*sign)).count() > borders
    }

    /// Moves to a character of a token, and returns the number of bytes that it has in the text.
    fn find(&mut self, token: &Token, wanted: char) -> Option<usize> {
        let is_styled = matches!(token.kind, Kind::Styled | Kind::Whole);
        let has_notation = is_styled || self.is_after_styled;
        let skips_space =
            !wanted.is_whitespace() || matches!(token.kind, Kind::CellEnd | Kind::RowEnd);
        self.skip(|shown| {
            let is_notation = has_notation && matches!(shown, '~' | '^');
            shown != wanted && (is_notation || skips_space && shown.is_whitespace())
        });
        let is_flattened = token.is_in_row && matches!(wanted, '\t' | '\n');
        let wanted = if is_flattened { ' ' } else { wanted };
        match self.text[self.position..].chars().next() {
            Some(shown) if shown == wanted || is_styled && is_shifted(wanted, shown) => {
                self.is_after_styled = is_styled;
                Some(shown.len_utf8())
            }
            Some(_) | None => wanted.is_whitespace().then_some(0),
        }
    }

    fn skip(&mut self, is_added: impl Fn(char) -> bool) {
        while let Some(added) = self.text[self.position..].chars().next().filter(|it| is_added(*it))
        {
            self.push(None, 0..0, added.len_utf8());
        }
    }

    fn push(&mut self, token: Option<&'a Token>, source: Range<usize>, bytes: usize) {
        let bytes = self.position..self.position + bytes;
        self.position = bytes.end;
        let continues = |last: &&mut Span<'_>| {
            last.token.zip(token).is_some_and(|(one, other)| std::ptr::eq(one, other))
                && last.bytes.len() == last.source.len()
                && bytes.len() == source.len()
        };
        match self.spans.last_mut().filter(continues) {
            Some(last) => {
                last.bytes.end = bytes.end;
                last.source.end = source.end;
            }
            None => self.spans.push(Span { bytes, token, source }),
        }
    }
}
