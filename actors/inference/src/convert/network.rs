//! Writes the graph of a transformer: embeddings, layers, and the head of its task.

mod heads;
mod linear;

use std::f32::consts::SQRT_2;

use super::config::{Config, Family};
use super::onnx::Setting::{Float, Int, Ints};
use super::onnx::{Element, Graph, Value};
use super::weights::Weights;
use super::{ConvertError, Precision, Recipe, WEIGHTS, unsupported};

/// The inputs and the output of every graph.
pub(super) const IDS: &str = "input_ids";
pub(super) const MASK: &str = "attention_mask";
pub(super) const TYPES: &str = "token_type_ids";
pub(super) const OUTPUT: &str = "output";

/// A larger table of words has 8 bits in any precision, so that multilingual models fit into a bundle.
const FLOAT_WORDS_BYTES_MAX: usize = 160 << 20;
/// Subtracted from the attention to padding.
const PADDING_PENALTY: f32 = 10_000.0;

/// The names of the tensors of a layer.
struct LayerNames {
    prefix: &'static str,
    query_key_value: [&'static str; 3],
    mix: &'static str,
    mix_norm: &'static str,
    widen: &'static str,
    narrow: &'static str,
    norm: &'static str,
}

const BERT: LayerNames = LayerNames {
    prefix: "encoder.layer",
    query_key_value: ["attention.self.query", "attention.self.key", "attention.self.value"],
    mix: "attention.output.dense",
    mix_norm: "attention.output.LayerNorm",
    widen: "intermediate.dense",
    narrow: "output.dense",
    norm: "output.LayerNorm",
};

const DISTILBERT: LayerNames = LayerNames {
    prefix: "transformer.layer",
    query_key_value: ["attention.q_lin", "attention.k_lin", "attention.v_lin"],
    mix: "attention.out_lin",
    mix_norm: "sa_layer_norm",
    widen: "ffn.lin1",
    narrow: "ffn.lin2",
    norm: "output_layer_norm",
};

/// A value whose last axis has `width` numbers.
struct Vectors {
    value: Value,
    width: usize,
}

struct Network<'a> {
    graph: Graph,
    config: &'a Config,
    weights: &'a Weights,
    precision: Precision,
}

/// The bytes of `model.onnx`.
pub(super) fn build(
    config: &Config,
    weights: &Weights,
    recipe: Recipe,
) -> Result<Vec<u8>, ConvertError> {
    let mut graph = Graph::default();
    [IDS, MASK, TYPES].into_iter().for_each(|name| graph.input(name));
    let mask = graph.op_with("Cast", &[MASK], &[("to", Int(Element::Float as i64))]);
    let mut network = Network { graph, config, weights, precision: recipe.precision };
    let penalty = network.padding_penalty(&mask);
    let mut tokens = network.embeddings()?;
    for number in 0..config.layers {
        tokens = network.layer(&tokens, number, &penalty)?;
    }
    let result = network.head(recipe.task, &tokens, &mask)?;
    Ok(network.graph.finish(&result, OUTPUT))
}

