//! Starts what computes a version: processes on this node, or a client of the operator's endpoint.

use std::path::Path;
use std::time::Instant;

use inference::bundle::Content;
use inference::process::Process;
use protocol::models::Task;

use super::Settings;
use super::endpoint::Remote;
use crate::token_time::TokenTime;

/// Repeated to about a passage, it measures a version before its first text.
const SAMPLE: &str = "The rent of the flat is due on the first day of each month, and the deposit two weeks before. ";

/// A version that is ready to compute.
#[derive(Debug)]
pub(super) enum Runner {
    Processes(Vec<Process>),
    Remote(Remote),
}

impl Runner {
    /// Starts so many processes for an unpacked bundle, and returns them with their speed. Blocks.
    pub(super) fn start(
        settings: &Settings,
        dir: &Path,
        count: usize,
    ) -> Result<(Self, TokenTime), String> {
        let manifest = match Content::read(dir).map_err(|error| error.to_string())? {
            Content::Graph(manifest) => manifest,
            // It is not called here, so that a node starts while the endpoint is down.
            Content::Remote(encoder) => {
                let endpoint =
                    settings.endpoint.clone().ok_or("inference.embeddings_endpoint is not set")?;
                return Ok((Self::Remote(Remote::new(endpoint, encoder)), TokenTime::GUESS));
            }
        };
        let start = |_| Process::start(&settings.launch, dir);
        let mut processes = (0..count.max(1)).map(start).collect::<Result<Vec<_>, _>>()?;
        let cuts_off = matches!(manifest.task, Task::Encoder | Task::Classifier);
        let tokens_max = if cuts_off { manifest.tokens_max } else { usize::MAX };
        let mut time = TokenTime { tokens_max, ..TokenTime::GUESS };
        let (sample, began) = (SAMPLE.repeat(8), Instant::now());
        if manifest.task.scores_documents() && processes[0].score(&[&sample]).is_ok() {
            time.each = began.elapsed() / time.tokens(sample.len()) as u32;
        }
        Ok((Self::Processes(processes), time))
    }

    /// The memory of the idle processes.
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Processes(processes) => processes.iter().map(Process::bytes).sum(),
            Self::Remote(_) => 0,
        }
    }
}
