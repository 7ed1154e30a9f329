//! The layers of `ModernBERT`: norms before each step, rotated queries and keys, a gate, and attention to near tokens.

use super::{Network, PADDING_PENALTY, TOKENS_FIRST, Vectors};
use crate::convert::ConvertError;
use crate::convert::config::{Config, Rotations};
use crate::convert::onnx::Setting::Ints;
use crate::convert::onnx::Value;

/// The constants of the layers with one reach.
struct Positions {
    cosines: Value,
    sines: Value,
    /// The matrix that turns each pair of dimensions by a right angle.
    turn: Value,
    penalty: Value,
}

impl Network<'_> {
    pub(super) fn modern_bert(
        &mut self,
        rotations: &Rotations,
        penalty: &str,
    ) -> Result<Vectors, ConvertError> {
        let words = self.words("embeddings.tok_embeddings.weight")?;
        let mut tokens = self.norm(&words, "embeddings.norm")?.value;
        let mut known = [None, None];
        for number in 0..self.config.layers {
            let reach = rotations.reach(number);
            let base = rotations.base(reach.is_some());
            let positions = known[usize::from(reach.is_some())]
                .get_or_insert_with(|| self.rotary_positions(base, reach, penalty));
            tokens = self.modern_layer(&tokens, number, positions)?;
        }
        self.norm(&tokens, "final_norm")
    }

    fn rotary_positions(&mut self, base: f32, reach: Option<usize>, penalty: &str) -> Positions {
        let Config { hidden, heads, ref positions, .. } = *self.config;
        let tokens = positions.len();
        let width = hidden / heads;
        let half = width / 2;
        let mut table = |rows: usize, columns: usize, cell: &dyn Fn(usize, usize) -> f32| {
            let cells = (0..rows * columns).map(|at| cell(at / columns, at % columns));
            self.graph.floats(&[rows, columns], &Vec::from_iter(cells))
        };
        let angle =
            |token: usize, at: usize| token as f32 / base.powf((at % half) as f32 / half as f32);
        let cosines = table(tokens, width, &|token, at| angle(token, at).cos());
        let sines = table(tokens, width, &|token, at| angle(token, at).sin());
        let turn = table(width, width, &|from, to| {
            f32::from(from + half == to) - f32::from(to + half == from)
        });
        let far = reach.map(|reach| {
            table(tokens, tokens, &|a, b| -PADDING_PENALTY * f32::from(a.abs_diff(b) > reach))
        });
        let penalty = match far.map(|far| self.for_tokens(&far, 2)) {
            Some(far) => self.graph.op("Add", &[penalty, &far]),
            None => penalty.to_owned(),
        };
        Positions {
            cosines: self.for_tokens(&cosines, 1),
            sines: self.for_tokens(&sines, 1),
            turn,
            penalty,
        }
    }

    fn modern_layer(
        &mut self,
        tokens: &str,
        number: usize,
        positions: &Positions,
    ) -> Result<Value, ConvertError> {
        let name = |part: &str| format!("layers.{number}.{part}");
        // The embeddings have just been normed.
        let normed = match number {
            0 => Vectors { value: tokens.to_owned(), width: self.config.hidden },
            _ => self.norm(tokens, &name("attn_norm"))?,
        };
        let projected: [Vectors; 3] = self.linears(&normed, &name("attn.Wqkv"))?;
        let [query, key, value] = projected.map(|it| self.by_head(&it.value, TOKENS_FIRST));
        let [query, key] = [query, key].map(|it| self.rotated(&it, positions));
        let key = self.graph.op_with("Transpose", &[&key], &[("perm", Ints(&[0, 1, 3, 2]))]);
        let scores = self.graph.op("MatMul", &[&query, &key]);
        let attended = self.attend(&scores, 1, &positions.penalty, &value);
        let mixed = self.linear(&attended, &name("attn.Wo"), self.precision)?;
        let tokens = self.graph.op("Add", &[tokens, &mixed.value]);
        let normed = self.norm(&tokens, &name("mlp_norm"))?;
        let [wide, gate] = self.linears(&normed, &name("mlp.Wi"))?;
        let active = self.gelu(&wide.value);
        let gated = Vectors { value: self.graph.op("Mul", &[&active, &gate.value]), ..wide };
        let narrow = self.linear(&gated, &name("mlp.Wo"), self.precision)?;
        Ok(self.graph.op("Add", &[&tokens, &narrow.value]))
    }

    fn rotated(&mut self, vectors: &str, positions: &Positions) -> Value {
        let turned = self.graph.op("MatMul", &[vectors, &positions.turn]);
        let along = self.graph.op("Mul", &[vectors, &positions.cosines]);
        let across = self.graph.op("Mul", &[&turned, &positions.sines]);
        self.graph.op("Add", &[&along, &across])
    }
}
