//! `skep documents import`: brings a collection into step with files. Invariant: nothing is sent before all files are
//! read, and nothing is deleted before all documents are stored that the caller may change.

mod groups;
mod known;
mod listed;
pub(super) mod names;
mod original;
mod plan;
mod prune;
mod refusal;
mod renames;
mod report;
mod send;
mod sources;

use std::num::NonZero;
use std::path::{Path, PathBuf};

use client::Client;
use client::documents::{Ocr, WriteOptions};
use indicatif::ProgressFinish;

use super::Within;
use super::calls::needing;
use crate::failure::Failure;
use crate::input::{self, Files};
use crate::output::Output;
use known::{Known, Remote};
use names::Names;
use plan::{Entry, Plan};
use send::Sender;
use sources::{Source, Sources};

#[derive(Debug, clap::Args)]
pub struct Import {
    #[command(flatten)]
    files: Files,
    #[command(flatten)]
    within: Within,
    /// Delete the documents whose files or rows are gone from the given paths
    #[arg(long, env = "SKEP_PRUNE")]
    prune: bool,
    /// List the documents that would be created, changed or deleted, and change nothing
    #[arg(long, env = "SKEP_DRY_RUN")]
    dry_run: bool,
    /// Restrict the documents from their first moment, and those of these files that exist
    #[arg(long, env = "SKEP_RESTRICTED")]
    restricted: bool,
    /// Keep only the texts of the files, with their pages and headings
    #[arg(long, env = "SKEP_NO_ORIGINALS")]
    no_originals: bool,
    /// Have scanned pages read again although their files are the same, as after a change of the languages
    #[arg(long, env = "SKEP_REPEAT_OCR", conflicts_with = "no_ocr")]
    repeat_ocr: bool,
    /// Store so many rows of a table as one document
    #[arg(long, env = "SKEP_ROWS_PER_DOCUMENT", value_name = "N", default_value = "1")]
    rows_per_document: NonZero<u64>,
    /// The folder from which the paths in external ids start [default: the working directory]
    #[arg(long, env = "SKEP_BASE", value_name = "DIR")]
    base: Option<PathBuf>,
}

/// The rights of the key.
#[derive(Clone, Copy)]
enum Access {
    ReadAndWrite,
    /// The key may not list the collection, so the node compares each document.
    WriteOnly,
}

pub(super) async fn run(import: Import, client: &Client, output: Output) -> Result<(), Failure> {
    let collection = import.within.collection.as_deref();
    let remote = Remote { client, collection, options: import.options(), output };
    let base = import.base.as_deref();
    let mut names = Names::new(std::env::current_dir()?, base)
        .map_err(|error| input::failure(base.unwrap_or_else(|| Path::new(".")), error))?;
    let sources = Sources::find(&import.files.paths, &mut names)?;
    let (known, access) = Box::pin(import.list(remote, &sources.files)).await;
    // A mistake in the input comes first, because it does not depend on the cluster.
    let mut plan = Plan::read(&import.files, import.rows_per_document, &sources, known, remote)?;
    let access = access?;
    let roots: Vec<_> =
        import.files.paths.files.iter().filter_map(|it| names.resolve(it)).collect();
    let is_missing = prune::missing(&plan, &names, &roots);
    renames::find(&mut plan, &is_missing);
    let mut gone = if import.prune { prune::gone(&mut plan, &is_missing) } else { Vec::new() };
    if let Some(warning) = report::doubles(&plan) {
        output.note(&warning);
    }
    if import.dry_run {
        Box::pin(prune::foresee(remote, &mut gone)).await?;
        plan.entries.append(&mut gone);
        report::name_refused(&plan.entries, output);
        return Ok(report::dry_run(plan.entries, output)?);
    }
    let outcome =
        Box::pin(apply(remote, access, import.files.skip_unreadable, &mut plan, gone)).await;
    for entry in plan.entries.extract_if(.., |entry| entry.unreadable.is_some()) {
        plan.refused.extend(entry.external_id.zip(entry.unreadable));
    }
    if outcome.is_ok()
        && let Err(error) = Box::pin(listed::update(remote, &plan, &is_missing)).await
        && !plan.refused.is_empty()
    {
        output.note(&format!("the refused files are not listed in the collection: {error}"));
    }
    let refused = report::refusals(&plan.entries, output);
    let printed = report::results(plan.entries, output);
    outcome?;
    refused?;
    Ok(printed?)
}

impl Import {
    fn options(&self) -> WriteOptions {
        let mut options = WriteOptions::default();
        options.restricted = self.restricted;
        options.keep_file = self.no_originals.then_some(false);
        options.ocr =
            self.files.no_ocr.then_some(Ocr::Off).or_else(|| self.repeat_ocr.then_some(Ocr::Again));
        options
    }

    /// The documents of the collection; none if they cannot be listed.
    async fn list(
        &self,
        remote: Remote<'_>,
        sources: &[Source],
    ) -> (Known, Result<Access, Failure>) {
        let file_ids: Vec<_> = sources.iter().filter_map(|source| source.id.as_deref()).collect();
        let only = (!self.prune).then_some(&file_ids[..]);
        let access = match Known::read(
            remote,
            only,
            self.files.paths.files.iter().any(|path| path.is_dir()),
        )
        .await
        {
            Ok(known) => return (known, Ok(Access::ReadAndWrite)),
            Err(error) if error.status() != Some(403) => Err(needing("external ids", error)),
            Err(error) if self.prune || self.dry_run => Err(Failure::from(error).with_hint(
                "--prune and --dry-run list the collection, which needs the scope documents:read",
            )),
            Err(_) => Ok(Access::WriteOnly),
        };
        (Known::default(), access)
    }
}

/// Stores the documents that differ, and then deletes those that are gone.
async fn apply(
    remote: Remote<'_>,
    access: Access,
    skips_unreadable: bool,
    plan: &mut Plan,
    gone: Vec<Entry>,
) -> Result<(), Failure> {
    let Plan { entries, spool, .. } = plan;
    let pending = entries.iter().filter(|entry| entry.pending.is_some()).count();
    let bar = remote.output.bar(pending as u64, "storing").with_finish(ProgressFinish::AndClear);
    let sender = Sender { remote, spool, bar, skips_unreadable };
    sender.first_scan(entries).await?;
    Box::pin(renames::apply(remote, entries)).await?;
    let sent = match access {
        Access::ReadAndWrite => Box::pin(sender.in_batches(entries)).await,
        Access::WriteOnly => Box::pin(sender.one_by_one(entries)).await,
    };
    drop(sender);
    if let Err(error) = Box::pin(send::read_back(remote, entries)).await {
        remote.output.note(&format!("some stored documents are shown in part: {error}"));
    }
    sent?;
    Box::pin(prune::delete(remote, gone, entries)).await
}
