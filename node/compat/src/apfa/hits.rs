//! The results of APFA's searches: each document once, with its best passage.

use std::collections::{BTreeMap, HashSet};

use documents::old_ids;
use documents::search::Hit;
use futures::future::try_join_all;
use protocol::TenantId;
use protocol::documents::Document;
use protocol::id::DocumentId;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use web::app::App;
use web::error::{Problem, internal};
use web::json::WithStored;

/// Documents that are looked up at the same time.
const READS_AT_ONCE: usize = 10;

type Metadata = BTreeMap<String, Box<RawValue>>;

/// The first hit of each document, if it has at least this score.
pub(super) fn best(mut hits: Vec<Hit>, least: f32) -> Vec<Hit> {
    let mut seen = HashSet::new();
    hits.retain(|hit| hit.score >= least && seen.insert(hit.document_id.clone()));
    hits
}

pub(super) async fn results(
    app: &App,
    tenant: TenantId,
    hits: &[Hit],
) -> Result<Vec<WithStored<Metadata>>, Problem> {
    let mut results = Vec::new();
    for chunk in hits.chunks(READS_AT_ONCE) {
        let reads = Vec::from_iter(chunk.iter().map(|hit| result(app, tenant, hit)));
        results.extend(try_join_all(reads).await?);
    }
    Ok(results)
}

async fn result(app: &App, tenant: TenantId, hit: &Hit) -> Result<WithStored<Metadata>, Problem> {
    let document = document_of(app, tenant, &hit.document_id).await?;
    let id = document.as_ref().map_or_else(|| hit.document_id.clone(), old_ids::listed);
    let date = document.map(|document| document.created_at.to_string());
    let date = to_raw_value(&date).map_err(internal)?;
    let mut metadata: Metadata = serde_json::from_str(hit.metadata.get()).unwrap_or_default();
    metadata.entry("creation_date".to_owned()).or_insert(date);
    let fields = json!({"document_id": id, "relevance_score": hit.score, "snippet": hit.text,
        "quarantined": hit.quarantined});
    Ok(WithStored::new(fields, "document_metadata", metadata))
}

/// `None` if the document was deleted since the search.
pub(super) async fn document_of(
    app: &App,
    tenant: TenantId,
    id: &str,
) -> Result<Option<Document>, Problem> {
    let key = Document::record(DocumentId::parse(id).map_err(internal)?).key;
    Ok(app.find::<Document>(tenant, key).await?.map(|(document, _)| document))
}