impl Network<'_> {
    fn padding_penalty(&mut self, mask: &str) -> Value {
        let missing = self.with_number("Sub", mask, 1.0);
        let penalty = self.with_number("Mul", &missing, PADDING_PENALTY);
        let axes = self.graph.list(&[1, 2]);
        self.graph.op("Unsqueeze", &[&penalty, &axes])
    }

    fn embeddings(&mut self) -> Result<Vectors, ConvertError> {
        let words = self.words()?;
        let positions = self.positions()?;
        let types = self.types()?;
        let sum = self.graph.op("Add", &[&words, &positions]);
        self.add_and_norm(&sum, &types, "embeddings.LayerNorm")
    }

    fn words(&mut self) -> Result<Value, ConvertError> {
        let table = self.weights.get("embeddings.word_embeddings.weight", self.config.hidden)?;
        let shape = [table.rows().len(), table.columns];
        if self.precision == Precision::Float
            && size_of_val(&*table.values) <= FLOAT_WORDS_BYTES_MAX
        {
            let table = self.graph.floats(&shape, &table.values);
            return Ok(self.graph.op("Gather", &[&table, IDS]));
        }
        let rounded = linear::round_rows(&table, i8::MAX);
        let table = self.graph.constant(&shape, Element::Int8, rounded.bytes);
        let scales = self.graph.floats(&[shape[0], 1], &rounded.scales);
        let rows = self.graph.op("Gather", &[&table, IDS]);
        let rows = self.graph.op_with("Cast", &[&rows], &[("to", Int(Element::Float as i64))]);
        let scales = self.graph.op("Gather", &[&scales, IDS]);
        Ok(self.graph.op("Mul", &[&rows, &scales]))
    }

    fn positions(&mut self) -> Result<Value, ConvertError> {
        let Config { hidden, ref positions, .. } = *self.config;
        let table = self.weights.get("embeddings.position_embeddings.weight", hidden)?;
        let used = table.values.get(positions.start * hidden..positions.end.saturating_mul(hidden));
        let used =
            used.ok_or_else(|| unsupported(WEIGHTS, "the table of positions is too short"))?;
        let table = self.graph.floats(&[positions.len(), hidden], used);
        let zero = self.graph.list(&[0]);
        let second = self.graph.list(&[1]);
        let shape = self.graph.op("Shape", &[IDS]);
        let tokens = self.graph.op("Gather", &[&shape, &second]);
        Ok(self.graph.op("Slice", &[&table, &zero, &tokens, &zero]))
    }

    /// A model with one type or none gets the same vector for a question and its passage.
    fn types(&mut self) -> Result<Value, ConvertError> {
        const NAME: &str = "embeddings.token_type_embeddings.weight";
        let hidden = self.config.hidden;
        let mut table = vec![0.0; hidden];
        if self.weights.has(NAME) {
            table = self.weights.get(NAME, hidden)?.values;
        }
        let table = self.graph.floats(&[2, hidden], &table.repeat(2)[..2 * hidden]);
        Ok(self.graph.op("Gather", &[&table, TYPES]))
    }

    fn layer(
        &mut self,
        tokens: &Vectors,
        number: usize,
        penalty: &str,
    ) -> Result<Vectors, ConvertError> {
        let names = if self.config.family == Family::Distilbert { &DISTILBERT } else { &BERT };
        let name = |part: &str| format!("{}.{number}.{part}", names.prefix);
        let attended = self.attention(tokens, names.query_key_value.map(name), penalty)?;
        let mixed = self.linear(&attended, &name(names.mix), self.precision)?;
        let tokens = self.add_and_norm(&mixed.value, &tokens.value, &name(names.mix_norm))?;
        let wide = self.linear(&tokens, &name(names.widen), self.precision)?;
        let wide = Vectors { value: self.gelu(&wide.value), ..wide };
        let narrow = self.linear(&wide, &name(names.narrow), self.precision)?;
        self.add_and_norm(&narrow.value, &tokens.value, &name(names.norm))
    }

    fn attention(
        &mut self,
        tokens: &Vectors,
        [query, key, value]: [String; 3],
        penalty: &str,
    ) -> Result<Vectors, ConvertError> {
        let Config { hidden, heads, .. } = *self.config;
        let query = self.by_head(tokens, &query, &[0, 2, 1, 3])?;
        let key = self.by_head(tokens, &key, &[0, 2, 3, 1])?;
        let value = self.by_head(tokens, &value, &[0, 2, 1, 3])?;
        let scores = self.graph.op("MatMul", &[&query, &key]);
        let scores = self.with_number("Mul", &scores, ((hidden / heads) as f32).sqrt().recip());
        let scores = self.graph.op("Add", &[&scores, penalty]);
        let shares = self.graph.op_with("Softmax", &[&scores], &[("axis", Int(-1))]);
        let mixed = self.graph.op("MatMul", &[&shares, &value]);
        let mixed = self.graph.op_with("Transpose", &[&mixed], &[("perm", Ints(&[0, 2, 1, 3]))]);
        let shape = self.graph.list(&[0, 0, hidden as i64]);
        Ok(Vectors { value: self.graph.op("Reshape", &[&mixed, &shape]), width: hidden })
    }

    /// Projects the tokens, divides the result among the heads, and puts the axes into this order.
    fn by_head(
        &mut self,
        tokens: &Vectors,
        name: &str,
        order: &[i64],
    ) -> Result<Value, ConvertError> {
        let Config { hidden, heads, .. } = *self.config;
        let projected = self.linear(tokens, name, self.precision)?;
        let shape = self.graph.list(&[0, 0, heads as i64, (hidden / heads) as i64]);
        let divided = self.graph.op("Reshape", &[&projected.value, &shape]);
        Ok(self.graph.op_with("Transpose", &[&divided], &[("perm", Ints(order))]))
    }

    /// Both engines fuse the operators in this order into one.
    fn gelu(&mut self, x: &str) -> Value {
        let scaled = self.with_number("Div", x, SQRT_2);
        let erf = self.graph.op("Erf", &[&scaled]);
        let gate = self.with_number("Add", &erf, 1.0);
        let doubled = self.graph.op("Mul", &[x, &gate]);
        self.with_number("Mul", &doubled, 0.5)
    }

    fn add_and_norm(&mut self, a: &str, b: &str, name: &str) -> Result<Vectors, ConvertError> {
        let width = self.config.hidden;
        let sum = self.graph.op("Add", &[a, b]);
        let scale = self.vector(&format!("{name}.weight"), width)?;
        let bias = self.vector(&format!("{name}.bias"), width)?;
        let settings = [("axis", Int(-1)), ("epsilon", Float(self.config.epsilon))];
        let value = self.graph.op_with("LayerNormalization", &[&sum, &scale, &bias], &settings);
        Ok(Vectors { value, width })
    }

    fn vector(&mut self, name: &str, width: usize) -> Result<Value, ConvertError> {
        let values = self.weights.get(name, width)?.values;
        Ok(self.graph.floats(&[values.len()], &values))
    }

    fn with_number(&mut self, kind: &str, x: &str, number: f32) -> Value {
        let number = self.graph.float(number);
        self.graph.op(kind, &[x, &number])
    }
}
