//! `skep audit list`: the audit records that match a filter.

use client::audit::{Detail, Record, RecordFilter};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

/// Records per page.
const PAGE: u32 = 200;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only calls with the key of this number
    #[arg(long, env = "SKEP_KEY_ID", value_name = "ID")]
    key_id: Option<u64>,
    /// The beginning of the path, such as /v1/jobs
    #[arg(long, env = "SKEP_PATH", value_name = "PATH")]
    path: Option<String>,
    /// A status such as 404, or a class such as 4xx
    #[arg(long, env = "SKEP_STATUS", value_name = "STATUS")]
    status: Option<String>,
    /// Written at or after this time, such as 2027-01-31T12:00:00Z
    #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
    since: Option<String>,
    /// Written before this time
    #[arg(long, env = "SKEP_UNTIL", value_name = "TIME")]
    until: Option<String>,
    /// Words, "phrases", prefix* and fuzzy~1 in any field
    #[arg(long, env = "SKEP_QUERY", value_name = "TEXT")]
    query: Option<String>,
    /// asc or desc
    #[arg(long, env = "SKEP_ORDER", default_value = "desc")]
    order: String,
    /// How many at most
    #[arg(long, env = "SKEP_LIMIT", value_name = "N", default_value_t = 50)]
    limit: usize,
    /// List the cluster's own audit instead (operator)
    #[arg(long, env = "SKEP_OF_CLUSTER")]
    cluster: bool,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let Args { key_id: key, path, status, since, until, query, order, limit, cluster } = args;
    let filter = RecordFilter { key, path, status, since, until, query, order: Some(order) };
    let client = if cluster { context.for_operator().client()? } else { context.client()? };
    let mut records = Vec::new();
    let mut cursor = None::<String>;
    while records.len() < limit {
        let page = match cluster {
            true => client.find_cluster_audit(&filter, Some(PAGE), cursor.as_deref()).await?,
            false => client.find_audit(&filter, Some(PAGE), cursor.as_deref()).await?,
        };
        records.extend(page.body.data);
        cursor = page.body.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    records.truncate(limit);
    print(&records, context.output)
}

fn print(records: &[Record], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(records.iter().try_for_each(|record| output.json(record))?);
    }
    let rows = records.iter().map(|record| {
        let call = format!("{} {}", record.method, record.path);
        let Record { seq, time, status, code, actor, address, count, .. } = record;
        let seq = seq.to_string();
        let status = status.to_string();
        let count = count.to_string();
        let agent = record.user_agent.as_deref().unwrap_or_default();
        let details = Vec::from_iter(record.details.iter().map(shown)).join("; ");
        let cells: [&str; 10] =
            [&seq, time, &call, &status, code, actor, address, &count, agent, &details];
        Vec::from(cells.map(str::to_owned))
    });
    let header =
        ["SEQ", "TIME", "CALL", "STATUS", "CODE", "CALLER", "ADDRESS", "COUNT", "AGENT", "DETAILS"];
    Ok(output.table(&header, rows.collect())?)
}

fn shown(Detail { action, target, before, after }: &Detail) -> String {
    let line = format!("{} {target}", action.name());
    if before == after {
        return line;
    }
    format!("{line} [{}] to [{}]", before.join(" "), after.join(" "))
}
