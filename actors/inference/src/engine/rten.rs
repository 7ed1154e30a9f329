//! The embedded engine: rten, pure Rust. All slots share the weights; each has its own one-thread pool.

mod graph;
mod tables;

use std::sync::Arc;

use rten::{Model, NodeId, RunOptions, ThreadPool};
use rten_tensor::{NdTensor, NdTensorView, prelude::*};

use self::tables::Tables;
use super::{Batch, Engine, EngineError, shaped};
use crate::LoadError;

pub(super) use graph::OpenGraph;

const NAME: &str = "rten";
/// The crate does not tell its own version; the pin in the workspace manifest and a test keep this true.
const VERSION: &str = "0.27.0";

/// Runs the built-in model for one inference slot.
pub(super) struct RtenEngine {
    graph: Arc<Graph>,
    pool: Arc<ThreadPool>,
}

/// The built-in model, with the graph nodes that take the sums of its tables and the scales, and that of its output.
struct Graph {
    model: Model,
    tables: Tables,
    models: NodeId,
    kinds: NodeId,
    scale: NodeId,
    logits: NodeId,
}

impl RtenEngine {
    pub(super) fn load(bytes: &'static [u8]) -> Result<RtenEngine, LoadError> {
        let model = Model::load_static_slice(bytes).map_err(|error| refused(&error))?;
        let node = |name: &str| model.node_id(name).map_err(|error| refused(&error));
        let tables = Tables::read(bytes);
        let tables = tables.ok_or_else(|| refused(&"the graph lacks its two tables of weights"))?;
        let models = node(&tables.names[0])?;
        let kinds = node(&tables.names[1])?;
        let (scale, logits) = (node("scale")?, node("logits")?);
        let graph = Arc::new(Graph { model, tables, models, kinds, scale, logits });
        Ok(RtenEngine { graph, pool: one_thread() })
    }
}

impl Engine for RtenEngine {
    fn name(&self) -> &'static str {
        NAME
    }

    fn version(&self) -> &str {
        VERSION
    }

    fn run(&self, batch: &Batch) -> Result<Vec<f32>, EngineError> {
        let sums = batch.ids.chunks(batch.width).map(|ids| self.graph.tables.sums(ids));
        let (models, kinds): (Vec<_>, Vec<_>) = sums.unzip();
        let scales = NdTensorView::from_data([batch.rows, 1], batch.scales.as_slice());
        let inputs = vec![
            (self.graph.models, matrix(&models).into()),
            (self.graph.kinds, matrix(&kinds).into()),
            (self.graph.scale, scales.into()),
        ];
        let options = RunOptions::default().with_thread_pool(Some(Arc::clone(&self.pool)));
        let outputs = self.graph.model.run_n(inputs, [self.graph.logits], Some(options));
        let [output] = outputs.map_err(|error| failed(&error))?;
        let logits: NdTensor<f32, 2> = output.try_into().map_err(|error| failed(&error))?;
        shaped(NAME, batch.rows, logits.to_vec())
    }

    fn slot(&self) -> Result<Box<dyn Engine>, LoadError> {
        Ok(Box::new(RtenEngine { graph: Arc::clone(&self.graph), pool: one_thread() }))
    }
}

fn matrix<const COLUMNS: usize>(rows: &[[f32; COLUMNS]]) -> NdTensorView<'_, f32, 2> {
    NdTensorView::from_data([rows.len(), COLUMNS], rows.as_flattened())
}

/// Without a pool of its own a run would spread over all cores and disturb the other slots.
fn one_thread() -> Arc<ThreadPool> {
    Arc::new(ThreadPool::with_num_threads(1))
}

fn refused(error: &dyn std::fmt::Display) -> LoadError {
    LoadError::Model { engine: NAME, reason: error.to_string() }
}

fn failed(error: &dyn std::fmt::Display) -> EngineError {
    EngineError::Run { engine: NAME, reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_version_is_the_pinned_one() {
        let manifest = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.toml"));
        assert!(manifest.contains(&format!("rten = \"={}\"", super::VERSION)));
    }
}
