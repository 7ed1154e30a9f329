//! One tenant from a backup. Its shard is restored into a temporary directory, and a node in this process exports it as
//! a running cluster would. That node has default settings, answers no client, and does no work for the tenant.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base::root_key::RootKeys;
use cli::Context;
use cli::failure::{Exit, Failure};
use cli::tenant::portability::{self, ExportFile};
use futures::TryStreamExt as _;
use protocol::{TenantId, Time};

use super::{failure, with_progress};
use crate::boot::{self, StartOptions};
use crate::commands::serve::app_of;
use crate::features;
use crate::restore::{self, Purpose, Selection, Sources};

const ERASURES_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Where the tenant goes.
#[derive(Debug, clap::Args)]
pub(super) struct Target {
    /// Write the tenant that --tenant names to this file, as `skep tenant export` does
    #[arg(long, env = "SKEP_RESTORE_EXPORT", value_name = "FILE")]
    export: Option<PathBuf>,
    /// Import the tenant that --tenant names into this empty tenant of the cluster at --node
    #[arg(long, env = "SKEP_RESTORE_INTO", value_name = "TENANT")]
    into: Option<String>,
}

impl Target {
    pub(super) fn purpose(&self, context: &Context) -> Result<Purpose, Failure> {
        if self.export.is_none() && self.into.is_none() {
            return Ok(Purpose::Cluster);
        }
        let tenant = context.tenant().and_then(|it| TenantId::parse(it).ok());
        let needed = "--export and --into need --tenant with the id in the backup, such as tnt_…";
        tenant.map(Purpose::Export).ok_or_else(|| Failure::new(Exit::Usage, needed))
    }
}

pub(super) async fn run(
    Target { export, into }: Target,
    tenant: TenantId,
    wanted: &Selection,
    context: &Context,
) -> Result<(), Failure> {
    let output = context.output;
    if let Some(into) = &into {
        // A wrong key or id should not show only after the restore.
        context.for_tenant(into).client()?.tenant(into).await?;
    }
    let beside =
        export.as_deref().and_then(Path::parent).map_or_else(std::env::temp_dir, Path::to_owned);
    let work = tempfile::Builder::new().prefix("skep-restore-").tempdir_in(&beside);
    let work = work.map_err(|error| Failure::of_file(&beside, &error))?;
    let path = export.clone().unwrap_or_else(|| work.path().join("export.tar"));
    let mut file = ExportFile::create(&path)?;
    let data = work.path().join("data");
    let sources = Sources::find(wanted).await.map_err(failure)?;
    let restored = Box::pin(restore::restore(wanted, &sources, &data));
    let restored = with_progress(&sources, output, restored).await.map_err(failure)?;
    output.note(&format!("exporting {tenant} from {} of {}", restored.backup, restored.started_at));
    restored.remarks().for_each(|line| output.note(&line));
    // It runs until the end, because it cannot be stopped apart from its process.
    let node = start(&data, &wanted.root).await?;
    write(&node, &data, (tenant, restored.time), &mut file).await?;
    let manifest = file.finish()?;
    let Some(into) = into else { return portability::show(manifest, output) };
    let imported = portability::import_file(&path, false, &context.for_tenant(&into)).await;
    imported.map_err(|failure| match export {
        Some(file) => failure.with_hint(format!(
            "`skep tenant import --tenant {into} {}` continues",
            file.display()
        )),
        None => failure.with_hint(
            "repeat it with an empty tenant; with --export FILE too, an import can be continued",
        ),
    })
}

async fn start(data: &Path, root: &RootKeys) -> Result<boot::Node, Failure> {
    let flags =
        ["node.http", "node.peer"].map(|key| (key.to_owned(), "127.0.0.1:0".to_owned())).into();
    let (file, environment, flag_variables) = Default::default();
    let config = config::load(&config::Sources { file, environment, flag_variables, flags });
    let mut config = config.map_err(|error| Failure::failed(error.to_string()))?;
    config.encryption.root_keys = root.clone();
    let (join, cluster, candidates, dial) = Default::default();
    let options = StartOptions { config, data: data.to_owned(), join, cluster, candidates, dial };
    Box::pin(boot::start(options)).await.map_err(|error| Failure::failed(error.to_string()))
}

async fn write(
    node: &boot::Node,
    data: &Path,
    (tenant, time): (TenantId, Time),
    file: &mut ExportFile,
) -> Result<(), Failure> {
    let (app, _) = app_of(node, data)?;
    let _background = features::all().run(&app);
    let erased = tokio::time::timeout(ERASURES_TIMEOUT, protection::await_erasures(&app)).await;
    erased.map_err(|_| Failure::failed("the erasures of the tenant do not end"))?;
    let body = protection::export_restored(app, tenant, time).await;
    let mut pieces = body.map_err(|problem| Failure::failed(problem.message()))?.into_data_stream();
    while let Some(piece) = pieces.try_next().await.map_err(|it| Failure::failed(it.to_string()))? {
        file.write(&piece)?;
    }
    Ok(())
}
