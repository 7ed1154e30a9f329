//! `skep cluster restore`: turns a backup into the data directory of the first node of a new cluster, or takes one
//! tenant from it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::{BackupReadError, ModelFiles};
use cli::Context;
use cli::failure::{Exit, Failure};
use cli::output::Output;
use protocol::{BackupId, ClusterId};

use crate::commands::settings::Settings;
use crate::restore::{self, Purpose, RestoreError, Restored, Selection, Sources, VerifiedBackup};

mod tenant;

const RESUME: &str = "webhooks, callbacks, schedules and watches wait for: skep cluster resume";
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Without a terminal, a backup of at least so many MiB gets a line of progress after so many intervals.
const REPORTED_MIB_MIN: u64 = 16;
const INTERVALS_PER_LINE: u64 = 25;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Location of the backups, like the setting backup.location; the s3 settings say how to reach a bucket
    #[arg(long, env = "SKEP_FROM", value_name = "DIR|s3://BUCKET/PREFIX")]
    from: String,
    #[command(flatten)]
    settings: Settings,
    /// The backup [default: the newest complete one]
    #[arg(long, env = "SKEP_BACKUP", value_name = "ID", value_parser = backup)]
    backup: Option<BackupId>,
    /// The cluster of the backup, if the location has backups of several clusters
    #[arg(long, env = "SKEP_CLUSTER", value_name = "ID", value_parser = cluster)]
    cluster: Option<ClusterId>,
    /// Data directory of the new node: empty, not there yet, or that of an interrupted restore
    #[arg(long, env = "SKEP_DATA", value_name = "DIR", required_unless_present_any = ["check", "export", "into"])]
    data: Option<PathBuf>,
    #[command(flatten)]
    one_tenant: tenant::Target,
    /// Only read the whole backup and check that it is intact
    #[arg(long, env = "SKEP_CHECK")]
    check: bool,
    /// Accept a backup that lacks files of models, and leave these versions out
    #[arg(long, env = "SKEP_WITHOUT_MODELS")]
    without_models: bool,
    /// Also read the part of this region, from its own location if it has one; several are separated by commas
    #[arg(
        long,
        env = "SKEP_RESTORE_REGION",
        value_name = "NAME[=LOCATION]",
        value_delimiter = ','
    )]
    region: Vec<String>,
    /// Leave the tenants of this region out; several are separated by commas
    #[arg(long, env = "SKEP_WITHOUT_REGION", value_name = "NAME", value_delimiter = ',')]
    without_region: Vec<String>,
}

fn backup(text: &str) -> Result<BackupId, String> {
    BackupId::parse(text).map_err(|_| "the id of a backup is like bkp_…".to_owned())
}

fn cluster(text: &str) -> Result<ClusterId, String> {
    ClusterId::parse(text).map_err(|_| "the id of a cluster is like clu_…".to_owned())
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let output = context.output;
    let Args {
        from,
        settings,
        backup,
        cluster,
        data,
        one_tenant,
        check,
        without_models,
        region,
        without_region,
    } = args;
    let location = |flag: &str, text: &str| {
        let parsed = config::backup_location(flag, text, &settings.sources(&[]));
        parsed.map_err(|error| Failure::new(Exit::Usage, error.to_string()))
    };
    let mut regions: BTreeMap<_, _> = without_region.into_iter().map(|name| (name, None)).collect();
    for given in &region {
        let (name, place) = given.split_once('=').unwrap_or((given, &from));
        if regions.insert(name.to_owned(), Some(location("--region", place)?)).is_some() {
            return Err(Failure::new(Exit::Usage, format!("the region {name} is named twice")));
        }
    }
    let from = location("--from", &from)?;
    let models = if without_models { ModelFiles::Optional } else { ModelFiles::Required };
    let root = settings.root_keys()?;
    let purpose = if check { Purpose::Cluster } else { one_tenant.purpose(context)? };
    let wanted = Selection { from, backup, cluster, models, root, regions, purpose };
    if let Ok(list) = std::env::var(raft::failpoint::VARIABLE) {
        raft::failpoint::arm(&list);
    }
    match (purpose, data.filter(|_| !check)) {
        (Purpose::Export(id), _) => Box::pin(tenant::run(one_tenant, id, &wanted, context)).await,
        (Purpose::Cluster, None) => check_backup(&wanted, output).await,
        (Purpose::Cluster, Some(data)) => {
            if context.tenant().is_some() {
                output.note(
                    "restoring all tenants: --tenant selects one only with --export or --into",
                );
            }
            restore_cluster(&wanted, &data, output).await
        }
    }
}

