//! `skep model install`: fetches models from Hugging Face or a folder, converts them into bundles, and puts them into
//! use. It does only the steps that are missing, so it can be repeated after a failure.

mod catalogue;
mod compare;
mod fetch;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use client::models::{Alias, Model};
use client::{Client, new_idempotency_key};
use inference::bundle::{self, RemoteEncoder};
use inference::convert::{self, ConvertError, Precision, Recipe};
use protocol::Digest;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::models::{ARTEFACT_BYTES_MAX, Task};

use self::catalogue::{Form, Published};
use self::fetch::Fetcher;
use crate::Context;
use crate::failure::{Exit, Failure};
use crate::output::Output;

#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("kind").args(["task", "endpoint"])))]
pub struct Args {
    /// `encoder`, `encoder-fp32`, `multilingual`, `answers`, `names`, `thorough`, `thorough-multilingual`, ORG/REPO of
    /// Hugging Face with --task, or with --endpoint the name of a model there
    #[arg(value_name = "NAME")]
    model: String,
    /// The task of the model in ORG/REPO
    #[arg(long, env = "SKEP_MODEL_TASK")]
    task: Option<TaskArg>,
    /// Its name in the cluster [default: the one that search, answers, anonymizing or thorough scans use; REPO for a classifier]
    #[arg(long, env = "SKEP_MODEL_NAME", requires = "kind")]
    name: Option<String>,
    /// The numbers in which it computes [default: int8]
    #[arg(long, env = "SKEP_PRECISION", requires = "task")]
    precision: Option<PrecisionArg>,
    /// Keep only the lowest N layers
    #[arg(long, env = "SKEP_LAYERS", value_name = "N", requires = "task")]
    layers: Option<usize>,
    /// A label of a detector that means an attack; may be repeated [default: all but `safe`, `benign` and the like]
    #[arg(long, env = "SKEP_ATTACK_LABEL", value_name = "LABEL", requires = "task")]
    attack_label: Vec<String>,
    /// It is an encoder at the nodes' `inference.embeddings_endpoint`
    #[arg(long, env = "SKEP_ENDPOINT", requires = "dimensions", conflicts_with = "source")]
    endpoint: bool,
    /// The length of the vectors at the endpoint
    #[arg(long, env = "SKEP_DIMENSIONS", value_name = "N", requires = "endpoint")]
    dimensions: Option<usize>,
    /// A folder or URL with the files of the model, or a folder with ORG/REPO folders [default: the hub in the
    /// variable `HF_ENDPOINT`, else huggingface.co]
    #[arg(long, env = "SKEP_SOURCE")]
    source: Option<String>,
    /// Write the bundles into this folder, for `skep model upload`, and contact no cluster
    #[arg(long, env = "SKEP_SAVE", value_name = "DIR")]
    save: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum TaskArg {
    Encoder,
    Reranker,
    Reader,
    Tagger,
    Classifier,
    Detector,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum PrecisionArg {
    Int8,
    Fp32,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let output = context.output;
    let models = if args.endpoint { Vec::new() } else { args.wanted()? };
    let client = args.save.is_none().then(|| context.client()).transpose()?;
    if let Some(client) = &client {
        // A wrong key or node fails here, before the download.
        client.models().await?;
    }
    let deliver = async |name: &str, tar: Bytes| -> Result<(), Failure> {
        if let Some(client) = &client {
            output.note(&format!("loading {name} on every node"));
            super::print(&Box::pin(serve(client, name, tar, output)).await?, output)?;
        } else if let Some(folder) = &args.save {
            output.line(&save(folder, name, &tar)?.display().to_string())?;
        }
        Ok(())
    };
    if let Some(dimensions) = args.dimensions {
        let remote = serde_json::json!(RemoteEncoder { model: args.model.clone(), dimensions });
        let tar = bundle::pack(&[(bundle::ENDPOINT, remote.to_string())])?;
        deliver(args.name.as_deref().unwrap_or(DEFAULT_ENCODER), tar.into()).await?;
    }
    for wanted in &models {
        let fetcher = Fetcher::new(wanted, args.source.as_deref(), output)?;
        let tar = Box::pin(bundle_of(wanted, &fetcher, output)).await?;
        deliver(&wanted.name, tar).await?;
        fetcher.remove_downloads();
    }
    Ok(())
}

impl Args {
    fn wanted(&self) -> Result<Vec<Published>, Failure> {
        let usage = |why: String| Failure::new(Exit::Usage, why);
        let Some(task) = self.task else {
            let set = catalogue::set(&self.model, self.source.as_deref()).ok_or_else(|| {
                usage(format!(
                    "{:?} is neither {} nor ORG/REPO with --task",
                    self.model,
                    catalogue::NAMES
                ))
            })?;
            if set.len() > 1 && self.source.as_deref().is_some_and(fetch::is_url) {
                return Err(usage(format!(
                    "{} has two models: name a mirror in HF_ENDPOINT",
                    self.model
                )));
            }
            return Ok(set);
        };
        let task = match task {
            TaskArg::Encoder => Task::Encoder,
            TaskArg::Reranker => Task::Reranker,
            TaskArg::Reader => Task::Reader,
            TaskArg::Tagger => Task::Tagger,
            TaskArg::Classifier => Task::Classifier,
            TaskArg::Detector => Task::Detector,
        };
        let precision = match self.precision {
            Some(PrecisionArg::Int8) | None => Precision::Int8,
            Some(PrecisionArg::Fp32) => Precision::Float,
        };
        if task != Task::Detector && !self.attack_label.is_empty() {
            return Err(usage("--attack-label needs --task detector".to_owned()));
        }
        let mut recipe = Recipe::new(task, precision);
        (recipe.layers, recipe.attack_labels) = (self.layers, self.attack_label.clone());
        let wanted = catalogue::of_repository(&self.model, self.name.as_deref(), recipe);
        Ok(vec![
            wanted.ok_or_else(|| usage(format!("--task needs ORG/REPO, not {:?}", self.model)))?,
        ])
    }
}

async fn bundle_of(
    wanted: &Published,
    fetcher: &Fetcher,
    output: Output,
) -> Result<Bytes, Failure> {
    for &(file, sha256) in wanted.files {
        fetcher.pinned(file, sha256).await?;
    }
    let dir = fetcher.dir();
    let mut recipe = match wanted.form.clone() {
        Form::Onnx { manifest, model } => {
            let files = [
                (bundle::MANIFEST, Bytes::from(manifest)),
                (bundle::TOKENIZER, super::read(&dir.join(bundle::TOKENIZER))?),
                (bundle::MODEL, super::read(&dir.join(model))?),
            ];
            return Ok(bundle::pack(&files)?.into());
        }
        Form::Weights(recipe) => recipe,
    };
    if wanted.files.is_empty() {
        fetch_unknown(fetcher, &recipe).await?;
    }
    output.note(&format!("converting {} to {}", wanted.repository, recipe.precision.name()));
    let converted = convert::convert(dir, &recipe).map_err(not_converted)?;
    let tar = converted.pack()?;
    if tar.len() as u64 > ARTEFACT_BYTES_MAX {
        let mib = tar.len() >> 20;
        let why = format!("the bundle has {mib} MiB, and {} are allowed", ARTEFACT_BYTES_MAX >> 20);
        return Err(Failure::failed(why));
    }
    if recipe.precision == Precision::Int8 && !output.is_quiet() {
        recipe.precision = Precision::Float;
        let float = convert::convert(dir, &recipe).map_err(not_converted)?;
        compare::print(&converted, &float, output)?;
    }
    Ok(tar.into())
}

/// Fetches the files that a model has. The weights come last, when the model is known to fit.
async fn fetch_unknown(fetcher: &Fetcher, recipe: &Recipe) -> Result<(), Failure> {
    fetcher.required(convert::CONFIG).await?;
    if recipe.task == Task::Encoder {
        fetcher.optional(convert::MODULES).await?;
        fetcher.optional(convert::POOLING).await?;
    }
    convert::check(fetcher.dir(), recipe).map_err(not_converted)?;
    if !fetcher.optional(bundle::TOKENIZER).await? {
        fetcher.required(convert::VOCABULARY).await?;
        fetcher.optional(convert::TOKENIZER_CONFIG).await?;
    }
    fetcher.required(convert::WEIGHTS).await
}

async fn serve(client: &Client, name: &str, tar: Bytes, output: Output) -> Result<Model, Failure> {
    let digest = Digest::of(&tar).to_string();
    let known = client.models().await?.body.data.into_iter().find(|model| model.name == name);
    let model = match known {
        Some(model) => model,
        None => client.create_model(name, &new_idempotency_key()).await?.body,
    };
    let version = match model.versions.iter().find(|version| version.sha256 == digest) {
        Some(uploaded) => uploaded.version,
        None => client.upload_model(name, tar, &digest, &new_idempotency_key()).await?.body.version,
    };
    let alias = Alias { version, canary: None };
    if model.alias == Some(alias) {
        return Ok(model);
    }
    let served = client.set_model_alias(name, alias, &new_idempotency_key()).await?.body;
    if let Some(Alias { version: former, .. }) = model.alias {
        output.note(&format!(
            "this replaces version {former}; `skep model rollback {name}` goes back to it"
        ));
    }
    Ok(served)
}

fn save(folder: &Path, name: &str, tar: &[u8]) -> Result<PathBuf, Failure> {
    let path = folder.join(format!("{name}.tar"));
    let written = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, tar));
    written.map_err(|why| Failure::failed(format!("{}: {why}", path.display())))?;
    Ok(path)
}

fn not_converted(error: ConvertError) -> Failure {
    let exit = match error {
        ConvertError::Unreadable { .. } => Exit::Usage,
        ConvertError::Unsupported { .. } => Exit::Failed,
    };
    Failure::new(exit, error.to_string())
}
