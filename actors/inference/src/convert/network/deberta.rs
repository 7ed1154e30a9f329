//! The attention of `DeBERTa`: each score adds the product of the query with a key for the distance of both tokens, and
//! that of the key with a query for it.

use super::Network;
use super::linear::transposed;
use crate::convert::config::{Config, Distances};
use crate::convert::onnx::Setting::{Int, Ints};
use crate::convert::onnx::Value;
use crate::convert::weights::Matrix;
use crate::convert::{ConvertError, WEIGHTS, unsupported};

/// The parts of the attention that all layers share.
pub(super) struct Relative {
    /// A vector for each distance.
    vectors: Matrix,
    /// For each pair of tokens, its place among the products of all tokens with all distances: of queries, and of keys.
    places: [Value; 2],
}

impl Network<'_> {
    pub(super) fn relative(&mut self, distances: &Distances) -> Result<Relative, ConvertError> {
        let Config { hidden, epsilon, ref positions, .. } = *self.config;
        let mut vectors = self.weights.get("encoder.rel_embeddings.weight", hidden)?;
        let rows = 2 * distances.span;
        if vectors.rows().len() != rows {
            return Err(unsupported(
                WEIGHTS,
                format!("the table of distances must have {rows} rows"),
            ));
        }
        if distances.is_normed {
            let scale = self.weights.get("encoder.LayerNorm.weight", hidden)?.values;
            let bias = self.bias("encoder.LayerNorm", hidden)?;
            for row in vectors.values.chunks_exact_mut(hidden) {
                let mean = row.iter().sum::<f32>() / hidden as f32;
                let variance =
                    row.iter().map(|it| (it - mean).powi(2)).sum::<f32>() / hidden as f32;
                for ((value, scale), bias) in row.iter_mut().zip(&scale).zip(&bias) {
                    *value = (*value - mean) / (variance + epsilon).sqrt() * scale + bias;
                }
            }
        }
        let tokens = positions.len() as i64;
        let places = [true, false].map(|is_query| {
            let pairs = (0..tokens).flat_map(|query| (0..tokens).map(move |key| (query, key)));
            let place = |(query, key): (i64, i64)| {
                rows as i64 * if is_query { query } else { key } + distances.row(query - key)
            };
            let table =
                self.graph.integers(&[positions.len(); 2], &Vec::from_iter(pairs.map(place)));
            self.for_tokens(&table, 2)
        });
        Ok(Relative { vectors, places })
    }

    /// `names` are those of the layer's projections.
    pub(super) fn with_distances(
        &mut self,
        scores: &str,
        [query, key]: [&str; 2],
        names: &[String; 3],
        relative: &Relative,
    ) -> Result<Value, ConvertError> {
        let key = self.graph.op_with("Transpose", &[key], &[("perm", Ints(&[0, 1, 3, 2]))]);
        let mut sum = scores.to_owned();
        for ((own, other), places) in
            [(query, &names[1]), (&key, &names[0])].into_iter().zip(&relative.places)
        {
            let of_distances = self.projected(&relative.vectors, other)?;
            let products = self.graph.op("MatMul", &[own, &of_distances]);
            let shape = self.graph.list(&[0, 0, -1]);
            let products = self.graph.op("Reshape", &[&products, &shape]);
            let term = self.graph.op_with("Gather", &[&products, places], &[("axis", Int(2))]);
            sum = self.graph.op("Add", &[&sum, &term]);
        }
        Ok(sum)
    }

    /// The projection of the distances, by head, dimension and distance. It is the same for every text.
    fn projected(&mut self, vectors: &Matrix, name: &str) -> Result<Value, ConvertError> {
        let Config { hidden, heads, .. } = *self.config;
        let own = name.replace(".self.", ".self.pos_");
        let name = if self.weights.has(&format!("{own}.weight")) { &own } else { name };
        let weight = self.weights.get(&format!("{name}.weight"), hidden)?;
        let rows = vectors.rows().len();
        let columns = transposed(&vectors.values, hidden);
        let mut values = Vec::with_capacity(hidden * rows);
        for (factors, bias) in weight.rows().zip(self.bias(name, hidden)?) {
            let mut sums = vec![bias; rows];
            for (factor, column) in factors.iter().zip(columns.chunks_exact(rows)) {
                sums.iter_mut().zip(column).for_each(|(sum, value)| *sum += factor * value);
            }
            values.extend(sums);
        }
        Ok(self.graph.floats(&[heads, hidden / heads, rows], &values))
    }
}