async fn check_backup(wanted: &Selection, output: Output) -> Result<(), Failure> {
    let sources = Sources::find(wanted).await.map_err(failure)?;
    let sound =
        with_progress(&sources, output, restore::check(wanted, &sources)).await.map_err(failure)?;
    if output.is_json() {
        return Ok(output.json(&sound)?);
    }
    let VerifiedBackup { backup, from, groups, blobs, bytes, lost } = sound;
    let what = format!("{groups} groups and {blobs} blobs, {bytes} bytes");
    output.line(&format!("{backup} of {from} is sound: {what}"))?;
    Ok(lost.iter().try_for_each(|loss| output.line(&format!("lost: {loss}")))?)
}

async fn restore_cluster(wanted: &Selection, data: &Path, output: Output) -> Result<(), Failure> {
    restore::check_directory(data).map_err(failure)?;
    let sources = Sources::find(wanted).await.map_err(failure)?;
    let restored = with_progress(&sources, output, restore::restore(wanted, &sources, data)).await;
    let restored = restored.map_err(|error| match error.is_refusal() {
        true => failure(error),
        false => {
            let backup = sources.manifest().backup;
            failure(error).with_hint(format!("the same command with --backup {backup} continues"))
        }
    })?;
    if output.is_json() {
        output.note(RESUME);
        return Ok(output.json(&restored)?);
    }
    let Restored { backup, from, cluster, node, groups, blobs, .. } = &restored;
    output.line(&format!("{backup} of {from} is {node} of the new cluster {cluster}"))?;
    let row = |group: &restore::RestoredGroup| {
        let shard = group.shard.to_string();
        let index = group.index.to_string();
        vec![shard, index, group.rows.to_string(), group.digest.clone()]
    };
    output.table(&["SHARD", "AT ENTRY", "ROWS", "DIGEST"], groups.iter().map(row).collect())?;
    restored.remarks().try_for_each(|line| output.line(&line))?;
    if restored.resumed {
        output.note("continued an interrupted restore");
    }
    output.note(&format!("{blobs} blobs; start it with: skep serve --data {}", data.display()));
    output.note(RESUME);
    Ok(())
}

/// Shows how much of a backup is read, until the work ends.
async fn with_progress<T>(sources: &Sources, output: Output, work: impl Future<Output = T>) -> T {
    let backup = sources.manifest().backup;
    let bar = output.bar(1, &format!("MiB of {backup}"));
    let mut work = std::pin::pin!(work);
    let mut intervals = 0;
    loop {
        if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut work).await {
            bar.finish_and_clear();
            return result;
        }
        let [done, all] = <[u64; 2]>::from(sources.progress()).map(|bytes| bytes >> 20);
        bar.set_length(all);
        bar.set_position(done);
        if bar.is_hidden() && all >= REPORTED_MIB_MIN && intervals % INTERVALS_PER_LINE == 0 {
            output.note(&format!("{backup}: {done} of {all} MiB read"));
        }
        intervals += 1;
    }
}

fn failure(error: RestoreError) -> Failure {
    let exit = if error.is_refusal() { Exit::Refused } else { Exit::Failed };
    let prefix = if error.is_refusal() { "refused: " } else { "" };
    let failure = Failure::new(exit, format!("{prefix}{error}"));
    if matches!(error, RestoreError::Source(BackupReadError::Models(_))) {
        return failure.with_hint("--without-models restores everything else");
    }
    failure
}
