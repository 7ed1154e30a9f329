//! Computes the built-in model from the constants of its graph. rten would hold a copy of the tables, copy and convert
//! each row of two or three bytes, and change threads for each run.
//!
//! Invariant: the outputs have the bits of those of the graph that `deploy/models/train_fast.py` writes.

use prost::Message;
use prost::bytes::Bytes;

use crate::features::{BITS, Features};
use crate::model::{self, KINDS, LOGIT_UNIT, Outputs};

/// Columns of the first table: the model for attacks and the model for instructions.
const MODELS: usize = 2;
/// The kinds of attacks have one row of weights for this many features.
const KIND_SHARE: usize = 16;
/// Rows that are read before they are added. In a loop that only reads, the processor waits for many of them at a time.
const ROWS_AT_ONCE: usize = 256;
/// The numbers of two types in ONNX.
const FLOAT: i32 = 1;
const INT8: i32 = 3;
/// The operators of the graph, in order.
const OPERATORS: &str = "Gather Cast ReduceSum Mul Mul Floor Add Gather Gather \
    Div Gather Cast ReduceSum Mul Mul Floor Add Add Max Concat Identity";
/// Columns of both tables.
const COLUMNS: usize = MODELS + KINDS.len();

/// The sums of the columns of the first table, and the number of ids.
type Sums = [i32; MODELS + 1];

/// The two tables of 8-bit weights, in place in the file of the model, and the constants that turn sums into logits.
pub(super) struct Tables {
    models: Bytes,
    kinds: Bytes,
    steps: [f32; COLUMNS],
    biases: [f32; COLUMNS],
    /// Added to the log-odds of an attack in a prompt.
    for_prompts: f32,
}

impl Tables {
    /// Finds the constants in an ONNX file; `None` if it is no training of the built-in model.
    pub(super) fn read(file: &'static [u8]) -> Option<Tables> {
        let Graph { nodes, constants } = Model::decode(Bytes::from_static(file)).ok()?.graph?;
        let of_type = |element| {
            let tensors = constants.iter().filter(|tensor| tensor.element == element);
            Vec::from_iter(tensors.map(|tensor| tensor.bytes.clone()))
        };
        let [models, kinds] = of_type(INT8).try_into().ok()?;
        let [steps, biases, kind_step, kind_biases, for_prompts] =
            of_type(FLOAT).try_into().ok()?;
        let steps = floats(&[steps, kind_step.repeat(KINDS.len()).into()].concat())?;
        let biases = floats(&[biases, kind_biases].concat())?;
        let [for_prompts] = floats(&for_prompts)?;
        let is_known = nodes.iter().map(|node| &node.kind).eq(OPERATORS.split(' '))
            && models.len() == MODELS << BITS
            && kinds.len() * KIND_SHARE == KINDS.len() << BITS;
        is_known.then_some(Tables { models, kinds, steps, biases, for_prompts })
    }

    /// The outputs for each part. The kinds are 0 where all log-odds are below `kinds_from`.
    pub(super) fn outputs(&self, features: &Features, kinds_from: f32) -> Vec<Outputs> {
        let mut outputs = Vec::with_capacity(features.parts);
        for (part, [attack, instruction, ids]) in
            of_parts(self.sums(features)).into_iter().enumerate()
        {
            let scale = model::scale(ids as usize);
            let logit = |at: usize, sum: i32| {
                (sum as f32 * scale * self.steps[at]).floor() + self.biases[at]
            };
            let auto = logit(0, attack);
            let prompt = auto + self.for_prompts;
            let document = auto.max(logit(1, instruction));
            let mut kinds = [0.0; KINDS.len()];
            if prompt.max(document) * LOGIT_UNIT >= kinds_from {
                let sums = self.kind_sums(features, part);
                kinds = std::array::from_fn(|at| logit(MODELS + at, sums[at]));
            }
            outputs.push([auto, kinds[0], kinds[1], kinds[2], prompt, document]);
        }
        outputs
    }

    /// For each set of parts, the sums for the ids that exactly these parts have.
    fn sums(&self, features: &Features) -> Vec<Sums> {
        let table = &self.models.as_chunks().0[..1 << BITS];
        let mut sums = vec![Sums::default(); 1 << features.parts];
        let mut rows = [[0; MODELS]; ROWS_AT_ONCE];
        for features in features.all.chunks(ROWS_AT_ONCE) {
            for (row, feature) in rows.iter_mut().zip(features) {
                *row = table[feature.id()];
            }
            for (&[attack, instruction], feature) in rows.iter().zip(features) {
                add(&mut sums[feature.parts()], [weight(attack), weight(instruction), 1]);
            }
        }
        sums
    }

    fn kind_sums(&self, features: &Features, part: usize) -> [i32; KINDS.len()] {
        let table = self.kinds.as_chunks().0;
        let mut sums = [0; KINDS.len()];
        for feature in features.all.iter().filter(|feature| feature.parts() & (1 << part) != 0) {
            add(&mut sums, table[feature.id() / KIND_SHARE].map(weight));
        }
        sums
    }
}

/// The sums of each part, from those of each set of parts.
fn of_parts(mut sets: Vec<Sums>) -> Vec<Sums> {
    let mut parts = vec![Sums::default(); sets.len().ilog2() as usize];
    // The upper half of the sets has the last part. Without that part, they are the sets of the lower half.
    for (part, sums) in parts.iter_mut().enumerate().rev() {
        let (without, with) = sets.split_at_mut(1 << part);
        for (without, with) in without.iter_mut().zip(with) {
            add(sums, *with);
            add(without, *with);
        }
    }
    parts
}

fn add<const COUNT: usize>(sums: &mut [i32; COUNT], row: [i32; COUNT]) {
    sums.iter_mut().zip(row).for_each(|(sum, value)| *sum += value);
}

fn weight(byte: u8) -> i32 {
    byte.cast_signed().into()
}

fn floats<const COUNT: usize>(bytes: &[u8]) -> Option<[f32; COUNT]> {
    let numbers: [_; COUNT] = bytes.as_chunks().0.try_into().ok()?;
    Some(numbers.map(f32::from_le_bytes))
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
