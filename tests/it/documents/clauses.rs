//! Tests of the diff of texts with numbered clauses.

use serde_json::json;

use super::batches::each;
use super::commands::Desk;
use crate::stage::{on_shared_nodes, same};

#[tier::api]
async fn a_new_clause_is_one_change_if_numbers_are_computed() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, json!({}), &[]).await?;
        let id = desk.document("1. Fees\n2. Term\n30 days of notice").await?;
        desk.write("new.txt", "1. Fees\n2. Audit\n3. Term\n45 days of notice")?;
        desk.one(&format!("documents put {id} new.txt")).await?;
        let all = desk.shell().json(&format!("documents diff {id}")).await?;
        same("all changes", each(&json!(all), "text"), json!(["2. Audit\n", "3.", "45"]))?;
        let few = desk.shell().json(&format!("documents diff {id} --ignore-renumbering")).await?;
        same("without numbers", each(&json!(few), "text"), json!(["2. Audit\n", "45"]))
    })
    .await;
}
