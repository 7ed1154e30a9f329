//! The interface of the inference engines (ONNX Runtime and rten), and the choice between them.

pub(super) mod graph;
mod library;
mod ort;
mod rten;

use std::path::Path;

use super::{EngineChoice, LoadError, features::Features, model::Outputs};

/// A run that failed. Nothing of the batch was scored; trying again is harmless.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The engine returned an error.
    #[error("{engine} failed: {reason}")]
    Run { engine: &'static str, reason: String },
    /// The engine answered in a shape that the model does not have.
    #[error("{engine} gave {found} numbers for {rows} rows")]
    Shape { engine: &'static str, rows: usize, found: usize },
    /// A score is infinite or not a number.
    #[error("the model gave a score that is not finite")]
    NotFinite,
}

/// Runs docrisk, the built-in model. One instance serves one thread at a time.
pub(super) trait Engine: Send + Sync {
    fn name(&self) -> &'static str;
    fn version(&self) -> &str;
    /// The outputs for each part, in order and in units of a logit. `padded_tokens` limits one run of a graph.
    /// The engine may leave out the kinds of a part whose log-odds are all below `kinds_from`.
    fn run(
        &self,
        features: &mut dyn Iterator<Item = Features>,
        padded_tokens: usize,
        kinds_from: f32,
    ) -> Result<Vec<Outputs>, EngineError>;
    /// An instance for another thread.
    fn slot(&self) -> Result<Box<dyn Engine>, LoadError>;
}

/// Makes the engine of the built-in model. Unless ONNX Runtime is demanded, that is the embedded one, which adds the
/// weights up in place and so takes under a third of the time. One log line names the engine of installed models.
pub(super) fn choose(
    choice: EngineChoice,
    configured: Option<&Path>,
    model: &'static [u8],
) -> Result<Box<dyn Engine>, LoadError> {
    if choice == EngineChoice::Rten {
        return rten_because(model, "it is configured");
    }
    let runtime = match ort::runtime(&library::candidates(configured)) {
        Ok(runtime) => runtime,
        Err(error) if choice == EngineChoice::Ort => return Err(error),
        Err(error) => return rten_because(model, &error.to_string()),
    };
    tracing::info!(engine = "ort", version = &*runtime.version, library = %runtime.path.display(), "inference engine");
    if choice == EngineChoice::Ort {
        return Ok(Box::new(ort::OrtEngine::open(runtime, model)?));
    }
    Ok(Box::new(rten::RtenEngine::load(model)?))
}

fn rten_because(model: &'static [u8], reason: &str) -> Result<Box<dyn Engine>, LoadError> {
    let engine = rten::RtenEngine::load(model)?;
    tracing::info!(engine = "rten", version = engine.version(), reason, "inference engine");
    Ok(Box::new(engine))
}
