//! Writes the graph of a transformer: embeddings, layers, and the head of its task.

mod deberta;
mod heads;
mod linear;
mod modern_bert;

use std::f32::consts::SQRT_2;

use self::deberta::Relative;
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

/// The orders of the axes of text, token, head and dimension in the attention.
const TOKENS_FIRST: &[i64] = &[0, 2, 1, 3];
const TOKENS_LAST: &[i64] = &[0, 2, 3, 1];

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

const DEBERTA: LayerNames = LayerNames {
    query_key_value: [
        "attention.self.query_proj",
        "attention.self.key_proj",
        "attention.self.value_proj",
    ],
    ..BERT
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
    recipe: &Recipe,
) -> Result<Vec<u8>, ConvertError> {
    let mut graph = Graph::default();
    [IDS, MASK].into_iter().for_each(|name| graph.input(name));
    let mask = graph.op_with("Cast", &[MASK], &[("to", Int(Element::Float as i64))]);
    let mut network = Network { graph, config, weights, precision: recipe.precision };
    let penalty = network.padding_penalty(&mask);
    let tokens = match &config.family {
        Family::ModernBert(rotations) => network.modern_bert(rotations, &penalty)?,
        Family::Bert | Family::Roberta | Family::Distilbert | Family::Deberta(_) => {
            network.bert(&penalty)?
        }
    };
    let result = network.head(recipe, &tokens, &mask)?;
    Ok(network.graph.finish(&result, OUTPUT))
}

