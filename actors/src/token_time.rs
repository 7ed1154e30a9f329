//! Estimates the time of a text from its tokens, and those from its bytes.

use std::time::Duration;

/// Close to the tokenizers of the encoders, for English and for scripts with several bytes to a character.
const TOKEN_BYTES: usize = 4;
/// The fixed cost of a text, in tokens.
const TEXT_TOKENS: usize = 8;

/// The speed of a model.
#[derive(Clone, Copy, Debug)]
pub struct TokenTime {
    pub(crate) each: Duration,
    /// The model cuts a longer text off.
    pub(crate) tokens_max: usize,
}

impl TokenTime {
    /// That of the built-in detector.
    pub const BUILT_IN: Self = Self { each: Duration::from_micros(5), tokens_max: usize::MAX };
    /// Assumed while a model has not run: a small transformer.
    pub(crate) const GUESS: Self = Self { each: Duration::from_micros(200), ..Self::BUILT_IN };

    /// The time for which a text of so many bytes holds an inference slot.
    #[must_use]
    pub fn of(self, bytes: usize) -> Duration {
        self.each.saturating_mul(self.tokens(bytes).try_into().unwrap_or(u32::MAX))
    }

    pub(crate) fn tokens(self, bytes: usize) -> usize {
        (bytes / TOKEN_BYTES).min(self.tokens_max) + TEXT_TOKENS
    }
}
