//! Tests of titles and paths in place of ids, and of the limits of lists.

use client::documents::{Content, DocumentWrite};
use serde_json::json;

use super::commands::{Desk, IMPORT};
use crate::stage::{on_shared_nodes, same, text};

#[tier::api]
async fn a_whole_title_or_a_path_names_a_document_beside_similar_ones() {
    on_shared_nodes(async |cluster| {
        let files = [("docs/a.txt", "The gate is red."), ("docs/a.txt.md", "The gate is blue.")];
        let desk = Desk::new(cluster, json!({}), &files).await?;
        let stored = desk.shell().json(IMPORT).await?;
        desk.client()?.update_document(&text(&stored[0], "id")?, Some("Gate"), None, None).await?;
        let rows = [
            ("documents text Gate", 0, "red"),
            ("documents replace docs/a.txt red green", 0, "changed"),
            ("documents text ./docs/../docs/a.txt", 0, "green"),
            ("documents blocks Gate", 0, "green"),
            ("documents markup Gate", 0, ""),
            ("documents access Gate", 0, "restricted"),
            ("documents delete Gat", 4, "no document has the id, title or path \"Gat\""),
        ];
        desk.shell().says(&rows).await?;
        let hit = desk.one("search gate --document Gate").await?;
        same("the only hit", &hit["document_id"], &stored[0]["id"])
    })
    .await;
}

#[tier::api]
async fn a_name_of_two_documents_lists_both_and_deletes_neither() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[("a.txt", "The gate is red.")]).await?;
        let first = text(&desk.one("documents import a.txt").await?, "id")?;
        let second = text(&desk.one("documents import a.txt --collection old").await?, "id")?;
        let rows = [
            ("documents delete a.txt", 2, first.as_str()),
            ("documents delete a.txt", 2, second.as_str()),
            ("documents list --collection old --document a.txt", 0, second.as_str()),
        ];
        desk.shell().says(&rows).await?;
        same("documents", desk.shell().json("documents list").await?.len(), 2)
    })
    .await;
}

#[tier::api]
async fn a_piped_list_is_whole_unless_it_has_a_limit() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        let documents = vec![DocumentWrite::of(Content::Text("A gate.".to_owned())); 60];
        desk.client()?.write_documents(&documents).await?;
        for list in ["documents list", "documents search gate"] {
            same(list, desk.shell().json(list).await?.len(), 60)?;
            same(list, desk.shell().json(&format!("{list} --limit 55")).await?.len(), 55)?;
        }
        let rows = [
            ("documents list --limit 2", 0, "these are the first 2"),
            ("documents list --limit 0", 2, "invalid value"),
            ("import a.txt", 2, "'documents import'"),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}
