//! `skep cluster restore`: turns a backup into the data directory of the first node of a new cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use api::backups::BackupLoss;
use backup::{BackupReadError, ModelFiles};
use cli::failure::{Exit, Failure};
use cli::output::Output;
use protocol::{BackupId, ClusterId};

use crate::commands::settings::Settings;
use crate::restore::{self, RestoreError, Restored, Selection, VerifiedBackup};

const RESUME: &str = "webhooks, callbacks, schedules and watches wait for: skep cluster resume";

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
    /// Data directory of the new node: empty, or not there yet
    #[arg(long, env = "SKEP_DATA", value_name = "DIR", required_unless_present = "check")]
    data: Option<PathBuf>,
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

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args {
        from,
        settings,
        backup,
        cluster,
        data,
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
    let wanted = Selection { from, backup, cluster, models, root, regions };
    let Some(data) = data.filter(|_| !check) else {
        let sound = restore::check(&wanted).await.map_err(failure)?;
        if output.is_json() {
            return Ok(output.json(&sound)?);
        }
        let VerifiedBackup { backup, from, groups, blobs, bytes, lost } = sound;
        let what = format!("{groups} groups and {blobs} blobs, {bytes} bytes");
        output.line(&format!("{backup} of {from} is sound: {what}"))?;
        return print_lost(&lost, output);
    };
    let restored = restore::restore(&wanted, &data).await.map_err(failure)?;
    if output.is_json() {
        output.note(RESUME);
        return Ok(output.json(&restored)?);
    }
    let Restored { backup, from, cluster, node, groups, blobs, lost, .. } = &restored;
    output.line(&format!("{backup} of {from} is {node} of the new cluster {cluster}"))?;
    let row = |group: &restore::RestoredGroup| {
        let shard = group.shard.to_string();
        let index = group.index.to_string();
        vec![shard, index, group.rows.to_string(), group.digest.clone()]
    };
    output.table(&["SHARD", "AT ENTRY", "ROWS", "DIGEST"], groups.iter().map(row).collect())?;
    print_lost(lost, output)?;
    output.note(&format!("{blobs} blobs; start it with: skep serve --data {}", data.display()));
    output.note(RESUME);
    Ok(())
}

fn print_lost(lost: &[BackupLoss], output: Output) -> Result<(), Failure> {
    Ok(lost.iter().try_for_each(|loss| output.line(&format!("lost: {loss}")))?)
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
