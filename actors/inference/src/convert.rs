//! Converts a transformer, as Hugging Face stores it, into a bundle. It knows BERT, `RoBERTa`, XLM-R,
//! `DistilBERT`, `DeBERTa` v2 and v3, and `ModernBERT`. The same files always give the same bytes.

mod config;
mod network;
mod onnx;
mod vocabulary;
mod weights;

use std::path::{Path, PathBuf};
use std::{fs, io};

use protocol::Name;
use protocol::models::Task;

use self::config::{Config, Family};
use self::weights::Weights;
use crate::batch::PADDED_TOKENS_DEFAULT;
use crate::bundle::{self, Inputs, Manifest, Pooling, Tokens};

/// The files of a model. It has either [`bundle::TOKENIZER`], or [`VOCABULARY`] with [`TOKENIZER_CONFIG`].
pub const CONFIG: &str = "config.json";
pub const WEIGHTS: &str = "model.safetensors";
pub const VOCABULARY: &str = "vocab.txt";
pub const TOKENIZER_CONFIG: &str = "tokenizer_config.json";
/// The files with which Sentence Transformers describes the steps after an encoder. Both are optional.
pub const MODULES: &str = "modules.json";
pub const POOLING: &str = "1_Pooling/config.json";

const THOROUGH_LAYERS: usize = 6;

/// Tokens that a model reads at a time. Attention costs their square.
const TOKENS_MAX: usize = 512;
const ENCODER_TOKENS_MAX: usize = 256;

/// The numbers in which the layers of a model compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// 8-bit weights with a scale for each output. Inputs are rounded to 8 bits as they arrive.
    Int8,
    Float,
}

impl Precision {
    /// The name in manifests and results.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Int8 => "int8",
            Self::Float => "fp32",
        }
    }
}

/// The languages of a thorough detector. Each has an encoder of its own.
#[derive(Clone, Copy, Debug)]
pub enum Languages {
    English,
    Many,
}

impl Languages {
    /// The tuned layers and the head that turn the encoder into the detector.
    fn tuned(self) -> &'static [u8] {
        static ENGLISH: &[u8] = include_bytes!("../../../deploy/models/thorough.safetensors");
        static MANY: &[u8] =
            include_bytes!("../../../deploy/models/thorough-multilingual.safetensors");
        match self {
            Self::English => ENGLISH,
            Self::Many => MANY,
        }
    }
}

/// The choices of a conversion.
#[derive(Clone, Debug)]
pub struct Recipe {
    pub task: Task,
    pub precision: Precision,
    /// Keeps only the lowest layers.
    pub layers: Option<usize>,
    /// The labels of a detector that mean an attack. Without any, they are all that have no harmless name.
    pub attack_labels: Vec<String>,
    thorough: Option<Languages>,
}

impl Recipe {
    #[must_use]
    pub fn new(task: Task, precision: Precision) -> Self {
        Self { task, precision, layers: None, attack_labels: Vec::new(), thorough: None }
    }

    /// The thorough detector. Its model must be the encoder on which it was trained.
    #[must_use]
    pub fn thorough(languages: Languages) -> Self {
        let layers = Some(THOROUGH_LAYERS);
        Self { layers, thorough: Some(languages), ..Self::new(Task::Detector, Precision::Int8) }
    }
}

/// Why a model cannot be converted.
#[derive(Debug, thiserror::Error)]
pub enum ConvertError {
    #[error("{}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error("{file}: {why}")]
    Unsupported { file: &'static str, why: String },
}

/// The files of a bundle.
#[derive(Debug)]
pub struct Converted {
    pub manifest: Manifest,
    model: Vec<u8>,
    tokenizer: Vec<u8>,
}

impl Converted {
    /// The bundle as a tar file.
    pub fn pack(&self) -> io::Result<Vec<u8>> {
        bundle::pack(&self.files(&serde_json::to_vec(&self.manifest)?))
    }

    /// Writes the unpacked bundle into a folder.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let manifest = serde_json::to_vec(&self.manifest)?;
        self.files(&manifest).iter().try_for_each(|(name, bytes)| fs::write(dir.join(name), bytes))
    }

    fn files<'a>(&'a self, manifest: &'a [u8]) -> [(&'static str, &'a [u8]); 3] {
        [
            (bundle::MANIFEST, manifest),
            (bundle::MODEL, &self.model),
            (bundle::TOKENIZER, &self.tokenizer),
        ]
    }
}

/// Checks by [`CONFIG`] alone whether the model in a folder can do a task, before its weights are downloaded.
pub fn check(dir: &Path, recipe: &Recipe) -> Result<(), ConvertError> {
    Config::read(dir, recipe).map(drop)
}

/// Converts the model in a folder.
pub fn convert(dir: &Path, recipe: &Recipe) -> Result<Converted, ConvertError> {
    let mut config = Config::read(dir, recipe)?;
    config.layers = recipe.layers.map_or(config.layers, |layers| layers.min(config.layers));
    let tokenizer = vocabulary::tokenizer(dir)?;
    let mut weights = Weights::open(&dir.join(WEIGHTS))?;
    if let Some(languages) = recipe.thorough {
        weights.tune(languages.tuned())?;
    }
    let model = network::build(&config, &weights, recipe)?;
    Ok(Converted { manifest: manifest(&config, recipe)?, model, tokenizer })
}

fn manifest(config: &Config, recipe: &Recipe) -> Result<Manifest, ConvertError> {
    let name = |text: &str| {
        Name::parse(text).map_err(|why| unsupported(CONFIG, format!("the label {text:?} {why}")))
    };
    let has_labels = matches!(recipe.task, Task::Classifier | Task::Tagger);
    let labels = config.labels.iter().filter(|_| has_labels).map(|label| name(label));
    let tokens_max = if recipe.task == Task::Encoder { ENCODER_TOKENS_MAX } else { TOKENS_MAX };
    let has_types = !matches!(config.family, Family::ModernBert(_));
    Ok(Manifest {
        task: recipe.task,
        precision: name(recipe.precision.name())?,
        labels: labels.collect::<Result<_, _>>()?,
        tokenizer: Tokens::TokenizerJson,
        tokens_max: tokens_max.min(config.positions.len()),
        fixed_width: false,
        padding_id: config.padding_id,
        inputs: Inputs {
            ids: name(network::IDS)?,
            mask: Some(name(network::MASK)?),
            types: has_types.then(|| name(network::TYPES)).transpose()?,
        },
        output: name(network::OUTPUT)?,
        pooling: recipe.thorough.map(|_| Pooling::Runs),
        offsets: None,
        padded_tokens: PADDED_TOKENS_DEFAULT,
        batch_dependent: recipe.precision == Precision::Int8,
    })
}

fn unsupported(file: &'static str, why: impl ToString) -> ConvertError {
    ConvertError::Unsupported { file, why: why.to_string() }
}

/// The content of a file that a model may lack.
fn optional(dir: &Path, file: &str) -> Result<Option<Vec<u8>>, ConvertError> {
    dir.join(file).exists().then(|| required(dir, file)).transpose()
}

fn required(dir: &Path, file: &str) -> Result<Vec<u8>, ConvertError> {
    let path = dir.join(file);
    fs::read(&path).map_err(|cause| ConvertError::Unreadable { path, cause })
}

/// Parses JSON, also with the byte order mark that editors add.
fn json<T: serde::de::DeserializeOwned>(
    file: &'static str,
    bytes: &[u8],
) -> Result<T, ConvertError> {
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    serde_json::from_slice(bytes).map_err(|why| unsupported(file, why))
}
