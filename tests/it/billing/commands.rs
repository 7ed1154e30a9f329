//! The commands for budgets and books, and amounts in a currency without cents.

use anyhow::{Result, ensure};
use serde_json::json;
use tests::Cluster;

use super::{each, get, request, scan, tenant_on};
use crate::cli::Shell;
use crate::payments::gateway;
use crate::stage::{call, on_nodes, on_shared_nodes, same, text};

/// The status of the scan of a new text.
async fn scanned(cluster: &Cluster, key: &str) -> Result<u16> {
    let body = json!({"docs": [{"id": "a", "content": client::new_idempotency_key()}]});
    Ok(request(key, "POST /v1/scan", &body)?.send(&cluster.url(2)).await?.status)
}

#[tier::api]
async fn a_new_budget_keeps_the_spending_and_holds_for_both_keys_of_a_rotation() {
    on_shared_nodes(async |cluster| {
        let plan = json!({"prices": {"documents": each(100_000)}});
        let home = tenant_on(cluster, "rebudgeted", plan).await?;
        let node = cluster.url(1);
        let folder = tempfile::tempdir()?;
        let shell = Shell { node: &node, key: &home.key, directory: folder.path() };
        let old = &text(&shell.json("key create small").await?[0], "api_key")?;
        same("without a budget", scanned(cluster, old).await?, 200)?;
        shell.json("key budget 2 10").await?;
        same(
            "the first",
            [scanned(cluster, old).await?, scanned(cluster, old).await?],
            [200, 402],
        )?;
        let new = &text(&shell.json("key rotate 2 --overlap 600").await?[0], "api_key")?;
        shell.json("key budget 3 20").await?;
        same("raised", [scanned(cluster, old).await?, scanned(cluster, new).await?], [200, 402])?;
        let empty =
            call(cluster, 0, &home.key, "PUT", "/v1/keys/3/budget", Some(&json!({}))).await?;
        empty.problem(422, "validation")?;
        let narrow =
            &text(&shell.json("key create narrow --scope keys:write").await?[0], "api_key")?;
        Shell { key: narrow, ..shell }.says(&[("key budget 3 unlimited", 3, "scope")]).await?;
        shell
            .says(&[("key budget 9 1", 4, ""), ("key budget 3 unlimited -o json", 0, "null")])
            .await?;
        same("lifted", scanned(cluster, new).await?, 200)
    })
    .await;
}

#[tier::faults]
async fn commands_and_facades_show_yen_and_leave_out_a_void_invoice() {
    on_nodes(1, gateway(), async |cluster| {
        let node = cluster.url(0);
        let folder = tempfile::tempdir()?;
        let admin = Shell { node: &node, key: cluster.admin_key()?, directory: folder.path() };
        admin.json("books terms --currency JPY").await?;
        let home =
            &tenant_on(cluster, "yen", json!({"prices": {"documents": each(500_000)}})).await?;
        let id = &home.id;
        admin.json(&format!("books customer {id} --tax-percent 10")).await?;
        scan(cluster, home, 0, 10).await?;
        let invoice = admin.json(&format!("invoice close {id}")).await?.remove(0);
        let number = text(&invoice, "number")?;
        let rows = [
            ("usage -o table", 0, "JPY"),
            ("usage -o table", 0, "documents: 10"),
            ("usage -o json", 0, r#""documents":10"#),
            ("usage days -o table", 0, "500.00"),
            ("invoice list -o table", 0, number.as_str()),
            ("account show -o table", 0, "550 JPY"),
            ("payment create 550 --order-id debt -o json", 0, "JPY"),
        ];
        Shell { key: &home.key, ..admin }.says(&rows).await?;
        let export = call(cluster, 0, &home.key, "GET", "/v1/export", None).await?.text();
        ensure!(export.contains("history/billing_account/") && export.contains(&number));

        let month = text(&invoice, "period")?.replace("-0", "-").replace('-', "/");
        let month = format!("/sentineldf/v1/billing/invoice/{month}");
        let total = async || {
            anyhow::Ok(get(cluster, home, &month).await?["invoice"]["charges"]["total"].take())
        };
        same("before the void", total().await?, json!(500.0))?;
        admin.json(&format!("books void {id} {number} --reason mistake")).await?;
        same("after the void", total().await?, json!(0.0))?;
        let rows = [
            ("plan get yen -o table", 0, "50 JPY"),
            (&format!("books paid {id} --cents 70 --reason transfer -o table"), 0, "70 JPY"),
            (&format!("tenant delete {id}"), 0, "a balance of 70 JPY"),
            (&format!("books invoice {id} {number} --html"), 0, "<table"),
            ("books invoices --status void --csv", 0, number.as_str()),
            ("books compare", 5, "Stripe"),
        ];
        admin.says(&rows).await
    })
    .await;
}
