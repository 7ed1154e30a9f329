//! The embedded engine: rten, pure Rust. It runs the graphs of operators; [`tables`] computes the built-in model.

mod graph;
mod tables;

use std::sync::Arc;

use rten::ThreadPool;

use self::tables::Tables;
use super::{Engine, EngineError};
use crate::{LoadError, features::Features, model::Outputs};

pub(super) use graph::OpenGraph;

const NAME: &str = "rten";
/// The crate does not tell its own version; the pin in the workspace manifest and a test keep this true.
const VERSION: &str = "0.27.0";

/// Runs the built-in model for one inference slot.
pub(super) struct RtenEngine {
    tables: Arc<Tables>,
}

impl RtenEngine {
    pub(super) fn load(bytes: &'static [u8]) -> Result<RtenEngine, LoadError> {
        let tables = Tables::read(bytes).ok_or_else(|| LoadError::Model {
            engine: NAME,
            reason: "the graph is no training of the built-in model".to_owned(),
        })?;
        Ok(RtenEngine { tables: Arc::new(tables) })
    }
}

impl Engine for RtenEngine {
    fn name(&self) -> &'static str {
        NAME
    }

    fn version(&self) -> &str {
        VERSION
    }

    fn run(
        &self,
        features: &mut dyn Iterator<Item = Features>,
        _padded_tokens: usize,
        kinds_from: f32,
    ) -> Result<Vec<Outputs>, EngineError> {
        Ok(features.flat_map(|features| self.tables.outputs(&features, kinds_from)).collect())
    }

    fn slot(&self) -> Result<Box<dyn Engine>, LoadError> {
        Ok(Box::new(RtenEngine { tables: Arc::clone(&self.tables) }))
    }
}

/// Without a pool of its own a run would spread over all cores and disturb the other slots.
fn one_thread() -> Arc<ThreadPool> {
    Arc::new(ThreadPool::with_num_threads(1))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_version_is_the_pinned_one() {
        let manifest = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.toml"));
        assert!(manifest.contains(&format!("rten = \"={}\"", super::VERSION)));
    }
}
