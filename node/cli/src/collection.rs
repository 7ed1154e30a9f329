//! `skep collection`: the sizes and the rules of collections of documents.

mod access;

use std::collections::BTreeMap;

use client::collections::{CollectionRules, CollectionSize};
use client::{Client, ClientError, Retry, all_pages};
use serde::Serialize;
use serde_json::{Value, json};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Set the retention or the legal hold of a collection; what is left out stays
    #[command(group = clap::ArgGroup::new("rules").required(true).multiple(true))]
    Set {
        /// The name of the collection
        name: String,
        /// Delete each document so many days after its newest version
        #[arg(long, env = "SKEP_COLLECTION_RETENTION_DAYS", value_name = "DAYS", group = "rules")]
        retention_days: Option<u32>,
        /// End the retention, so that documents are kept
        #[arg(long, env = "SKEP_NO_RETENTION", group = "rules", conflicts_with = "retention_days")]
        no_retention: bool,
        /// With true, no document of the collection can be deleted; false lifts the hold
        #[arg(long, env = "SKEP_LEGAL_HOLD", value_name = "BOOL", group = "rules")]
        legal_hold: Option<bool>,
    },
    /// Set whether the audit records each read of the documents of a collection
    AuditReads {
        /// The name of the collection
        name: String,
        /// true or false
        #[arg(action = clap::ArgAction::Set, value_name = "BOOL")]
        is_on: bool,
    },
    /// Set whether answers quote the documents of a collection whatever a scan finds in them
    Trust {
        /// The name of the collection
        name: String,
        /// true or false
        #[arg(action = clap::ArgAction::Set, value_name = "BOOL")]
        is_on: bool,
    },
    /// The rules of one collection
    Get {
        /// The name of the collection
        name: String,
    },
    /// All collections that have documents or rules
    List,
    #[command(flatten)]
    Access(access::Command),
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let collections = match command {
        Command::Set { name, retention_days, no_retention, legal_hold } => {
            let retention_days =
                (no_retention || retention_days.is_some()).then_some(retention_days);
            let rules = CollectionRules { retention_days, legal_hold };
            vec![client.put_collection(&name, rules).await?.body]
        }
        Command::AuditReads { name, is_on } => {
            vec![client.audit_collection_reads(&name, is_on).await?.body]
        }
        Command::Trust { name, is_on } => vec![client.trust_collection(&name, is_on).await?.body],
        Command::Get { name } => vec![client.collection(&name).await?.body],
        Command::Access(command) => return access::run(command, &client, context.output).await,
        Command::List => return list(&client, context.output).await,
    };
    print(&collections, context.output)
}

/// A user who is no admin sees only the sizes. A suspended tenant and an older cluster have only the rules.
async fn list(client: &Client, output: Output) -> Result<(), Failure> {
    let sizes = match sizes(client).await {
        // The index is being built, or the shard has no owner. A list without sizes would lack collections.
        Err(error)
            if error.status() == Some(503) && !error.to_string().contains("protocol version") =>
        {
            Ok(all_pages(async |cursor| client.collection_sizes(cursor).await).await?)
        }
        sizes => sizes,
    };
    let rules = match all_pages(async |cursor| client.collections(cursor).await).await {
        Err(error) if error.status() == Some(403) && sizes.is_ok() => None,
        rules => Some(rules?),
    };
    let sizes = match sizes {
        Ok(sizes) => sizes,
        Err(error) => {
            output.note(&format!("only the collections with rules are listed: {error}"));
            return print(&rules.unwrap_or_default(), output);
        }
    };
    let none = json!({"retention_days": null, "legal_hold": false, "audit_reads": false, "trusted": false});
    let none = if rules.is_some() { none } else { json!({}) };
    let mut rows = BTreeMap::from_iter(sizes.iter().map(|size| (&size.name, none.clone())));
    rows.extend(rules.iter().flatten().map(|rules| (&rules.name, json!(rules))));
    for (&name, row) in &mut rows {
        let size = sizes.binary_search_by_key(&name, |size| &size.name).ok().map(|at| &sizes[at]);
        row["name"] = json!(name);
        row["documents"] = json!(size.map_or(0, |size| size.documents));
        row["bytes"] = json!(size.map_or(0, |size| size.bytes));
    }
    print(&Vec::from_iter(rows.into_values()), output)
}

/// Asks once, because a cluster that cannot count yet would keep the command waiting.
pub(crate) async fn sizes(client: &Client) -> Result<Vec<CollectionSize>, ClientError> {
    let client = client.clone().with_retry(Retry::NO_RETRY);
    all_pages(async |cursor| client.collection_sizes(cursor).await).await
}

/// Scripts read the first four columns by their places.
fn print(collections: &[impl Serialize], output: Output) -> Result<(), Failure> {
    const HEADINGS: [&str; 7] =
        ["NAME", "RETENTION DAYS", "LEGAL HOLD", "CHANGED", "TRUSTED", "DOCUMENTS", "BYTES"];
    const FIELDS: [&str; 7] =
        ["name", "retention_days", "legal_hold", "updated_at", "trusted", "documents", "bytes"];
    if output.is_json() {
        return Ok(collections.iter().try_for_each(|collection| output.json(collection))?);
    }
    let all = Vec::from_iter(collections.iter().map(|collection| json!(collection)));
    let width =
        if all.iter().any(|it| it["bytes"].is_number()) { FIELDS.len() } else { FIELDS.len() - 2 };
    let cell = |value: &Value| match value {
        Value::Null => String::new(),
        Value::Bool(is_on) => if *is_on { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    };
    let rows =
        all.iter().map(|it| Vec::from_iter(FIELDS[..width].iter().map(|field| cell(&it[field]))));
    Ok(output.list_table(&HEADINGS[..width], rows.collect())?)
}
