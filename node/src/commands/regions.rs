//! `skep cluster regions`, `region` and `promote`.

use std::time::{Duration, Instant};

use cli::Context;
use cli::failure::{Exit, Failure};
use cli::output::Output;
use client::Client;
use client::regions::{Region, RegionState};

use super::recover::confirm;

const POLL_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// List the regions with the lags of their standbys
    Regions,
    /// Define a region, give it more shards or change its standby, and wait until it takes tenants
    Region(Definition),
    /// Let a standby serve after its region is lost, or let a region serve again after its return
    ///
    /// If the serving region answers, its shards move and nothing is lost. Otherwise the copies take over: writes within
    /// their lag are lost, among them revocations and deletions, and numbers of events may repeat.
    Promote(Promote),
}

#[derive(Debug, clap::Args)]
pub(super) struct Definition {
    /// The value of the label `region` of its nodes
    #[arg(id = "which", value_name = "NAME")]
    name: String,
    /// The number of its shards, which can only grow
    #[arg(long, env = "SKEP_REGION_SHARDS", value_name = "N")]
    shards: u32,
    /// The region that keeps a copy of each shard, or `none` [default: the present one]
    #[arg(long, env = "SKEP_STANDBY", value_name = "NAME")]
    standby: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, clap::Args)]
pub(super) struct Promote {
    /// The region that is to serve
    #[arg(id = "which", value_name = "STANDBY_REGION")]
    to: String,
    /// Move only the tenants of this region, even if it is healthy
    #[arg(long, env = "SKEP_PROMOTE_REGION", value_name = "NAME")]
    region: Option<String>,
    /// Only say what would happen
    #[arg(long, env = "SKEP_DRY_RUN")]
    dry_run: bool,
    /// Accept the loss of writes without a question
    #[arg(long, env = "SKEP_YES")]
    yes: bool,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, clap::Args)]
struct Wait {
    /// Give up waiting after this many seconds; the shards move on
    #[arg(long, env = "SKEP_WAIT_TIMEOUT", value_name = "SECONDS", default_value_t = 300)]
    wait_timeout: u64,
}

pub(super) async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Regions => show(&client.regions().await?.body.data, output),
        Command::Region(Definition { name, shards, standby, wait }) => {
            let present = client.regions().await?.body.data.into_iter().find(|it| it.name == name);
            let standby = standby.or_else(|| present?.standby).filter(|it| it != "none");
            client.put_region(&name, shards, standby.as_deref()).await?;
            show(&ready(&client, &[name], &wait, output).await?, output)
        }
        Command::Promote(args) => promote(&args, &client, output).await,
    }
}

async fn promote(args: &Promote, client: &Client, output: Output) -> Result<(), Failure> {
    let Promote { to, region, .. } = args;
    let planned = client.promotion(to, region.as_deref()).await?.body;
    let names: Vec<String> = planned.regions.iter().map(|region| region.name.clone()).collect();
    let may_lose = !planned.warnings.is_empty();
    let effects = match (names.join(", "), may_lose) {
        (names, _) if names.is_empty() => format!(
            "Nothing moves: {to} serves these tenants already, or their region is healthy. `--region NAME` moves a healthy one."
        ),
        (names, false) => {
            format!("The tenants of {names} will be served in {to}. Nothing is lost.")
        }
        (names, true) => format!(
            "The copies in {to} take over the tenants of {names}.\n{}",
            planned.warnings.join("\n")
        ),
    };
    if args.dry_run || names.is_empty() {
        return Ok(if output.is_json() {
            output.json(&planned)
        } else {
            effects.lines().try_for_each(|it| output.line(it))
        }?);
    }
    effects.lines().for_each(|line| output.note(line));
    if may_lose {
        confirm("This cannot be undone.", args.yes, output)?;
    }
    // With one region, the promotion cannot reach further than the one that was shown.
    let only = if let [only] = names.as_slice() { Some(only.as_str()) } else { None };
    let promotion = client.promote(to, only, may_lose, &client::new_idempotency_key()).await?.body;
    let regions = ready(client, &names, &args.wait, output).await?;
    if output.is_json() { Ok(output.json(&promotion)?) } else { show(&regions, output) }
}

/// Waits until some regions are ready.
async fn ready(
    client: &Client,
    names: &[String],
    wait: &Wait,
    output: Output,
) -> Result<Vec<Region>, Failure> {
    let began = Instant::now();
    let _spinner = output.spinner("waiting for the shards");
    loop {
        let mut regions = client.regions().await?.body.data;
        regions.retain(|region| names.contains(&region.name));
        let Some(late) = regions.iter().find(|region| region.state != RegionState::Ready) else {
            return Ok(regions);
        };
        if late.state == RegionState::Unreachable || began.elapsed().as_secs() >= wait.wait_timeout
        {
            let failure = Failure::new(
                Exit::Unavailable,
                format!("the shards of {} are {}", late.name, late.state),
            );
            return Err(failure.with_hint(
                "`skep cluster status` shows its shards; if nodes are lost, promote again",
            ));
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
}

fn show(regions: &[Region], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(&regions)?);
    }
    if regions.is_empty() {
        return Ok(output.line("no region is defined")?);
    }
    let row = |region: &Region| {
        let lag = region.lag_ms.map_or_else(|| "unknown".to_owned(), |ms| format!("{ms} ms"));
        vec![
            region.name.clone(),
            region.state.to_string(),
            region.serving.clone(),
            region.following().unwrap_or_default().to_owned(),
            region.standby.as_ref().map(|_| lag).unwrap_or_default(),
            Vec::from_iter(region.shards.iter().map(u32::to_string)).join(" "),
            region.nodes.join(" "),
        ]
    };
    let header = ["REGION", "STATE", "SERVED IN", "COPIES IN", "LAG", "SHARDS", "NODES"];
    Ok(output.table(&header, regions.iter().map(row).collect())?)
}
