//! The settings with which `DeBERTa` and `ModernBERT` encode the positions of tokens.

use serde::Deserialize;
use serde_json::Value;

use crate::convert::{CONFIG, ConvertError, unsupported};

/// The attention of `DeBERTa` has a vector for each distance between two tokens. Far ones share a vector.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::convert) struct Distances {
    /// Vectors for each direction.
    pub(in crate::convert) span: usize,
    /// The distance that gets the last vector, if far ones are shared.
    pub(in crate::convert) farthest: Option<usize>,
    pub(in crate::convert) is_normed: bool,
    /// The embeddings have absolute positions too.
    pub(in crate::convert) has_positions: bool,
}

impl Distances {
    pub(super) fn read(config: &Value) -> Result<Self, ConvertError> {
        let positive =
            |name: &str| config[name].as_u64().filter(|&it| it > 0).map(|it| it as usize);
        let terms = config["pos_att_type"].to_string();
        let refusal = if config["relative_attention"] != true {
            Some("relative_attention is not true")
        } else if !terms.contains("c2p") || !terms.contains("p2c") {
            Some("pos_att_type lacks c2p or p2c")
        } else if positive("conv_kernel_size").is_some() {
            Some("a convolution after the first layer is not supported")
        } else if positive("embedding_size")
            .is_some_and(|size| Some(size) != positive("hidden_size"))
        {
            Some("embedding_size is not hidden_size")
        } else {
            other_activation(&config["pooler_hidden_act"])
        };
        if let Some(why) = refusal {
            return Err(unsupported(CONFIG, why));
        }
        let most =
            positive("max_relative_positions").or_else(|| positive("max_position_embeddings"));
        let most = most.ok_or_else(|| unsupported(CONFIG, "max_position_embeddings is missing"))?;
        let buckets = positive("position_buckets");
        Ok(Self {
            span: buckets.unwrap_or(most),
            farthest: buckets.map(|_| most),
            is_normed: config["norm_rel_ebd"].to_string().contains("layer_norm"),
            has_positions: config["position_biased_input"] != false,
        })
    }

    /// The row of the vector for a token that lies `distance` places before the one that attends to it.
    pub(in crate::convert) fn row(&self, distance: i64) -> i64 {
        let span = self.span as i64;
        let exact = span / 2;
        let bucket = match self.farthest.filter(|_| distance.abs() > exact) {
            Some(farthest) => {
                // In `f32`, as in the library that trained the model, because the rounding decides at the borders.
                let growth = |far: i64| (far as f32 / exact as f32).ln();
                let share = growth(distance.abs()) / growth(farthest as i64 - 1);
                distance.signum() * ((share * (exact - 1) as f32).ceil() as i64 + exact)
            }
            None => distance,
        };
        (bucket + span).clamp(0, 2 * span - 1)
    }
}

/// The attention of `ModernBERT` turns queries and keys by their positions. Most layers see only the near tokens.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default)]
pub(in crate::convert) struct Rotations {
    global_attn_every_n_layers: usize,
    layer_types: Vec<String>,
    local_attention: usize,
    global_rope_theta: f32,
    local_rope_theta: Option<f32>,
}

impl Default for Rotations {
    fn default() -> Self {
        Self {
            global_attn_every_n_layers: 3,
            layer_types: Vec::new(),
            local_attention: 128,
            global_rope_theta: 160_000.0,
            local_rope_theta: Some(10_000.0),
        }
    }
}

impl Rotations {
    pub(super) fn read(config: &Value) -> Result<Self, ConvertError> {
        let mut read = Self::deserialize(config).map_err(|why| unsupported(CONFIG, why))?;
        if let Some(why) = other_activation(&config["classifier_activation"]) {
            return Err(unsupported(CONFIG, why));
        }
        // Version 5 of `transformers` writes the angles here.
        let kinds =
            ["full_attention", "sliding_attention"].map(|it| &config["rope_parameters"][it]);
        if kinds.iter().any(|kind| kind["rope_type"].as_str().is_some_and(|it| it != "default")) {
            return Err(unsupported(CONFIG, "rope_type is not \"default\""));
        }
        let [global, local] = kinds.map(|kind| kind["rope_theta"].as_f64().map(|it| it as f32));
        read.global_rope_theta = global.unwrap_or(read.global_rope_theta);
        read.local_rope_theta = local.or(read.local_rope_theta);
        Ok(read)
    }

    /// The tokens that a layer sees on each side; `None` for all.
    pub(in crate::convert) fn reach(&self, layer: usize) -> Option<usize> {
        let is_global = match self.layer_types.get(layer) {
            Some(kind) => kind == "full_attention",
            None => layer.is_multiple_of(self.global_attn_every_n_layers),
        };
        (!is_global).then_some(self.local_attention / 2)
    }

    /// The base of the wavelengths in the layers with a reach, or in the others.
    pub(in crate::convert) fn base(&self, is_local: bool) -> f32 {
        self.local_rope_theta.filter(|_| is_local).unwrap_or(self.global_rope_theta)
    }
}

fn other_activation(name: &Value) -> Option<&'static str> {
    name.as_str()
        .filter(|&name| name != "gelu")
        .map(|_| "the activation of the head is not \"gelu\"")
}
