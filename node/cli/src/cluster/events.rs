//! `skep cluster events`: the newest events of the cluster, and new ones as they happen.

use client::Client;
use client::events::{ClusterEvent, EventFilter};
use protocol::events::KINDS;

use super::problems::span;
use crate::failure::Failure;
use crate::output::Output;

/// Events per page of a list.
const PAGE: u32 = 1_000;
const HEADER: [&str; 5] = ["TIME", "KIND", "NODE", "SHARD", "DETAILS"];

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only these kinds, separated by commas
    #[arg(long, env = "SKEP_KIND", value_name = "KIND", value_delimiter = ',', value_parser = KINDS)]
    kind: Vec<String>,
    /// Happened at or after this time, such as 2027-01-31T12:00:00Z
    #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
    since: Option<String>,
    /// How many at most; the newest are shown
    #[arg(long, env = "SKEP_LIMIT", value_name = "N", default_value_t = 50,
        value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// Go on with new events as they happen
    #[arg(long, env = "SKEP_FOLLOW")]
    follow: bool,
}

pub(super) async fn run(args: Args, client: &Client, output: Output) -> Result<(), Failure> {
    let filter = EventFilter { kinds: args.kind, since: args.since };
    let events = newest(client, &filter, args.limit as usize).await?;
    if !args.follow && !output.is_json() {
        return Ok(output.table(&HEADER, events.iter().map(|event| row(event).into()).collect())?);
    }
    if !output.is_json() {
        output.line(&line(HEADER.map(str::to_owned)))?;
    }
    for event in &events {
        print(event, output)?;
    }
    if args.follow {
        let last = events.last().map_or(0, |event| event.id);
        let mut later = client.follow_cluster_events(filter, last);
        loop {
            print(&later.next().await?, output)?;
        }
    }
    Ok(())
}

/// The newest events, the oldest of them first.
async fn newest(
    client: &Client,
    filter: &EventFilter,
    limit: usize,
) -> Result<Vec<ClusterEvent>, Failure> {
    let mut events = Vec::new();
    let mut cursor = None;
    while events.len() < limit {
        let page = PAGE.min((limit - events.len()) as u32);
        let page = client.cluster_events(filter, Some(page), cursor.as_deref()).await?.body;
        events.extend(page.data);
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    events.reverse();
    Ok(events)
}

fn print(event: &ClusterEvent, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(event)?);
    }
    Ok(output.line(&line(row(event)))?)
}

/// A row of columns with fixed widths, because the later ones are not known yet.
fn line([time, kind, node, shard, details]: [String; 5]) -> String {
    format!("{time:<24}  {kind:<15}  {node:<5}  {shard:<5}  {details}")
}

fn row(event: &ClusterEvent) -> [String; 5] {
    let details = [
        event.incarnation.map(|incarnation| format!("incarnation {incarnation}")),
        event.state.clone(),
        event.epoch.map(|epoch| format!("epoch {epoch}")),
        event.gap_ms.map(|gap| format!("{} without an owner", span(gap))),
        event.direction.clone(),
        event.protocol_version.map(|version| format!("version {version}")),
    ];
    let details: Vec<String> = details.into_iter().flatten().collect();
    [
        event.at.clone(),
        event.kind.clone(),
        event.node.clone().unwrap_or_default(),
        event.shard.clone().unwrap_or_default(),
        details.join(", "),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_shows_the_fields_of_its_kind() {
        let shown = |json: &str| line(row(&serde_json::from_str(json).unwrap()));
        let at = "2027-01-31T12:00:00.000Z";
        assert_eq!(
            shown(&format!(
                r#"{{"id":7,"at":"{at}","kind":"shard_opened","node":"n2","shard":3,"epoch":812,"gap_ms":950}}"#
            )),
            format!("{at}  shard_opened     n2     3      epoch 812, 950 ms without an owner")
        );
        assert_eq!(
            shown(&format!(
                r#"{{"id":8,"at":"{at}","kind":"node_state","node":"n2","state":"drained"}}"#
            )),
            format!("{at}  node_state       n2            drained")
        );
    }
}
