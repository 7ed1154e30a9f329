//! Collections have their sizes, and documents move between them.

use serde_json::{Value, json};

use super::Team;
use crate::stage::{on_shared_nodes, same};

#[tier::api]
async fn a_document_moves_with_its_name_but_not_out_of_a_hold_or_an_audit() {
    on_shared_nodes(async |cluster| {
        let team = Team::on(cluster).await?;
        let key = &team.key;
        let editor = &team.user("editor", "editor").await?;
        let lease =
            |collection| json!({"text": "Rent.", "external_id": "a.txt", "collection": collection});
        let id = team.create(key, lease("new")).await?;
        team.create(key, json!({"text": "A plan.", "collection": "merger", "restricted": true}))
            .await?;
        let moved = async |caller: &str, to: Value| {
            let line = format!("PATCH /v1/documents/{id}");
            team.send(caller, &line, json!({"collection": to})).await.map(|it| it.status)
        };
        team.send(key, "PUT /v1/collections/safe", json!({"trusted": true})).await?.ok(200)?;
        same("trusted", moved(editor, json!("safe")).await?, 403)?;
        same("moved", moved(editor, json!("old")).await?, 200)?;
        let sizes = team.get(editor, "/v1/documents/collections").await?.ok(200)?;
        same("sizes", &sizes["data"], &json!([{"name": "old", "documents": 1, "bytes": 5}]))?;
        for collection in ["new", "merger"] {
            let question = json!({"question": "Rent?", "collection": collection});
            let answer = team.send(editor, "POST /v1/answers", question).await?.ok(200)?;
            same(collection, &answer["notice"]["reason"], &json!("no_collection"))?;
        }
        same("its name", &team.post("/v1/documents", lease("old")).await?["id"], &json!(id))?;
        team.create(key, lease("new")).await?;
        same("a name that is taken", moved(key, json!("new")).await?, 409)?;
        team.send(key, "PUT /v1/collections/old", json!({"legal_hold": true})).await?.ok(200)?;
        same(
            "held",
            [moved(key, json!("other")).await?, moved(key, Value::Null).await?],
            [409; 2],
        )?;
        team.send(
            key,
            "PUT /v1/collections/old",
            json!({"legal_hold": false, "audit_reads": true}),
        )
        .await?
        .ok(200)?;
        same(
            "audited",
            [moved(editor, Value::Null).await?, moved(key, Value::Null).await?],
            [403, 200],
        )
    })
    .await;
}
