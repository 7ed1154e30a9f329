//! Tables for analysts agree with the API that they summarize, in all formats.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use serde_json::{Value, json};
use tests::Cluster;

use crate::stage::{account, call, eventually, on_shared_nodes, same, text, unlimited_account};

const WITHIN: Duration = Duration::from_secs(60);

/// The rows of a table as NDJSON. Its Parquet file must have the same columns.
async fn rows(cluster: &Cluster, key: &str, table: &str, query: &str) -> Result<Vec<Value>> {
    let target = format!("/v1/exports/{table}?{query}");
    let lines = call(cluster, 0, key, "GET", &format!("{target}format=ndjson"), None).await?;
    ensure!(lines.status == 200, "{}", lines.text());
    let rows: Vec<Value> =
        lines.text().lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let file = call(cluster, 1, key, "GET", &format!("{target}format=parquet"), None).await?;
    let file = SerializedFileReader::new(Bytes::from(file.body))?;
    // Later requests only add rows.
    let read: Vec<_> = file.get_row_iter(None)?.take(rows.len()).collect::<Result<_, _>>()?;
    same("rows", read.len(), rows.len())?;
    for (read, row) in read.iter().zip(&rows) {
        for (name, field) in read.get_column_iter() {
            same(
                name,
                row.get(name).map(Value::is_null),
                Some(*field == parquet::record::Field::Null),
            )?;
        }
    }
    Ok(rows)
}

async fn send(cluster: &Cluster, key: &str, target: &str, body: Value) -> Result<Value> {
    let response = call(cluster, 2, key, "POST", target, Some(&body)).await?;
    ensure!(response.status < 300, "{target}: {}", response.text());
    response.json()
}

#[tier::api]
async fn tables_agree_with_the_usage_the_invoice_and_the_audit() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "analyses", json!({})).await?;
        let key = &home.key;
        let client = cluster.clients_of(key)?;
        let documents =
            Vec::from_iter((0..30).map(
                |n| json!({"id": n.to_string(), "content": format!("Hive {n} of {}", home.id)}),
            ));
        let job = send(
            cluster,
            key,
            "/v1/jobs",
            json!({"type": "scan", "name": "=1+1", "documents": documents}),
        )
        .await?;
        eventually("the job", WITHIN, async || {
            same("billed", client.usage().await?.body.documents_scanned, 30)
        })
        .await?;
        let csv = call(cluster, 0, key, "GET", "/v1/exports/jobs?format=csv", None).await?;
        ensure!(csv.text().contains(",\"'=1+1\","), "{}", csv.text());
        let jobs = rows(cluster, key, "jobs", "").await?;
        same(
            "jobs",
            json!([jobs.len(), jobs[0]["id"], jobs[0]["name"], jobs[0]["done"]]),
            json!([1, job["id"], "=1+1", 30]),
        )?;
        same(
            "jobs of the past",
            rows(cluster, key, "jobs", "to=2020-01-01T00:00:00Z&").await?.len(),
            0,
        )?;
        same(
            "the end of a past job",
            client.job_estimate(&text(&job, "id")?).await?.body.estimated_end_at,
            None,
        )?;

        let invoice = cluster.admins()?.close_period(&home.id).await?.body;
        let usage = rows(cluster, key, "usage", "").await?;
        let sum = |column: &str, name: &str, value: &str| -> f64 {
            usage
                .iter()
                .filter(|row| row[name] == value)
                .filter_map(|row| row[column].as_f64())
                .sum()
        };
        same("documents", sum("quantity", "meter", "documents"), 30.0)?;
        let cents = (sum("amount_micros", "invoice_id", &invoice.id) / 10_000.0).round() as i64;
        ensure!(cents > 0, "nothing has a price");
        same("the invoice", json!(invoice)["total"]["amount_minor"].as_i64(), Some(cents))?;

        let audit = rows(cluster, key, "audit", "").await?;
        ensure!(audit.iter().zip(1..).all(|(row, seq)| row["seq"] == seq), "{audit:?}");
        same("submissions", audit.iter().filter(|row| row["path"] == "/v1/jobs").count(), 1)?;
        eventually("the reports of the nodes", WITHIN, async || {
            let level = client.service_level("current_month").await?.body.figures;
            ensure!(level.requests >= 8 && level.latency_ms.mean.is_some(), "{level:?}");
            let models = rows(cluster, cluster.admin_key()?, "models", "").await?;
            ensure!(models.iter().any(|row| row["texts"].as_u64() >= Some(30)), "{models:?}");
            Ok(())
        })
        .await
    })
    .await;
}

#[tier::api]
async fn questions_are_logged_with_feedback_and_variant_until_they_are_erased() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "asks").await?;
        let key = &home.key;
        let everyone = client::flags::FlagFields { enabled: true, per_mille: Some(1_000) };
        cluster.admins()?.put_tenant_flag(&home.id, "new", everyone, None).await?;
        let document =
            send(cluster, key, "/v1/documents", json!({"text": "The rent is due monthly."}))
                .await?;
        let question = json!({"question": "When is the rent due?", "subject": "visitor"});
        let answer = text(&send(cluster, key, "/v1/answers", question.clone()).await?, "id")?;
        send(cluster, key, &format!("/v1/answers/{answer}/feedback"), json!({"rating": "down"}))
            .await?;
        let log = rows(cluster, key, "questions", "flag=new&").await?;
        let row = log.first().context("no question")?;
        let shown = ["id", "question", "answered", "rating", "variant"].map(|name| &row[name]);
        same(
            "the question",
            json!(shown),
            json!([answer, question["question"], true, "down", "on"]),
        )?;

        let erasure =
            send(cluster, key, "/v1/erasures", json!({"documents": [document["id"]]})).await?;
        crate::erasures::completed(&cluster.clients_of(key)?, &text(&erasure, "id")?).await?;
        same("questions after the erasure", rows(cluster, key, "questions", "").await?.len(), 0)?;

        let private =
            account(cluster, "keeps none", json!({"overrides": {"questions_retention_days": 0}}))
                .await?;
        send(cluster, &private.key, "/v1/answers", question).await?;
        same(
            "questions without a log",
            rows(cluster, &private.key, "questions", "").await?.len(),
            0,
        )
    })
    .await;
}

#[tier::api]
async fn the_bounds_of_an_invoice_select_its_usage_east_and_west() {
    on_shared_nodes(async |cluster| {
        for zone in ["Pacific/Kiritimati", "Pacific/Pago_Pago"] {
            let home =
                account(cluster, zone.trim_start_matches("Pacific/"), json!({"time_zone": zone}))
                    .await?;
            let mut invoices = Vec::new();
            for content in ["The first hive", "The second hive"] {
                send(cluster, &home.key, "/v1/scan", json!({"docs": [{"content": content}]}))
                    .await?;
                invoices.push(cluster.admins()?.close_period(&home.id).await?.body);
            }
            let all = rows(cluster, &home.key, "usage", "").await?;
            for invoice in invoices {
                let bounds = format!("from={}&to={}&", invoice.starts_at, invoice.ends_at);
                let mut billed = rows(cluster, &home.key, "usage", &bounds).await?;
                billed.retain(|row| !row["invoice_id"].is_null());
                ensure!(!billed.is_empty(), "{zone} has no rows");
                let wanted = all.iter().filter(|row| row["invoice_id"] == invoice.id);
                same(zone, billed, wanted.cloned().collect::<Vec<_>>())?;
            }
        }
        Ok(())
    })
    .await;
}
