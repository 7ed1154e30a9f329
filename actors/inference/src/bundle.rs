//! The bundle that an operator uploads: a tar of `manifest.json`, `model.onnx` and, if the manifest requires it,
//! `tokenizer.json`. Everything in it is checked before use.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use protocol::Name;
use protocol::models::{ARTEFACT_BYTES_MAX, LABELS_MAX, Source, Task};
use serde::{Deserialize, Serialize};

use super::batch::PADDED_TOKENS_DEFAULT;

/// The files of a bundle.
pub const MANIFEST: &str = "manifest.json";
pub const MODEL: &str = "model.onnx";
pub const TOKENIZER: &str = "tokenizer.json";
pub const ENDPOINT: &str = "endpoint.json";

/// Bytes of a manifest.
const MANIFEST_BYTES_MAX: u64 = 64 << 10;
/// Tokens of one document that a model may look at.
const TOKENS_MAX: usize = 8_192;
/// Padded tokens of one run.
const PADDED_TOKENS_MAX: usize = 1 << 20;
/// Maximum length of a document's vector.
pub(crate) const DIMENSIONS_MAX: usize = 4_096;
/// Ids that hashing tokenizers may tell apart.
const VOCABULARY_MAX: u32 = 1 << 24;

/// What a model is and how it gets its input. Unknown fields are rejected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub task: Task,
    /// Precision as results name it, such as `fp32`.
    pub precision: Name,
    /// Labels of a classifier or a tagger, in the order of its scores.
    #[serde(default)]
    pub labels: Vec<Name>,
    pub tokenizer: Tokens,
    /// Maximum tokens of a run. Rerankers, readers and taggers read longer texts in windows; the others cut them off.
    pub tokens_max: usize,
    /// Every document is padded to `tokens_max`.
    #[serde(default)]
    pub fixed_width: bool,
    #[serde(default)]
    pub padding_id: i32,
    /// Names of the graph's inputs.
    pub inputs: Inputs,
    /// The output with one row per document, or with `pooling` one per token.
    pub output: Name,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pooling: Option<Pooling>,
    /// Moves the thresholds of a detector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Offsets>,
    /// Tokens of one run, padding included.
    #[serde(default = "padded_tokens")]
    pub padded_tokens: usize,
    /// A result may depend on what else is in the batch, as with dynamic INT8.
    #[serde(default)]
    pub batch_dependent: bool,
}

fn padded_tokens() -> usize {
    PADDED_TOKENS_DEFAULT
}

/// How the vectors of the tokens become that of the document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pooling {
    /// Their mean without the padding, scaled to the length 1.
    Mean,
    /// For a detector that scores each token: the highest mean of some tokens in a row.
    Runs,
}

/// Log-odds that are added to those of a detector, for each source of a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Offsets {
    pub auto: f32,
    pub prompt: f32,
    pub document: f32,
}

impl Offsets {
    /// Moves the threshold for one source. Every attack from an unknown source is one in a document too, so fewer
    /// alarms in documents mean fewer there.
    #[must_use]
    pub fn moved(mut self, source: Source, by: f32) -> Self {
        match source {
            Source::Auto => self.auto += by,
            Source::Prompt => self.prompt += by,
            Source::Document => {
                // Only the part below the first threshold counts, so two moves equal their sum.
                self.auto += (self.document + by).min(0.0) - self.document.min(0.0);
                self.document += by;
            }
        }
        self
    }
}

/// An encoder that the endpoint in the settings of each node serves. Its bundle has only this, as [`ENDPOINT`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RemoteEncoder {
    /// The name of the model at the endpoint.
    pub model: String,
    /// The length of its vectors. Another length shows that the endpoint has changed its model.
    pub dimensions: usize,
}

/// The content of a bundle.
#[derive(Clone, Debug)]
pub enum Content {
    Graph(Box<Manifest>),
    Remote(RemoteEncoder),
}

/// How text becomes ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Tokens {
    /// By the `tokenizer.json` of the bundle.
    TokenizerJson,
    /// Three bytes each, hashed into this many ids (a power of two).
    Trigrams { vocabulary: u32 },
}

/// Names of the inputs of a graph; those that it does not have are absent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Inputs {
    pub ids: Name,
    /// 1 for a token, 0 for padding.
    #[serde(default)]
    pub mask: Option<Name>,
    /// 1 for the passage after a question if the tokenizer marks it, else 0.
    #[serde(default)]
    pub types: Option<Name>,
}

/// Why a bundle cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// The bundle is invalid.
    #[error("{0}")]
    Bad(String),
    #[error("disk: {0}")]
    Disk(io::Error),
}

