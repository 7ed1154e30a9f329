//! Passes analysed terms to tantivy. The first word of a value is the prefix of all its terms.

use std::str::SplitTerminator;

use tantivy::tokenizer::{Token, TokenStream, Tokenizer};

/// A tantivy tokenizer that puts the first word of a value in front of each later word.
#[derive(Clone)]
pub(super) struct Prefixed;

/// The token stream of [`Prefixed`] for one value.
pub(super) struct Terms<'a> {
    rest: SplitTerminator<'a, [char; 1]>,
    prefix_bytes: usize,
    token: Token,
}

impl Tokenizer for Prefixed {
    type TokenStream<'a> = Terms<'a>;

    fn token_stream<'a>(&'a mut self, value: &'a str) -> Terms<'a> {
        // A search for a character would call `memchr`, which is slower for short terms.
        let mut rest = value.split_terminator([' ']);
        let text = rest.next().unwrap_or_default().to_owned();
        Terms { rest, prefix_bytes: text.len(), token: Token { text, ..Token::default() } }
    }
}

impl TokenStream for Terms<'_> {
    fn advance(&mut self) -> bool {
        let Some(term) = self.rest.next() else { return false };
        self.token.text.truncate(self.prefix_bytes);
        self.token.text.push_str(term);
        self.token.position = self.token.position.wrapping_add(1);
        true
    }

    fn token(&self) -> &Token {
        &self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        &mut self.token
    }
}
