//! Grants to groups, on documents and on whole collections.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::{GRANTED, REFUSED, Reach, Team, grant, reach};
use crate::stage::{on_shared_nodes, same, text};

const MEMBERS: &str = "/v1/groups/legal/members";
const DEALS: &str = "PUT /v1/collections/deals/access";

impl Team<'_> {
    async fn must(&self, line: &str, body: Value) -> Result<Value> {
        self.send(&self.key, line, body).await?.ok(200)
    }

    /// Creates the group `legal` with the user `member`, and returns the token of a session.
    async fn member(&self) -> Result<String> {
        let mut user = json!({"email": format!("{}@example.com", client::new_idempotency_key()),
            "password": "correct horse battery"});
        let sign_in = user.clone();
        user["name"] = json!("member");
        user["role"] = json!("editor");
        self.send(&self.key, "POST /v1/users", user).await?.ok(201)?;
        self.must("PUT /v1/groups/legal", json!({})).await?;
        self.post(MEMBERS, json!({"add": [sign_in["email"], "member"]})).await?;
        text(&self.send(&self.key, "POST /v1/sessions", sign_in).await?.ok(201)?, "access_token")
    }

    async fn reaches(&self, step: &str, token: &str, id: &str, wanted: &Reach) -> Result<()> {
        for node in 0..self.cluster.len() {
            same(step, &reach(self.cluster, node, token, id).await?, wanted)?;
        }
        Ok(())
    }
}

fn for_legal(role: &str) -> Value {
    json!({"restricted": true, "grants": [], "groups": [{"group": "legal", "role": role}]})
}

#[tier::api]
async fn a_change_of_a_group_holds_on_every_node_at_its_acknowledgement() {
    on_shared_nodes(async |cluster| {
        for is_by_collection in [false, true] {
            let team = Team::on(cluster).await?;
            let token = team.member().await?;
            let id =
                team.create(&token, json!({"text": "The merger.", "collection": "deals"})).await?;
            let line = if is_by_collection {
                DEALS.to_owned()
            } else {
                format!("PUT /v1/documents/{id}/access")
            };
            team.must(&line, for_legal("editor")).await?;
            // A client of an earlier release knows no groups.
            team.must(&line, json!({"restricted": true, "grants": []})).await?;
            team.reaches("a member", &token, &id, &GRANTED).await?;
            same(
                "changes",
                team.post(MEMBERS, json!({"remove": ["member"]})).await?,
                json!({"added": 0, "removed": 1}),
            )?;
            team.reaches("removed", &token, &id, &REFUSED).await?;
            team.post(MEMBERS, json!({"add": ["member"]})).await?;
            team.reaches("added", &token, &id, &GRANTED).await?;
            team.must("DELETE /v1/groups/legal", Value::Null).await?;
            team.reaches("deleted", &token, &id, &REFUSED).await?;
            team.must("PUT /v1/groups/legal", json!({})).await?;
            team.post(MEMBERS, json!({"add": ["member"]})).await?;
            team.reaches("a later group of that name", &token, &id, &REFUSED).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn each_restriction_holds_by_itself_and_no_move_gets_around_one() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let member = team.member().await?;
        let outsider = team.user("outsider", "editor").await?;
        team.must(DEALS, for_legal("editor")).await?;
        let new = json!({"text": "The merger.", "collection": "deals"});
        team.send(&outsider, "POST /v1/documents", new.clone())
            .await?
            .problem(403, "scope_missing")?;
        let id = team.create(&member, new).await?;
        let share = json!({"restricted": false, "grants": grant("outsider", "viewer")});
        same(
            "a grant without effect",
            team.send(&member, &format!("PUT /v1/documents/{id}/access"), share).await?.status,
            422,
        )?;
        let change = format!("PATCH /v1/documents/{id}");
        team.send(&member, &change, json!({"collection": "open"}))
            .await?
            .problem(403, "scope_missing")?;
        for (collection, wanted) in [("deals", REFUSED), ("open", GRANTED), ("deals", REFUSED)] {
            team.must(&change, json!({"collection": collection})).await?;
            team.reaches(collection, &outsider, &id, &wanted).await?;
        }
        let preview = team
            .post("/v1/users/member/handover", json!({"to": "outsider", "dry_run": true}))
            .await?;
        same("closed to a successor", &preview["closed_collections"], &json!(["deals"]))?;
        team.restrict(&id, json!([])).await?;
        team.reaches("a restricted document", &member, &id, &REFUSED).await?;
        no_page_reveals_a_refused_file(&team, &outsider).await?;
        a_deletion_reveals_no_event(&team, &member, &outsider).await
    })
    .await;
}

async fn no_page_reveals_a_refused_file(team: &Team<'_>, outsider: &str) -> Result<()> {
    for (collection, name) in [("deals", "a"), ("deals", "b"), ("deals", "c"), ("open", "d")] {
        let files = json!([{"external_id": name, "reason": "damaged"}]);
        team.must("POST /v1/documents/refused", json!({"collection": collection, "files": files}))
            .await?;
    }
    let page = team.get(outsider, "/v1/documents/refused?limit=1").await?.ok(200)?;
    ensure!(page["data"][0]["external_id"] == "d" && page["next_cursor"].is_null(), "{page}");
    Ok(())
}

async fn a_deletion_reveals_no_event(team: &Team<'_>, member: &str, outsider: &str) -> Result<()> {
    let id = team.create(&team.key, json!({"text": "A draft.", "collection": "open"})).await?;
    team.must(&format!("PATCH /v1/documents/{id}"), json!({"collection": "deals"})).await?;
    team.must(&format!("DELETE /v1/documents/{id}"), Value::Null).await?;
    for (token, is_shown) in [(member, true), (outsider, false)] {
        let events = team.get(token, "/v1/events").await?.ok(200)?.to_string();
        ensure!(events.contains(&id) == is_shown, "{events}");
    }
    Ok(())
}

#[tier::api]
async fn a_wrong_or_repeated_change_of_members_changes_nothing() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        team.user("member", "viewer").await?;
        team.get(&team.key, &format!("{MEMBERS}?cursor=x")).await?.problem(404, "not_found")?;
        team.must("PUT /v1/groups/legal", json!({})).await?;
        let add = json!({"add": ["member"]});
        let first = team.post_once(&team.key, MEMBERS, &add).await?.ok(200)?;
        team.post(MEMBERS, json!({"remove": ["member"]})).await?;
        same("repeated", team.post_once(&team.key, MEMBERS, &add).await?.ok(200)?, first)?;
        for wrong in
            [json!({"add": ["member", "nobody"]}), json!({"add": ["member"], "remove": ["member"]})]
        {
            same(
                "status",
                team.send(&team.key, &format!("POST {MEMBERS}"), wrong).await?.status,
                422,
            )?;
        }
        same("members", &team.get(&team.key, MEMBERS).await?.ok(200)?["data"], &json!([]))
    })
    .await;
}