/// A bundle of named files. The same files give the same bytes.
pub fn pack(files: &[(&str, impl AsRef<[u8]>)]) -> io::Result<Vec<u8>> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_ustar();
        header.set_size(content.as_ref().len() as u64);
        header.set_mode(0o600);
        builder.append_data(&mut header, name, content.as_ref())?;
    }
    builder.into_inner()
}

/// Writes the files of a bundle into an empty directory and checks the manifest.
pub fn unpack(tar: impl Read, dir: &Path) -> Result<Content, BundleError> {
    let mut archive = tar::Archive::new(tar.take(ARTEFACT_BYTES_MAX));
    let mut found = BTreeSet::new();
    let broken = |error: io::Error| BundleError::Bad(format!("not a tar archive: {error}"));
    for entry in archive.entries().map_err(broken)? {
        let mut entry = entry.map_err(broken)?;
        let path = entry.path().map_err(broken)?.to_string_lossy().into_owned();
        let name = path.strip_prefix("./").unwrap_or(&path).to_owned();
        if name.is_empty() || entry.header().entry_type().is_dir() {
            continue;
        }
        // By name, never by a path of the archive: nothing leaves the directory.
        let known = [MANIFEST, MODEL, TOKENIZER, ENDPOINT].into_iter().find(|known| *known == name);
        let file = known.filter(|_| entry.header().entry_type().is_file());
        let file =
            file.ok_or_else(|| BundleError::Bad(format!("has {name:?}, which is unknown")))?;
        if !found.insert(file) {
            return Err(BundleError::Bad(format!("has {file} twice")));
        }
        let mut out = File::create_new(dir.join(file)).map_err(BundleError::Disk)?;
        io::copy(&mut entry, &mut out).map_err(broken)?;
    }
    let content = Content::read(dir)?;
    let Content::Graph(manifest) = &content else { return Ok(content) };
    let wanted = (manifest.tokenizer == Tokens::TokenizerJson).then_some(TOKENIZER);
    for file in [MODEL].into_iter().chain(wanted) {
        if !found.contains(file) {
            return Err(BundleError::Bad(format!("has no {file}")));
        }
    }
    Ok(content)
}

impl Content {
    /// Reads an unpacked bundle.
    pub fn read(dir: &Path) -> Result<Self, BundleError> {
        if !dir.join(ENDPOINT).exists() {
            return Ok(Self::Graph(Box::new(read(dir)?)));
        }
        let remote: RemoteEncoder = parse(dir, ENDPOINT)?;
        if !(1..=DIMENSIONS_MAX).contains(&remote.dimensions) {
            return Err(BundleError::Bad(format!(
                "{ENDPOINT}: dimensions must be 1 to {DIMENSIONS_MAX}"
            )));
        }
        Ok(Self::Remote(remote))
    }
}

/// The manifest of an unpacked bundle.
pub fn read(dir: &Path) -> Result<Manifest, BundleError> {
    let manifest = parse(dir, MANIFEST)?;
    check(&manifest).map_err(|why| BundleError::Bad(format!("{MANIFEST}: {why}")))?;
    Ok(manifest)
}

fn parse<T: serde::de::DeserializeOwned>(dir: &Path, file: &str) -> Result<T, BundleError> {
    let path = dir.join(file);
    let bytes = fs::metadata(&path).map(|file| file.len());
    match bytes {
        Ok(bytes) if bytes > MANIFEST_BYTES_MAX => {
            let why = format!("{file} has {bytes} bytes, {MANIFEST_BYTES_MAX} are allowed");
            return Err(BundleError::Bad(why));
        }
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(BundleError::Bad(format!("has no {file}")));
        }
        Err(error) => return Err(BundleError::Disk(error)),
    }
    let text = fs::read(&path).map_err(BundleError::Disk)?;
    serde_json::from_slice(&text).map_err(|error| BundleError::Bad(format!("{file}: {error}")))
}

