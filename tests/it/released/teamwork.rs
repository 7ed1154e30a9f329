//! The groups, kept files, markup and incidents in the data of f48c0cdb.

use anyhow::{Context, Result};
use jiff::Timestamp;
use protocol::Digest;
use serde_json::{Value, json};
use tests::Cluster;

use super::accounts::{column, find, items, pairs};
use crate::stage::{call, same, text};

/// The incidents close by themselves, and a node deletes a closed incident after 90 days.
const INCIDENTS_KEPT_UNTIL: &str = "2027-04-02T00:00:00Z";

/// Compares the teamwork with the fixture, if it has any.
pub(super) async fn is_whole(cluster: &Cluster, truth: &Value) -> Result<()> {
    let may_have_expired = Timestamp::now() >= INCIDENTS_KEPT_UNTIL.parse::<Timestamp>()?;
    let tenants = truth["truth"]["teamwork"].as_object().into_iter().flatten();
    for (tenant, wanted) in tenants.filter(|(_, wanted)| !wanted.is_null()) {
        let found = teamwork_of(cluster, &text(&truth["keys"], tenant)?).await?;
        let mut wanted = wanted.clone();
        if may_have_expired && found["incidents"] == json!([]) {
            wanted["incidents"] = json!([]);
        }
        same(tenant, found, wanted)?;
    }
    Ok(())
}

/// The teamwork of a tenant, in the form of the fixture.
async fn teamwork_of(cluster: &Cluster, key: &str) -> Result<Value> {
    let send = async |path: &str| call(cluster, 0, key, "GET", path, None).await;
    let get = async |path: &str| send(path).await?.ok(200);

    let lease = find(&get("/v1/documents").await?["data"], "title", "Lease")?;
    let document = format!("/v1/documents/{}", text(&lease, "id")?);
    let access = get(&format!("/v1/collections/{}/access", text(&lease, "collection")?)).await?;
    same("the collection is restricted", &access["restricted"], &json!(true))?;

    let original = send(&format!("{document}/export?format=original")).await?;
    same("the status of the kept file", original.status, 200)?;
    let sha256 = text(&get(&document).await?["file"], "sha256")?;
    let blocks = get(&format!("{document}/blocks")).await?;

    let markup = get(&format!("{document}/markup")).await?;
    let mut suggestions = Vec::new();
    for suggestion in items(&markup["suggestions"]) {
        let replacements = column(&suggestion["changes"], "replacement");
        suggestions.push(json!([suggestion["id"], suggestion["state"], replacements]));
    }
    let mut comments = Vec::new();
    for comment in items(&markup["comments"]) {
        let messages = column(&comment["messages"], "text");
        comments.push(json!([comment["id"], comment["quote"], messages]));
    }
    Ok(json!({
        "members": column(&get("/v1/groups/legal/members").await?["data"], "name"),
        "groups": pairs(&access["groups"], "group", "role"),
        "original": Digest::of(&original.body).to_string() == sha256,
        "blocks": blocks["blocks"].as_array().context("no blocks")?.len(),
        "suggestions": suggestions,
        "comments": comments,
        "incidents": pairs(&get("/v1/incidents").await?["data"], "id", "subject"),
    }))
}
