//! The flags that choose the documents of a search, a question or a list.

use client::Client;
use client::search::DocumentScope;
use serde_json::Value;

use super::{Within, lookup};
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Scope {
    #[command(flatten)]
    within: Within,
    /// Conditions on the metadata, such as '{"year": {"$gte": 2025}}'
    #[arg(long, env = "SKEP_FILTER", value_name = "JSON", value_parser = str::parse::<Value>)]
    filter: Option<Value>,
    /// Only the document with this id, title or path; may be repeated
    #[arg(long = "document", env = "SKEP_DOCUMENT_IDS", value_name = "ID", value_delimiter = ',')]
    document_ids: Option<Vec<String>>,
}

impl Scope {
    /// The scope for a request, with ids in place of titles and paths.
    pub(crate) async fn resolve(self, client: &Client) -> Result<DocumentScope, Failure> {
        let Self { within: Within { collection }, filter, mut document_ids } = self;
        for name in document_ids.iter_mut().flatten() {
            *name = lookup::id_of(client, name, collection.as_deref()).await?;
        }
        Ok(DocumentScope { collection, filter, document_ids })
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
