//! Runs the graph of an uploaded model on rten, the pure-Rust ONNX engine, in a pool with one thread.

use std::path::Path;
use std::sync::Arc;

use rten::{Model, ModelOptions, NodeId, RunOptions, ThreadPool};
use rten_tensor::{NdTensorView, Tensor, prelude::*};

use super::{NAME, VERSION, one_thread};
use crate::bundle::Manifest;
use crate::engine::graph::{Graph, Rows};

/// A loaded graph with its output and its inputs: token ids and, if it takes them, attention mask and token types.
pub(crate) struct OpenGraph {
    model: Model,
    ids: NodeId,
    mask: Option<NodeId>,
    types: Option<NodeId>,
    output: NodeId,
    pool: Arc<ThreadPool>,
}

impl OpenGraph {
    pub(crate) fn load(file: &Path, manifest: &Manifest) -> Result<Self, String> {
        let mut options = ModelOptions::with_all_ops();
        // A graph that runs one text at a time would spend most of each run packing its weights.
        options.prepack_weights(manifest.batch_dependent);
        let model = options.load_file(file).map_err(|error| error.to_string())?;
        let node = |name: &protocol::Name| {
            model.node_id(name.as_str()).map_err(|_| format!("the graph has no {name}"))
        };
        let inputs = &manifest.inputs;
        let (ids, output) = (node(&inputs.ids)?, node(&manifest.output)?);
        let mask = inputs.mask.as_ref().map(node).transpose()?;
        let types = inputs.types.as_ref().map(node).transpose()?;
        Ok(Self { ids, mask, types, output, model, pool: one_thread() })
    }
}

impl Graph for OpenGraph {
    fn engine(&self) -> &'static str {
        NAME
    }

    fn version(&self) -> String {
        VERSION.to_owned()
    }

    fn run(&mut self, rows: &Rows) -> Result<Vec<f32>, String> {
        let shape = [rows.rows, rows.width];
        let mut inputs = vec![(self.ids, NdTensorView::from_data(shape, &rows.ids[..]).into())];
        if let Some(mask) = self.mask {
            inputs.push((mask, NdTensorView::from_data(shape, &rows.mask[..]).into()));
        }
        if let Some(types) = self.types {
            inputs.push((types, NdTensorView::from_data(shape, &rows.types[..]).into()));
        }
        let options = RunOptions::default().with_thread_pool(Some(Arc::clone(&self.pool)));
        let outputs = self.model.run_n(inputs, [self.output], Some(options));
        let [output] = outputs.map_err(|error| error.to_string())?;
        let numbers: Tensor<f32> = output.try_into().map_err(|error| format!("{error}"))?;
        Ok(numbers.to_vec())
    }
}
