//! The flags that choose the documents of a search, a question or a list.

use client::Client;
use client::search::DocumentScope;
use serde_json::Value;

use super::Within;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Scope {
    #[command(flatten)]
    within: Within,
    /// Conditions on the metadata, such as '{"year": {"$gte": 2025}}'
    #[arg(long, env = "SKEP_FILTER", value_name = "JSON", value_parser = str::parse::<Value>)]
    filter: Option<Value>,
    /// Only this document; may be repeated
    #[arg(long = "document", env = "SKEP_DOCUMENT_IDS", value_name = "ID", value_delimiter = ',')]
    document_ids: Option<Vec<String>>,
}

impl From<Scope> for DocumentScope {
    fn from(Scope { within: Within { collection }, filter, document_ids }: Scope) -> Self {
        Self { collection, filter, document_ids }
    }
}

/// Says after an empty result that its collection does not exist, if the node can tell.
pub(super) async fn explain_empty(client: &Client, scope: &DocumentScope, output: Output) {
    let Some(name) = &scope.collection else { return };
    let sizes = crate::collection::sizes(client).await;
    if sizes.is_ok_and(|all| all.iter().all(|size| size.name != *name)) {
        output.note(&format!(
            "there is no collection {name:?} with documents; see `skep collection list`"
        ));
    }
}
