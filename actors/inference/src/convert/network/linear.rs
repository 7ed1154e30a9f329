//! Linear layers, in floats or in 8 bits.

use super::{Network, Vectors};
use crate::convert::onnx::Setting::Int;
use crate::convert::onnx::{Element, Value};
use crate::convert::weights::Matrix;
use crate::convert::{ConvertError, Precision, WEIGHTS, unsupported};

/// Processors without VNNI add two products in 16 bits, which larger weights would overflow.
const WEIGHT_MAX: i8 = 63;

/// A matrix of 8-bit numbers, with the scale of each row.
pub(super) struct Rounded {
    pub(super) bytes: Vec<u8>,
    pub(super) scales: Vec<f32>,
}

impl Network<'_> {
    pub(super) fn linear(
        &mut self,
        input: &Vectors,
        name: &str,
        precision: Precision,
    ) -> Result<Vectors, ConvertError> {
        let weight = self.weights.get(&format!("{name}.weight"), input.width)?;
        let bias = self.bias(name, weight.rows().len())?;
        Ok(self.affine(input, &weight, &bias, precision))
    }

    /// Several layers whose matrices are stored as one.
    pub(super) fn linears<const PARTS: usize>(
        &mut self,
        input: &Vectors,
        name: &str,
    ) -> Result<[Vectors; PARTS], ConvertError> {
        let Matrix { columns, values } =
            self.weights.get(&format!("{name}.weight"), input.width)?;
        let bias = self.bias(name, values.len() / columns)?;
        let rows = bias.len() / PARTS;
        if rows * PARTS != bias.len() {
            return Err(unsupported(WEIGHTS, format!("{name} does not have {PARTS} equal parts")));
        }
        Ok(std::array::from_fn(|part| {
            let values = values[part * rows * columns..][..rows * columns].to_vec();
            let bias = &bias[part * rows..][..rows];
            self.affine(input, &Matrix { columns, values }, bias, self.precision)
        }))
    }

    fn affine(
        &mut self,
        input: &Vectors,
        weight: &Matrix,
        bias: &[f32],
        precision: Precision,
    ) -> Vectors {
        let width = bias.len();
        let product = match precision {
            Precision::Int8 => self.rounded_product(&input.value, weight),
            Precision::Float => {
                let values = transposed(&weight.values, input.width);
                let weight = self.graph.floats(&[input.width, width], &values);
                self.graph.op("MatMul", &[&input.value, &weight])
            }
        };
        let bias = self.graph.floats(&[width], bias);
        Vectors { value: self.graph.op("Add", &[&product, &bias]), width }
    }

    /// Both engines fuse these operators.
    fn rounded_product(&mut self, input: &str, weight: &Matrix) -> Value {
        let graph = &mut self.graph;
        let Rounded { bytes, scales } = round_rows(weight, WEIGHT_MAX);
        let width = scales.len();
        let bytes = transposed(&bytes, weight.columns);
        let weight = graph.constant(&[weight.columns, width], Element::Int8, bytes);
        let weight_zeros = graph.constant(&[width], Element::Int8, vec![0; width]);
        let weight_scales = graph.floats(&[width], &scales);
        let [input, scale, zero] = graph.node("DynamicQuantizeLinear", &[input], &[]);
        let sums = graph.op("MatMulInteger", &[&input, &weight, &zero, &weight_zeros]);
        let sums = graph.op_with("Cast", &[&sums], &[("to", Int(Element::Float as i64))]);
        let scales = graph.op("Mul", &[&scale, &weight_scales]);
        graph.op("Mul", &[&sums, &scales])
    }
}

/// Rounds each row so that its largest magnitude becomes `largest`.
pub(super) fn round_rows(matrix: &Matrix, largest: i8) -> Rounded {
    let mut rounded =
        Rounded { bytes: Vec::with_capacity(matrix.values.len()), scales: Vec::new() };
    for row in matrix.rows() {
        let magnitude = row.iter().fold(0.0_f32, |most, value| most.max(value.abs()));
        let scale = (magnitude / f32::from(largest)).max(f32::MIN_POSITIVE);
        rounded
            .bytes
            .extend(row.iter().map(|value| ((value / scale).round() as i8).cast_unsigned()));
        rounded.scales.push(scale);
    }
    rounded
}

pub(super) fn transposed<T: Copy>(values: &[T], columns: usize) -> Vec<T> {
    let mut result = Vec::with_capacity(values.len());
    for column in 0..columns {
        result.extend(values[column..].iter().step_by(columns));
    }
    result
}
