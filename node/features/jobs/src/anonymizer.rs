//! Finds personal data and secrets in texts and replaces them, for requests and for jobs.
//!
//! Invariant: a text has a result only if all of it was examined for each of [`Anonymizer::checked_types`].

use std::sync::LazyLock;
use std::time::Duration;

use actors::indexes::Encoders;
use api::anonymize::{AnonymizeOptions, AnonymizedText, Sensitivity};
use base::grant::Grant;
use base::pepper::Pepper;
use base::shares::{Pool, compute, share_of_cores};
use inference::personal::{Kind, find_all};
use protocol::TenantId;
use protocol::models::ModelId;
use raft::boxed;

mod error;
mod names;
mod pieces;
mod replace;
mod spellings;
pub(crate) mod workload;

pub(crate) use error::AnonymizeError;
use names::Tagger;
use replace::Replacer;

/// Tenants that can use their whole share of threads at the same time.
const FULL_SHARES: usize = 4;
/// The recognisers need less time for so few bytes than a change of threads.
const INLINE_BYTES_MAX: usize = 2 << 10;
/// Longest wait for a thread.
const THREAD_WAIT: Duration = Duration::from_secs(30);

/// Threads that run the recognisers and write the replacements.
static THREADS: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("anonymizers", FULL_SHARES * share_of_cores(), share_of_cores()));

/// Anonymizes the texts of one tenant.
#[derive(Debug)]
pub(crate) struct Anonymizer<'a> {
    grant: Grant,
    pepper: Pepper,
    tagger: Option<Tagger<'a>>,
}

impl<'a> Anonymizer<'a> {
    /// Loads the model for names. Without one, names are not looked for.
    pub(crate) async fn new(
        encoders: &'a Encoders,
        grant: Grant,
        names: Option<ModelId>,
    ) -> Result<Self, AnonymizeError> {
        let pepper = encoders.router.pepper().ok_or(AnonymizeError::NoMap)?;
        let tagger = match names {
            Some(model) => Some(Box::pin(Tagger::load(encoders, grant, model)).await?),
            None => None,
        };
        Ok(Self { grant, pepper, tagger })
    }

    /// The names of the types that are looked for.
    #[must_use]
    pub(crate) fn checked_types(&self) -> Vec<String> {
        let is_checked = |kind: &&Kind| **kind != Kind::Person || self.tagger.is_some();
        Kind::ALL.iter().filter(is_checked).map(|kind| kind.name().to_owned()).collect()
    }

    /// One result for each text. Equal values get equal labels in all of them.
    #[boxed]
    pub(crate) async fn run(
        &self,
        texts: Vec<String>,
        options: AnonymizeOptions,
    ) -> Result<Vec<AnonymizedText>, AnonymizeError> {
        let persons = match &self.tagger {
            Some(tagger) => Box::pin(tagger.persons(&texts)).await?,
            None => texts.iter().map(|_| Vec::new()).collect(),
        };
        let tenant = self.grant.tenant();
        let thread = THREADS.take(tenant, 1, THREAD_WAIT).await?;
        let mut replacer = Replacer::new(options, self.pepper.clone(), tenant);
        let bytes = texts.iter().map(String::len).sum();
        let work = move || {
            // The thread counts until the work ends, even if the caller has gone.
            let _thread = thread;
            let mut results = Vec::with_capacity(texts.len());
            for (text, mut found) in texts.iter().zip(persons) {
                found.extend(find_all(text));
                results.push(replacer.replace(text, found));
            }
            results
        };
        compute(bytes, work).await.map_err(|_| AnonymizeError::Panicked)
    }
}

/// Replaces all types that need no model by labels, in texts whose scan is already charged.
#[boxed]
pub(crate) async fn label_scanned(
    tenant: TenantId,
    pepper: Pepper,
    texts: Vec<String>,
) -> Result<Vec<AnonymizedText>, AnonymizeError> {
    let bytes = texts.iter().map(String::len).sum();
    let mut replacer = Replacer::new(AnonymizeOptions::default(), pepper, tenant);
    let mut work =
        move || texts.iter().map(|text| replacer.replace(text, find_all(text))).collect();
    if bytes <= INLINE_BYTES_MAX {
        return Ok(work());
    }
    let thread = THREADS.take(tenant, 1, THREAD_WAIT).await?;
    let work = move || {
        let _thread = thread;
        work()
    };
    compute(bytes, work).await.map_err(|_| AnonymizeError::Panicked)
}

/// The class of a short text, by the types that need no model.
#[must_use]
pub fn classify(text: &str) -> Sensitivity {
    replace::class_of(text, &find_all(text))
}