impl Network<'_> {
    fn padding_penalty(&mut self, mask: &str) -> Value {
        let missing = self.with_number("Sub", mask, 1.0);
        let penalty = self.with_number("Mul", &missing, PADDING_PENALTY);
        let axes = self.graph.list(&[1, 2]);
        self.graph.op("Unsqueeze", &[&penalty, &axes])
    }

    fn bert(&mut self, penalty: &str) -> Result<Vectors, ConvertError> {
        let mut tokens = self.embeddings()?;
        let config = self.config;
        let distances = if let Family::Deberta(it) = &config.family { Some(it) } else { None };
        let relative = distances.map(|distances| self.relative(distances)).transpose()?;
        for number in 0..config.layers {
            tokens = self.layer(&tokens, number, penalty, relative.as_ref())?;
        }
        Ok(tokens)
    }

    fn embeddings(&mut self) -> Result<Vectors, ConvertError> {
        let words = self.words("embeddings.word_embeddings.weight")?;
        let is_relative = matches!(&self.config.family, Family::Deberta(it) if !it.has_positions);
        let positions = (!is_relative).then(|| self.positions()).transpose()?;
        let types = self.types()?;
        let sum = match positions {
            Some(positions) => self.graph.op("Add", &[&words, &positions]),
            None => words,
        };
        self.add_and_norm(&sum, &types, "embeddings.LayerNorm")
    }

    fn words(&mut self, name: &str) -> Result<Value, ConvertError> {
        let table = self.weights.get(name, self.config.hidden)?;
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
        Ok(self.for_tokens(&table, 1))
    }

    /// Cuts the first `axes` axes of a table to the number of tokens.
    fn for_tokens(&mut self, table: &str, axes: usize) -> Value {
        let zeros = self.graph.list(&[0, 0][..axes]);
        let second = self.graph.list(&[1, 1][..axes]);
        let shape = self.graph.op("Shape", &[IDS]);
        let tokens = self.graph.op("Gather", &[&shape, &second]);
        let axes = if axes == 1 { zeros.clone() } else { self.graph.list(&[0, 1]) };
        self.graph.op("Slice", &[table, &zeros, &tokens, &axes])
    }

    /// A model with one type or none gets the same vector for a question and its passage.
    fn types(&mut self) -> Result<Value, ConvertError> {
        const NAME: &str = "embeddings.token_type_embeddings.weight";
        self.graph.input(TYPES);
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
        relative: Option<&Relative>,
    ) -> Result<Vectors, ConvertError> {
        let names = match self.config.family {
            Family::Distilbert => &DISTILBERT,
            Family::Deberta(_) => &DEBERTA,
            Family::Bert | Family::Roberta | Family::ModernBert(_) => &BERT,
        };
        let name = |part: &str| format!("{}.{number}.{part}", names.prefix);
        let attended =
            self.attention(tokens, names.query_key_value.map(name), penalty, relative)?;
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
        names: [String; 3],
        penalty: &str,
        relative: Option<&Relative>,
    ) -> Result<Vectors, ConvertError> {
        let mut project = |name: &str, order: &[i64]| {
            let projected = self.linear(tokens, name, self.precision)?;
            Ok(self.by_head(&projected.value, order))
        };
        let query = project(&names[0], TOKENS_FIRST)?;
        let key = project(&names[1], TOKENS_LAST)?;
        let value = project(&names[2], TOKENS_FIRST)?;
        let scores = self.graph.op("MatMul", &[&query, &key]);
        let Some(relative) = relative else { return Ok(self.attend(&scores, 1, penalty, &value)) };
        let scores = self.with_distances(&scores, [&query, &key], &names, relative)?;
        Ok(self.attend(&scores, 3, penalty, &value))
    }

    /// Mixes the values by their scores, each of which is a sum of so many products of vectors.
    fn attend(&mut self, scores: &str, products: usize, penalty: &str, value: &str) -> Vectors {
        let Config { hidden, heads, .. } = *self.config;
        let scale = ((products * hidden / heads) as f32).sqrt().recip();
        let scores = self.with_number("Mul", scores, scale);
        let scores = self.graph.op("Add", &[&scores, penalty]);
        let shares = self.graph.op_with("Softmax", &[&scores], &[("axis", Int(-1))]);
        let mixed = self.graph.op("MatMul", &[&shares, value]);
        let mixed = self.graph.op_with("Transpose", &[&mixed], &[("perm", Ints(TOKENS_FIRST))]);
        let shape = self.graph.list(&[0, 0, hidden as i64]);
        Vectors { value: self.graph.op("Reshape", &[&mixed, &shape]), width: hidden }
    }

    /// Divides the vectors of the tokens among the heads, and puts the axes into this order.
    fn by_head(&mut self, vectors: &str, order: &[i64]) -> Value {
        let Config { hidden, heads, .. } = *self.config;
        let shape = self.graph.list(&[0, 0, heads as i64, (hidden / heads) as i64]);
        let divided = self.graph.op("Reshape", &[vectors, &shape]);
        self.graph.op_with("Transpose", &[&divided], &[("perm", Ints(order))])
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
        let sum = self.graph.op("Add", &[a, b]);
        self.norm(&sum, name)
    }

    fn norm(&mut self, x: &str, name: &str) -> Result<Vectors, ConvertError> {
        let width = self.config.hidden;
        let scale = self.vector(&format!("{name}.weight"), width)?;
        let bias = self.bias(name, width)?;
        let bias = self.graph.floats(&[width], &bias);
        let settings = [("axis", Int(-1)), ("epsilon", Float(self.config.epsilon))];
        let value = self.graph.op_with("LayerNormalization", &[x, &scale, &bias], &settings);
        Ok(Vectors { value, width })
    }

    fn vector(&mut self, name: &str, width: usize) -> Result<Value, ConvertError> {
        let values = self.weights.get(name, width)?.values;
        Ok(self.graph.floats(&[values.len()], &values))
    }

    /// Only `ModernBERT` may lack a bias.
    fn bias(&self, name: &str, width: usize) -> Result<Vec<f32>, ConvertError> {
        let name = format!("{name}.bias");
        if matches!(self.config.family, Family::ModernBert(_)) && !self.weights.has(&name) {
            return Ok(vec![0.0; width]);
        }
        let bias = self.weights.get(&name, width)?.values;
        if bias.len() != width {
            return Err(unsupported(WEIGHTS, format!("{name} has several rows")));
        }
        Ok(bias)
    }

    fn with_number(&mut self, kind: &str, x: &str, number: f32) -> Value {
        let number = self.graph.float(number);
        self.graph.op(kind, &[x, &number])
    }
}