fn check(manifest: &Manifest) -> Result<(), String> {
    let Manifest { labels, tokens_max, padded_tokens, .. } = manifest;
    let distinct: BTreeSet<&Name> = labels.iter().collect();
    let fits = match manifest.task {
        Task::Classifier | Task::Tagger => (1..=LABELS_MAX).contains(&labels.len()),
        Task::Encoder | Task::Detector | Task::Reranker | Task::Reader => labels.is_empty(),
    };
    if !fits || distinct.len() != labels.len() {
        return Err(format!(
            "labels: a classifier or a tagger has 1 to {LABELS_MAX} different ones, other models none"
        ));
    }
    if manifest.pooling == Some(Pooling::Mean) && manifest.task != Task::Encoder {
        return Err("pooling is for encoders, unless it is \"runs\"".to_owned());
    }
    let has_runs = manifest.pooling == Some(Pooling::Runs);
    if (has_runs || manifest.offsets.is_some()) && manifest.task != Task::Detector {
        return Err("offsets and runs are for detectors".to_owned());
    }
    if (has_runs || !manifest.task.scores_documents())
        && manifest.tokenizer != Tokens::TokenizerJson
    {
        return Err(format!("a {} needs {TOKENIZER}", manifest.task.name()));
    }
    if !(1..=TOKENS_MAX).contains(tokens_max) {
        return Err(format!("tokens_max must be 1 to {TOKENS_MAX}"));
    }
    if !(1..=PADDED_TOKENS_MAX).contains(padded_tokens) {
        return Err(format!("padded_tokens must be 1 to {PADDED_TOKENS_MAX}"));
    }
    if let Tokens::Trigrams { vocabulary } = manifest.tokenizer
        && (!vocabulary.is_power_of_two() || vocabulary > VOCABULARY_MAX)
    {
        return Err(format!("vocabulary must be a power of two up to {VOCABULARY_MAX}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"{"task":"classifier","precision":"fp32","labels":["a","b"],
        "tokenizer":{"kind":"trigrams","vocabulary":64},"tokens_max":16,
        "inputs":{"ids":"ids"},"output":"probs"}"#;

    #[test]
    fn two_moves_of_a_threshold_equal_their_sum() {
        let moved = |steps: &[f32]| {
            steps.iter().fold(Offsets::default(), |it, &by| it.moved(Source::Document, by))
        };
        assert_eq!(moved(&[2.0, -3.0]), moved(&[-1.0]));
        assert_eq!(moved(&[-3.0, 4.0]), moved(&[1.0]));
    }

    fn check(files: &[(&str, &str)], expected: &str) {
        let dir = tempfile::tempdir().unwrap();
        let said = match unpack(&pack(files).unwrap()[..], dir.path()) {
            Ok(Content::Graph(it)) => format!("{} of {}", it.task.name(), it.labels.len()),
            Ok(Content::Remote(it)) => format!("{} with {}", it.model, it.dimensions),
            Err(error) => error.to_string(),
        };
        assert!(said.starts_with(expected), "{said}");
    }

    #[test]
    fn a_bundle_is_its_three_files_and_nothing_else() {
        check(&[(MANIFEST, GOOD), (MODEL, "x")], "classifier of 2");
        check(&[(MODEL, "x")], "has no manifest.json");
        check(&[(ENDPOINT, r#"{"model": "bge", "dimensions": 8}"#)], "bge with 8");
        check(
            &[(ENDPOINT, r#"{"model": "bge", "dimensions": 0}"#)],
            "endpoint.json: dimensions must",
        );
        check(&[(MANIFEST, GOOD)], "has no model.onnx");
        check(&[(MANIFEST, GOOD), (MODEL, "x"), (MODEL, "y")], "has model.onnx twice");
        check(&[(MANIFEST, GOOD), ("a/model.onnx", "x")], "has \"a/model.onnx\", which is unknown");
        let needs =
            GOOD.replace(r#""kind":"trigrams","vocabulary":64"#, r#""kind":"tokenizer_json""#);
        check(&[(MANIFEST, &needs), (MODEL, "x")], "has no tokenizer.json");
        check(&[(MANIFEST, &needs), (MODEL, "x"), (TOKENIZER, "{}")], "classifier of 2");
    }

    #[test]
    fn a_manifest_is_read_strictly() {
        let with = |from: &str, to: &str| GOOD.replace(from, to);
        let refused = |text: String, why: &str| check(&[(MANIFEST, &text), (MODEL, "x")], why);
        refused(with("tokens_max", "token_max"), "manifest.json: unknown field");
        refused(with(":16", ":0"), "manifest.json: tokens_max must be 1 to");
        refused(with(":64", ":65"), "manifest.json: vocabulary must be a power of two");
        refused(with(r#""a","b""#, r#""a","a""#), "manifest.json: labels");
        refused(with("classifier", "encoder"), "manifest.json: labels");
        refused(with(":16", r#":16,"pooling":"mean""#), "manifest.json: pooling is for encoders");
        refused("no".to_owned(), "manifest.json: expected");
    }

    #[test]
    fn a_file_that_is_no_tar_is_refused_by_name() {
        let dir = tempfile::tempdir().unwrap();
        let error = unpack(&[7u8; 2_000][..], dir.path()).unwrap_err().to_string();
        assert!(error.starts_with("not a tar archive"), "{error}");
        let error = unpack(&b""[..], dir.path()).unwrap_err().to_string();
        assert_eq!(error, "has no manifest.json");
    }
}
