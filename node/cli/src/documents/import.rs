//! `skep documents import`: brings a collection into step with files. Invariant: nothing is sent before all files are
//! read, and nothing is deleted before all documents are stored that the caller may change.

mod known;
mod names;
mod plan;
mod prune;
mod refusal;
mod report;
mod send;

use std::path::{Path, PathBuf};

use client::Client;
use indicatif::ProgressFinish;

use super::Within;
use super::calls::needing;
use crate::failure::Failure;
use crate::input::{self, Files};
use crate::output::Output;
use known::{Known, Remote};
use names::Names;
use plan::{Entry, Plan, Source};
use send::Sender;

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
    let remote = Remote { client, collection, restricts: import.restricted, output };
    let base = import.base.as_deref();
    let mut names = Names::new(std::env::current_dir()?, base)
        .map_err(|error| input::failure(base.unwrap_or_else(|| Path::new(".")), error))?;
    let paths = import.files.paths.expand()?.into_iter();
    let sources: Vec<_> = paths.map(|path| Source { id: names.of_file(&path), path }).collect();
    let (known, access) = Box::pin(import.list(remote, &sources)).await;
    // A mistake in the input comes first, because it does not depend on the cluster.
    let mut plan = Plan::read(&import.files, &sources, known, remote)?;
    let access = access?;
    let mut gone = Vec::new();
    if import.prune {
        let roots: Vec<_> =
            import.files.paths.files.iter().filter_map(|it| names.resolve(it)).collect();
        gone = prune::gone(&mut plan, &names, &roots);
    }
    if let Some(warning) = report::doubles(&plan) {
        output.note(&warning);
    }
    if import.dry_run {
        Box::pin(prune::foresee(remote, &mut gone)).await?;
        plan.entries.append(&mut gone);
        report::name_refused(&plan.entries, output);
        return Ok(report::dry_run(plan.entries, output)?);
    }
    let outcome = Box::pin(apply(remote, access, &mut plan, gone)).await;
    let refused = report::refusals(&plan.entries, output);
    let printed = report::results(plan.entries, output);
    outcome?;
    refused?;
    Ok(printed?)
}

impl Import {
    /// The documents of the collection; none if they cannot be listed.
    async fn list(
        &self,
        remote: Remote<'_>,
        sources: &[Source],
    ) -> (Known, Result<Access, Failure>) {
        let file_ids: Vec<_> = sources.iter().filter_map(|source| source.id.as_deref()).collect();
        let only = (!self.prune).then_some(&file_ids[..]);
        let access = match Known::read(remote, only).await {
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
    plan: &mut Plan,
    gone: Vec<Entry>,
) -> Result<(), Failure> {
    let Plan { entries, spool, .. } = plan;
    let pending = entries.iter().filter(|entry| entry.pending.is_some()).count();
    let bar = remote.output.bar(pending as u64, "storing").with_finish(ProgressFinish::AndClear);
    let sender = Sender { remote, spool, bar };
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
