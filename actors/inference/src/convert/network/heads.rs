//! The last steps of each task, after the layers. They compute in floats, because they are small.

use protocol::models::Task;

use super::{Network, Vectors};
use crate::convert::config::{Config, Family, Pooling};
use crate::convert::onnx::Setting::{Int, Ints};
use crate::convert::onnx::Value;
use crate::convert::{CONFIG, ConvertError, Precision, Recipe, unsupported};
use crate::model::LOGITS;

/// Keeps the log-odds of a certain model finite.
const PROBABILITY_MIN: f32 = 1e-12;

impl Network<'_> {
    pub(super) fn head(
        &mut self,
        recipe: &Recipe,
        tokens: &Vectors,
        mask: &str,
    ) -> Result<Value, ConvertError> {
        Ok(match recipe.task {
            Task::Encoder => {
                let vector = self.pooled(tokens, mask);
                self.unit(&vector.value)
            }
            Task::Reranker => self.logits_of_text(tokens, mask)?,
            Task::Classifier => self.probabilities(tokens, mask)?,
            Task::Reader => self.linear(tokens, "qa_outputs", Precision::Float)?.value,
            Task::Tagger => {
                let logits = self.logits_of_labels(tokens, "classifier")?;
                self.softmax(&logits)
            }
            Task::Detector if recipe.thorough.is_some() => {
                self.linear(tokens, "head", Precision::Float)?.value
            }
            Task::Detector => self.detector(tokens, mask)?,
        })
    }

    fn pooled(&mut self, tokens: &Vectors, mask: &str) -> Vectors {
        let value = match self.config.pooling {
            Pooling::Mean => self.mean(tokens, mask),
            Pooling::First => self.token(&tokens.value, 0),
        };
        Vectors { value, width: tokens.width }
    }

    fn probabilities(&mut self, tokens: &Vectors, mask: &str) -> Result<Value, ConvertError> {
        let logits = self.logits_of_text(tokens, mask)?;
        let is_independent = self.config.has_independent_labels;
        Ok(if is_independent {
            self.graph.op("Sigmoid", &[&logits])
        } else {
            self.softmax(&logits)
        })
    }

    fn logits_of_text(&mut self, tokens: &Vectors, mask: &str) -> Result<Value, ConvertError> {
        let [inner, activation, outer] = match self.config.family {
            Family::Bert => ["pooler.dense", "Tanh", "classifier"],
            Family::Roberta => ["classifier.dense", "Tanh", "classifier.out_proj"],
            Family::Distilbert => ["pre_classifier", "Relu", "classifier"],
            Family::Deberta(_) => ["pooler.dense", "Gelu", "classifier"],
            Family::ModernBert(_) => ["head.dense", "Gelu", "classifier"],
        };
        let pooled = self.pooled(tokens, mask);
        let mut pooled = self.linear(&pooled, inner, Precision::Float)?;
        pooled.value = match activation {
            "Gelu" => self.gelu(&pooled.value),
            _ => self.graph.op(activation, &[&pooled.value]),
        };
        if matches!(self.config.family, Family::ModernBert(_)) {
            pooled = self.norm(&pooled.value, "head.norm")?;
        }
        self.logits_of_labels(&pooled, outer)
    }

    fn logits_of_labels(&mut self, input: &Vectors, name: &str) -> Result<Value, ConvertError> {
        let Vectors { value, width } = self.linear(input, name, Precision::Float)?;
        if width != self.config.labels.len() {
            return Err(unsupported(CONFIG, format!("id2label must have {width} labels")));
        }
        Ok(value)
    }

    /// The log-odds of an attack by a classifier, and logits that call every attack an injection.
    fn detector(&mut self, tokens: &Vectors, mask: &str) -> Result<Value, ConvertError> {
        let probabilities = self.probabilities(tokens, mask)?;
        let Config { has_independent_labels, ref attacks, .. } = *self.config;
        let mut share = |of_attacks: bool| {
            let chosen = Vec::from_iter(attacks.iter().map(|&it| f32::from(it == of_attacks)));
            let chosen = self.graph.floats(&[attacks.len()], &chosen);
            let own = self.graph.op("Mul", &[&probabilities, &chosen]);
            match has_independent_labels {
                true => self.graph.op_with("ReduceMax", &[&own], &[("axes", Ints(&[1]))]),
                false => self.along("ReduceSum", &own, 1),
            }
        };
        let attack = share(true);
        let harmless = if has_independent_labels {
            let one = self.graph.float(1.0);
            self.graph.op("Sub", &[&one, &attack])
        } else {
            share(false)
        };
        let [attack, harmless] = [attack, harmless].map(|share| {
            let positive = self.with_number("Add", &share, PROBABILITY_MIN);
            self.graph.op("Log", &[&positive])
        });
        let odds = self.graph.op("Sub", &[&attack, &harmless]);
        let [first, second] = [[1.0, 0.0, 0.0, 0.0], [0.0, 1.0, 0.0, 0.0]]
            .map(|it| self.graph.floats(&[LOGITS], &it));
        let odds = self.graph.op("Mul", &[&odds, &first]);
        Ok(self.graph.op("Add", &[&odds, &second]))
    }

    /// The mean of the tokens without the padding. Unlike `ReduceSum`, a running sum has one order in any batch.
    fn mean(&mut self, tokens: &Vectors, mask: &str) -> Value {
        let factors = self.along("Unsqueeze", mask, 2);
        let masked = self.graph.op("Mul", &[&tokens.value, &factors]);
        let axis = self.graph.integers(&[], &[1]);
        let running = self.graph.op("CumSum", &[&masked, &axis]);
        let total = self.token(&running, -1);
        let count = self.along("ReduceSum", mask, 1);
        self.graph.op("Div", &[&total, &count])
    }

    /// Scales each row to the length 1.
    fn unit(&mut self, vector: &str) -> Value {
        let squares = self.graph.op("Mul", &[vector, vector]);
        let sum = self.along("ReduceSum", &squares, 1);
        let length = self.graph.op("Sqrt", &[&sum]);
        self.graph.op("Div", &[vector, &length])
    }

    fn token(&mut self, tokens: &str, position: i64) -> Value {
        let position = self.graph.integers(&[], &[position]);
        self.graph.op_with("Gather", &[tokens, &position], &[("axis", Int(1))])
    }

    fn softmax(&mut self, logits: &str) -> Value {
        self.graph.op_with("Softmax", &[logits], &[("axis", Int(-1))])
    }

    fn along(&mut self, kind: &str, x: &str, axis: i64) -> Value {
        let axes = self.graph.list(&[axis]);
        self.graph.op(kind, &[x, &axes])
    }
}
