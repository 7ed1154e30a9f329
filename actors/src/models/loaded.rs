//! A loaded version: its processes, and the documents that are known to crash it.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base::metrics::metrics;
use inference::ModelIdentity;
use inference::process::{BatchError, Launch, Process};
use protocol::models::{Task, Version};
use protocol::{Digest, Name};
use tracing::warn;

use super::endpoint::Remote;
use super::runner::Runner;
use super::{Key, locked};
use crate::document_time::DocumentTime;
use crate::task_lines::ResultSource;
use crate::token_time::TokenTime;

/// Documents that ended a process and are remembered, so that each does it only once on this node.
const POISON_MAX: usize = 1_024;
/// A batch of so many tokens weighs as much as the previous average of their time.
const TOKENS_REMEMBERED: u32 = 4_096;

/// Result of one document.
pub type Scored = Result<Vec<f32>, String>;

/// A loaded version of a model.
#[derive(Debug)]
pub struct Loaded {
    key: Key,
    task: Task,
    identity: ModelIdentity,
    source: ResultSource,
    launch: Launch,
    dir: PathBuf,
    /// Idle processes. An inference slot takes one for a batch.
    idle: Mutex<Vec<Process>>,
    processes: usize,
    /// Takes the place of the processes.
    remote: Option<Remote>,
    bytes: u64,
    poison: Mutex<Poison>,
    pace: DocumentTime,
    token_time: Mutex<TokenTime>,
}

/// Digests of the documents that crashed the model, with the reasons.
#[derive(Debug, Default)]
struct Poison {
    reasons: BTreeMap<Digest, String>,
    order: VecDeque<Digest>,
}

impl Loaded {
    pub(super) fn new(
        key: Key,
        name: &Name,
        version: &Version,
        launch: Launch,
        dir: PathBuf,
        (runner, token_time): (Runner, TokenTime),
    ) -> Self {
        let bytes = runner.bytes();
        let (processes, remote) = match runner {
            Runner::Processes(processes) => (processes, None),
            Runner::Remote(remote) => (Vec::new(), Some(remote)),
        };
        let (engine, engine_version) = processes.first().map_or(("endpoint", ""), Process::engine);
        let identity = ModelIdentity {
            name: name.to_string(),
            version: key.1.to_string(),
            sha256: version.artefact.sha256.to_string(),
            engine: engine.to_owned(),
            engine_version: engine_version.to_owned(),
            precision: version.precision.to_string(),
        };
        metrics().models.version_loaded(&identity.name, &identity.version);
        Self {
            key,
            task: version.task,
            source: ResultSource::new(&identity).labelled(&version.labels),
            identity,
            launch,
            dir,
            bytes,
            remote,
            processes: processes.len(),
            idle: Mutex::new(processes),
            poison: Mutex::default(),
            pace: DocumentTime::first(Duration::ZERO),
            token_time: Mutex::new(token_time),
        }
    }

    /// The model and the number of the version.
    #[must_use]
    pub fn key(&self) -> Key {
        self.key
    }

    /// The kind of its results.
    #[must_use]
    pub fn task(&self) -> Task {
        self.task
    }

    /// The identity that every result names.
    #[must_use]
    pub fn identity(&self) -> &ModelIdentity {
        &self.identity
    }

    /// The identity and the labels, in the form that results need.
    #[must_use]
    pub fn source(&self) -> &ResultSource {
        &self.source
    }

    /// Memory of the processes while they are idle.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Average time per document.
    #[must_use]
    pub fn pace(&self) -> Duration {
        self.pace.get()
    }

    /// The recent time of a token. A detector reads each token in two windows.
    #[must_use]
    pub fn token_time(&self) -> TokenTime {
        let time = *locked(&self.token_time);
        TokenTime { each: time.each * if self.task == Task::Detector { 2 } else { 1 }, ..time }
    }

