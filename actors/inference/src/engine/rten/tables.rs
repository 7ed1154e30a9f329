//! Adds up the weights of the built-in model in place of its graph, which rten then runs from these sums on. The
//! operators of rten copy, convert and copy again each row of two or three bytes, and take many times as long.
//!
//! Invariant: the sums are those of the graph that `deploy/models/train_fast.py` writes.

use prost::Message;
use prost::bytes::Bytes;

use crate::features::BITS;
use crate::model::KINDS;

/// Columns of the first table: the model for attacks and the model for instructions.
const MODELS: usize = 2;
/// The kinds of attacks have one row of weights for this many features.
const KIND_SHARE: usize = 16;
/// Rows that are read before they are added. In a loop that only reads, the processor waits for many of them at a time.
const ROWS_AT_ONCE: usize = 256;
/// The number of the type `int8` in ONNX.
const INT8: i32 = 3;

/// The two tables of 8-bit weights, in place in the file of the model.
pub(super) struct Tables {
    models: Bytes,
    kinds: Bytes,
    /// Names of the values in the graph that hold the sums of each table.
    pub(super) names: [String; 2],
}

impl Tables {
    /// Finds the tables in an ONNX file; `None` if it is no training of the built-in model.
    pub(super) fn read(file: &'static [u8]) -> Option<Tables> {
        let Graph { nodes, constants } = Model::decode(Bytes::from_static(file)).ok()?.graph?;
        let sums = nodes.into_iter().filter(|node| node.kind == "ReduceSum");
        let names = Vec::from_iter(sums.flat_map(|node| node.outputs)).try_into().ok()?;
        let tables = constants.into_iter().filter(|tensor| tensor.element == INT8);
        let [models, kinds] = Vec::from_iter(tables.map(|tensor| tensor.bytes)).try_into().ok()?;
        let has_sizes =
            models.len() == MODELS << BITS && kinds.len() * KIND_SHARE == KINDS.len() << BITS;
        has_sizes.then_some(Tables { models, kinds, names })
    }

    /// The sums of the columns of each table for the ids of one window.
    pub(super) fn sums(&self, ids: &[i32]) -> ([f32; MODELS], [f32; KINDS.len()]) {
        (sums::<MODELS, 1>(&self.models, ids), sums::<_, KIND_SHARE>(&self.kinds, ids))
    }
}

fn sums<const COLUMNS: usize, const SHARE: usize>(table: &[u8], ids: &[i32]) -> [f32; COLUMNS] {
    let rows = table.as_chunks::<COLUMNS>().0;
    let mut sums = [0; COLUMNS];
    let mut read = [[0; COLUMNS]; ROWS_AT_ONCE];
    for ids in ids.chunks(ROWS_AT_ONCE) {
        for (row, &id) in read.iter_mut().zip(ids) {
            *row = rows[id as usize / SHARE];
        }
        for row in &read[..ids.len()] {
            for (sum, weight) in sums.iter_mut().zip(row) {
                *sum += i32::from(weight.cast_signed());
            }
        }
    }
    sums.map(|sum| sum as f32)
}

/// This and the following messages have only those fields of `onnx.proto` that are needed, under their numbers.
#[derive(Message)]
struct Model {
    #[prost(message, optional, tag = "7")]
    graph: Option<Graph>,
}

#[derive(Message)]
struct Graph {
    #[prost(message, repeated, tag = "1")]
    nodes: Vec<Node>,
    #[prost(message, repeated, tag = "5")]
    constants: Vec<Tensor>,
}

#[derive(Message)]
struct Node {
    #[prost(string, repeated, tag = "2")]
    outputs: Vec<String>,
    #[prost(string, tag = "4")]
    kind: String,
}

#[derive(Message)]
struct Tensor {
    #[prost(int32, tag = "2")]
    element: i32,
    #[prost(bytes = "bytes", tag = "9")]
    bytes: Bytes,
}
