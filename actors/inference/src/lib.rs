//! Scores documents: rules and the embedded docrisk model behind one [`Scanner`].
//!
//! Invariant: the verdict of a text depends on the text alone. Not on the batch it came in, not on the engine and
//! not on the machine, because every number the model adds up is a small integer and exact in `f32`.
//!
//! Models of operators run in processes of their own ([`process`], [`worker`]). Only this crate uses ort and rten.

pub mod batch;
pub mod bundle;
mod confusables;
pub mod convert;
pub mod dataset;
mod decode;
mod detect;
mod engine;
pub mod evaluate;
mod features;
mod frame;
mod fusion;
mod model;
mod normal;
pub mod outputs;
pub mod personal;
mod pieces;
pub mod process;
mod repetition;
mod rules;
mod runs;
mod scan;
mod scorer;
mod sliding;
#[cfg(test)]
mod tests;
pub mod threshold;
mod tokens;
mod unicode;
pub mod verdict;
mod windows;
pub mod worker;

use std::{path::PathBuf, sync::Arc};

use engine::Engine;
pub use engine::EngineError;
pub use model::ModelIdentity;
use protocol::Digest;
use protocol::models::Source;
use rules::Rules;
pub use scorer::Scorer;
pub use verdict::{Action, QUARANTINE_AT, Severity, Signals, Span, Verdict};
pub use windows::windows;

/// Hash of this crate's code and of the versions of its libraries. A cached result counts only for the code that
/// computed it, so cache keys contain this hash.
pub const CODE_HASH: &str = env!("CODE_HASH");

/// Which engine the operator wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EngineChoice {
    /// ONNX Runtime for installed models if its library works. rten otherwise, and for the built-in model.
    #[default]
    Auto,
    /// ONNX Runtime, or the load fails.
    Ort,
    /// The embedded pure Rust engine.
    Rten,
}

/// Settings for loading a [`Scanner`].
#[derive(Debug, Clone)]
pub struct Options {
    /// Where libonnxruntime is. First in the search, before `ORT_DYLIB_PATH` and `lib/` beside the binary.
    pub library: Option<PathBuf>,
    /// Bound of one micro-batch of ONNX Runtime in padded tokens.
    pub padded_tokens: usize,
    /// Another training of the built-in model, to be measured in its place.
    pub retrained: Option<&'static [u8]>,
}

impl Default for Options {
    fn default() -> Options {
        Options { library: None, padded_tokens: model::PADDED_TOKENS, retrained: None }
    }
}

/// Why a [`Scanner`] could not be made.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// No path of the search holds a file. Only with [`EngineChoice::Ort`].
    #[error("libonnxruntime was not found; searched: {searched}")]
    LibraryMissing { searched: String },
    /// A library is there, but it cannot serve. Only with [`EngineChoice::Ort`].
    #[error("libonnxruntime at {path} cannot be used: {reason}")]
    LibraryBroken { path: String, reason: String },
    /// The embedded model is not the one the manifest names: the build is damaged.
    #[error("model docrisk has sha256 {found}, but the manifest says {expected}")]
    ModelDigest { found: String, expected: String },
    /// The engine refused the model.
    #[error("{engine} cannot load model docrisk: {reason}")]
    Model { engine: &'static str, reason: String },
    /// A rule does not compile: the build is damaged.
    #[error("rule {rule} does not compile: {reason}")]
    Rule { rule: String, reason: String },
}

/// One inference slot: rules, model and engine, ready to run on one thread.
///
/// Sharing it between threads is safe and may make them take turns; [`Scanner::slot`] gives a thread its own.
pub struct Scanner {
    rules: Arc<Rules>,
    engine: Box<dyn Engine>,
    identity: Arc<ModelIdentity>,
    padded_tokens: usize,
}

impl Scanner {
    /// Loads the embedded model, checks its digest, warms it once and logs which engine serves and why.
    pub fn load(choice: EngineChoice, options: Options) -> Result<Scanner, LoadError> {
        let sha256 = match options.retrained {
            Some(bytes) => Digest::of(bytes).to_string(),
            None => model::checked_digest()?,
        };
        let bytes = options.retrained.unwrap_or(model::BYTES);
        let rules = Arc::new(Rules::compile()?);
        let engine = engine::choose(choice, options.library.as_deref(), bytes)?;
        let identity = Arc::new(ModelIdentity::docrisk(sha256, engine.name(), engine.version()));
        let padded_tokens = options.padded_tokens.max(1);
        let scanner = Scanner { rules, engine, identity, padded_tokens };
        scanner.warm()?;
        Ok(scanner)
    }

    /// Another slot over the same rules and weights: with ONNX Runtime, it has its own session.
    pub fn slot(&self) -> Result<Scanner, LoadError> {
        Ok(Scanner {
            rules: Arc::clone(&self.rules),
            engine: self.engine.slot()?,
            identity: Arc::clone(&self.identity),
            padded_tokens: self.padded_tokens,
        })
    }

    /// Scans texts whose source is unknown.
    pub fn scan(&self, texts: &[&str]) -> Result<Vec<Verdict>, EngineError> {
        self.scan_from(Source::Auto, texts)
    }

    /// One verdict per text, in the order given. Never panics on a text, whatever it holds.
    pub fn scan_from(&self, source: Source, texts: &[&str]) -> Result<Vec<Verdict>, EngineError> {
        scan::examine(&self.rules, self.engine.as_ref(), self.padded_tokens, source, texts)
    }

    /// The verdict of the rules and of another detector, which gave `scores` for the [`windows()`] of the text.
    pub fn judge(
        &self,
        source: Source,
        text: &str,
        scores: &[impl AsRef<[f32]>],
    ) -> Result<Verdict, String> {
        let scores = Vec::from_iter(scores.iter().map(AsRef::as_ref));
        scan::judge(&self.rules, (self.engine.as_ref(), self.padded_tokens), source, text, &scores)
    }

    /// The model and engine that determine every result; each result names them.
    #[must_use]
    pub fn identity(&self) -> &ModelIdentity {
        &self.identity
    }

    fn warm(&self) -> Result<(), LoadError> {
        let warmed = self.scan(&["the first run pays for what the others share"]);
        warmed.map(|_| ()).map_err(|error| LoadError::Model {
            engine: self.engine.name(),
            reason: error.to_string(),
        })
    }
}

impl std::fmt::Debug for Scanner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scanner").field("identity", &self.identity).finish_non_exhaustive()
    }
}