    fn record_time(&self, texts: &[&str], took: Duration) {
        self.pace.record(texts.len(), took);
        let mut time = locked(&self.token_time);
        let tokens: usize = texts.iter().map(|text| time.tokens(text.len())).sum();
        time.each = (time.each * TOKENS_REMEMBERED + took)
            .div_f64(f64::from(TOKENS_REMEMBERED) + tokens as f64);
    }

    /// Scores documents on the thread of an inference slot: all at once, and if that fails, one by one. So only the
    /// bad document fails, at its second attempt. An `Err` is not caused by a document.
    pub(crate) fn score(&self, texts: &[&str]) -> Result<Vec<Scored>, String> {
        let began = Instant::now();
        let scored = if let Some(remote) = &self.remote {
            remote.embed(texts)?
        } else if locked(&self.poison).reasons.is_empty() {
            self.score_fine(texts)?
        } else {
            self.score_unknown(texts)?
        };
        self.record_time(texts, began.elapsed());
        let done = scored.iter().filter(|scored| scored.is_ok()).count();
        let (name, version) = (&self.identity.name, &self.identity.version);
        metrics().models.scored(name, version, done as u64, (texts.len() - done) as u64);
        Ok(scored)
    }

    /// Scores documents, except those that are known to crash the version.
    fn score_unknown(&self, texts: &[&str]) -> Result<Vec<Scored>, String> {
        let known: Vec<Option<String>> = texts.iter().map(|text| self.known(text)).collect();
        let fine: Vec<&str> =
            texts.iter().zip(&known).filter(|(_, known)| known.is_none()).map(first).collect();
        let mut scored = self.score_fine(&fine)?.into_iter();
        let merged = known.into_iter().map(|known| match known {
            Some(why) => Err(why),
            None => scored.next().unwrap_or_else(|| Err("not scored".to_owned())),
        });
        Ok(merged.collect())
    }

    fn score_fine(&self, texts: &[&str]) -> Result<Vec<Scored>, String> {
        if texts.is_empty() {
            return Ok(Vec::new());
        }
        match self.attempt(texts)? {
            Ok(scores) => Ok(scores.into_iter().map(Ok).collect()),
            Err(broken) => {
                warn!(model = %self.identity.name, version = self.key.1, documents = texts.len(), ?broken, "batch not scored");
                texts.iter().map(|text| self.alone(text)).collect()
            }
        }
    }

    fn alone(&self, text: &str) -> Result<Scored, String> {
        let broken = match self.attempt(&[text])? {
            Ok(mut scores) => return Ok(scores.pop().ok_or_else(|| "not scored".to_owned())),
            Err(broken) => broken,
        };
        Ok(Err(match broken {
            BatchError::Refused(why) => why,
            BatchError::Ended(why) => {
                let why = format!("document {why}");
                self.remember(text, &why);
                why
            }
        }))
    }

    fn attempt(&self, texts: &[&str]) -> Result<Result<Vec<Vec<f32>>, BatchError>, String> {
        let idle = locked(&self.idle).pop();
        let mut process = match idle {
            Some(process) => process,
            None => Process::start(&self.launch, &self.dir)?,
        };
        let scored = process.score(texts);
        // A process that has ended is not put back: the next batch starts another.
        if matches!(scored, Err(BatchError::Ended(_))) {
            metrics().models.process_failed(&self.identity.name, &self.identity.version);
        } else {
            let mut idle = locked(&self.idle);
            if idle.len() < self.processes {
                idle.push(process);
            }
        }
        Ok(scored)
    }

    fn known(&self, text: &str) -> Option<String> {
        locked(&self.poison).reasons.get(&Digest::blake3(text.as_bytes())).cloned()
    }

    fn remember(&self, text: &str, why: &str) {
        let digest = Digest::blake3(text.as_bytes());
        let mut poison = locked(&self.poison);
        if poison.reasons.insert(digest, why.to_owned()).is_none() {
            poison.order.push_back(digest);
        }
        if poison.order.len() > POISON_MAX
            && let Some(oldest) = poison.order.pop_front()
        {
            poison.reasons.remove(&oldest);
        }
    }
}

fn first<'a, T>((text, _): (&&'a str, T)) -> &'a str {
    text
}
