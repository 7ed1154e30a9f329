//! The role `commenter`, the lookup of people, and the filter for duplicates.

use anyhow::{Context as _, Result};
use protocol::Digest;
use serde_json::{Value, json};

use super::{Team, grant};
use crate::stage::{on_shared_nodes, same};

/// One field of each item of a list.
async fn column(team: &Team<'_>, credential: &str, target: &str, field: &str) -> Result<Value> {
    let list = team.get(credential, target).await?.ok(200)?;
    Ok(list["data"].as_array().context("no data")?.iter().map(|it| it[field].clone()).collect())
}

#[tier::api]
async fn a_commenter_ranks_between_a_viewer_and_an_editor() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("counsel", "editor").await?;
        team.send(&team.key, "PUT /v1/groups/legal", json!({})).await?.ok(200)?;
        team.post("/v1/groups/legal/members", json!({"add": ["counsel"]})).await?;
        let groups = json!([{"group": "legal", "role": "commenter"}]);
        let access = json!({"restricted": true, "grants": [], "groups": groups});
        team.send(&team.key, "PUT /v1/collections/deals/access", access).await?.ok(200)?;
        let draft = json!({"text": "A draft.", "collection": "deals"});
        let id = team.create(&team.key, draft.clone()).await?;
        let path = format!("/v1/documents/{id}");
        for (own, highest, status) in [("viewer", "commenter", 403), ("editor", "editor", 200)] {
            team.set_access(&id, json!({"restricted": false, "grants": grant("counsel", own)}))
                .await?;
            let document = team.get(&token, &path).await?.ok(200)?;
            same("role", &document["my_role"], &json!(highest))?;
            let renamed =
                team.send(&token, &format!("PATCH {path}"), json!({"title": "Lease"})).await?;
            same("a change", renamed.status, status)?;
        }
        same("a new document", team.send(&token, "POST /v1/documents", draft).await?.status, 403)
    })
    .await;
}

#[tier::api]
async fn an_owner_finds_people_and_a_guest_cannot_list_them() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let author = team.user("author", "editor").await?;
        let guest = team.user("guest", "viewer").await?;
        let user = json!({"name": "counsel", "role": "viewer", "display_name": "Head of Legal",
            "email": format!("{}@example.com", client::new_idempotency_key()),
            "password": "correct horse battery"});
        team.send(&team.key, "POST /v1/users", user).await?.ok(201)?;
        team.send(&team.key, "PUT /v1/groups/legal", json!({})).await?.ok(200)?;
        let id = team.create(&author, json!({"text": "A draft."})).await?;
        let path = format!("/v1/documents/{id}/people");
        let find = async |token: &str, text: &str| {
            column(&team, token, &format!("{path}?q={text}"), "name").await
        };
        same("by name", find(&author, "LEGAL").await?, json!(["legal", "counsel"]))?;
        same("by address", find(&author, "example.com").await?, json!(["counsel"]))?;
        team.send(&team.key, "PATCH /v1/users/counsel", json!({"suspended": true}))
            .await?
            .ok(200)?;
        same("suspended", find(&author, "counsel").await?, json!([]))?;

        for role in ["viewer", "commenter", "editor"] {
            team.restrict(&id, grant("guest", role)).await?;
            same(role, team.get(&guest, &path).await?.status, 403)?;
        }
        team.restrict(&id, grant("guest", "owner")).await?;
        same("a part", find(&guest, "auth").await?, json!([]))?;
        same("a whole name", find(&guest, "author").await?, json!(["author"]))
    })
    .await;
}

#[tier::api]
async fn the_duplicates_of_a_text_are_only_the_visible_ones() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let token = team.user("author", "editor").await?;
        let open = team.create(&team.key, json!({"text": "A lease."})).await?;
        team.create(&team.key, json!({"text": "A lease.", "restricted": true})).await?;
        team.create(&team.key, json!({"text": "A loan."})).await?;
        let target = format!("/v1/documents?source_sha256={}", Digest::of("A lease."));
        same("duplicates", column(&team, &token, &target, "id").await?, json!([open]))
    })
    .await;
}
