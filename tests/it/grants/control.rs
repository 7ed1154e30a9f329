//! A change of a webhook, a schedule or a hold needs the right that its creation needs.

use serde_json::{Value, json};

use super::Team;
use crate::stage::{on_shared_nodes, same, text};

#[tier::api]
async fn an_editor_changes_only_the_webhooks_that_it_could_create() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let editor = team.user("editor", "editor").await?;
        let receiver = crate::stage::listen().await?;
        let url = format!("http://{}/events", receiver.local_addr()?);
        for (event, status) in
            [("audit.recorded", 403), ("document.created", 403), ("job.completed", 200)]
        {
            let new = json!({"url": url, "events": [event]});
            let made = team.send(&team.key, "POST /v1/webhooks", new).await?.ok(201)?;
            let one = format!("/v1/webhooks/{}", made["id"]);
            for verb in ["rotate", "pause", "resume"] {
                let response = team.send(&editor, &format!("POST {one}/{verb}"), json!({})).await?;
                same(&format!("{verb} of {event}"), response.status, status)?;
            }
            let delete = format!("DELETE {one}");
            same(event, team.send(&editor, &delete, Value::Null).await?.status, status)?;
            let is_left = team.send(&team.key, &delete, Value::Null).await?.status == 200;
            same("left", is_left, status == 403)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_editor_changes_no_schedule_of_a_pipeline() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let editor = team.user("editor", "editor").await?;
        let steps = json!({"steps": [{"name": "store", "type": "store"}]});
        team.send(&team.key, "PUT /v1/pipelines/nightly", steps).await?.ok(200)?;
        let documents = json!([{"id": "a", "content": "A text."}]);
        let run =
            json!({"cron": "30 2 29 2 *", "pipeline": {"name": "nightly", "documents": documents}});
        let job = json!({"cron": "30 2 29 2 *", "job": {"type": "scan", "documents": documents}});
        for (new, status) in [(run, 403), (job, 200)] {
            let made = team.send(&team.key, "POST /v1/schedules", new).await?.ok(201)?;
            let one = format!("/v1/schedules/{}", text(&made, "id")?);
            let change = json!({"job": {"type": "scan", "documents": documents}});
            let changed = team.send(&editor, &format!("PATCH {one}"), change).await?;
            same("a change", changed.status, status)?;
            for line in
                [format!("POST {one}/pause"), format!("POST {one}/resume"), format!("DELETE {one}")]
            {
                same(&line, team.send(&editor, &line, Value::Null).await?.status, status)?;
            }
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn only_admins_and_keys_see_legal_holds() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let editor = team.user("editor", "editor").await?;
        let admin = team.user("admin", "admin").await?;
        let hold = json!({"legal_hold": true});
        team.send(&admin, "PUT /v1/collections/inquiry", hold).await?.ok(200)?;
        for target in ["/v1/collections", "/v1/collections/inquiry"] {
            team.get(&admin, target).await?.ok(200)?;
            team.get(&editor, target).await?.problem(403, "scope_missing")?;
        }
        team.get(&editor, "/v1/collections/other").await?.problem(403, "scope_missing").map(drop)
    })
    .await;
}
