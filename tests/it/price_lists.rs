//! A node accepts every example plan in `deploy/plans`, and each price list gives the bill that it promises.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use protocol::time::Month;
use serde_json::{Value, json};
use tests::Cluster;
use tests::tree::{read, root};

use crate::stage::{account, call, eventually, on_shared_nodes, operator, same, text};

const JOBS_WITHIN: Duration = Duration::from_secs(60);
/// Most documents in one scan.
const SCAN_MAX: usize = 1_000;

#[tier::api]
async fn the_example_plans_bill_what_their_price_lists_say() {
    on_shared_nodes(async |cluster| {
        same("example plans", load_all(cluster).await?, 13)?;
        anno(cluster).await.context("Anno")?;
        package(cluster).await.context("the package of SentinelDF")?;
        landing_page(cluster).await.context("the landing page of SentinelDF")?;
        cloud(cluster).await.context("the cloud of SentinelDF")?;
        apfa(cluster).await.context("APFA")
    })
    .await;
}

/// Stores each file as the plan `FOLDER-FILE`, and returns their number.
async fn load_all(cluster: &Cluster) -> Result<usize> {
    let mut count = 0;
    for list in fs::read_dir(root().join("deploy/plans"))? {
        let list = list?;
        for file in fs::read_dir(list.path())? {
            let path = file?.path();
            let stem = path.file_stem().context("a name")?;
            let target = format!("/v1/plans/{}-{}", list.file_name().display(), stem.display());
            let plan: Value = serde_json::from_str(&read(&path))?;
            operator(cluster, 0, "PUT", &target, Some(&plan)).await?.ok(200).context(target)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Six requests at half a cent, however many documents they have.
async fn anno(cluster: &Cluster) -> Result<()> {
    let customer = Customer::of(cluster, "anno-professional").await?;
    for _ in 0..6 {
        customer.scan(2).await?;
    }
    same("lines", customer.lines().await?, vec![line("requests", 6, 3)])
}

/// $49 a month for 50,000 documents, and a cent for each further one.
async fn package(cluster: &Cluster) -> Result<()> {
    let customer = Customer::of(cluster, "sentineldf-package-50k").await?;
    for _ in 0..50_000 / SCAN_MAX {
        customer.scan(SCAN_MAX).await?;
    }
    customer.scan(7).await?;
    customer.has_fee_and(4_900, line("documents", 50_007, 7)).await
}

/// $99 a month for 10,000 documents, and no further one.
async fn landing_page(cluster: &Cluster) -> Result<()> {
    let customer = Customer::of(cluster, "sentineldf-landing-page-10k").await?;
    for _ in 0..10_000 / SCAN_MAX {
        customer.scan(SCAN_MAX).await?;
    }
    customer.is_refused("/v1/scan", &json!({"docs": documents(1)})).await?;
    let usage = call(cluster, 0, &customer.key, "GET", "/v1/keys/usage", None).await?.ok(200)?;
    same("the quota", &usage["quota_remaining"], &json!(0))?;
    customer.has_fee_and(9_900, line("documents", 10_000, 0)).await
}

/// A cent for a document, two with high priority and five if it is urgent.
async fn cloud(cluster: &Cluster) -> Result<()> {
    let customer = Customer::of(cluster, "sentineldf-cloud-metered").await?;
    for (priority, count) in [("normal", 1), ("high", 10), ("urgent", 100)] {
        let job = json!({"type": "scan", "priority": priority, "documents": documents(count)});
        customer.post("/v1/jobs", &job, 202).await?;
    }
    let billed = vec![line("documents", 111, 1 + 20 + 500)];
    let is_billed = async || same("lines", &customer.lines().await?, &billed);
    eventually("the bill of the jobs", JOBS_WITHIN, is_billed).await
}

/// Five free answers, and no further one.
async fn apfa(cluster: &Cluster) -> Result<()> {
    let customer = Customer::of(cluster, "apfa-free").await?;
    let question = json!({"question": "When is the deposit due?"});
    for _ in 0..5 {
        customer.post("/v1/answers", &question, 200).await?;
    }
    customer.is_refused("/v1/answers", &question).await?;
    same("lines", customer.lines().await?, vec![line("answers", 5, 0)])
}

/// A new tenant on an example plan.
struct Customer<'a> {
    cluster: &'a Cluster,
    key: String,
}

impl<'a> Customer<'a> {
    async fn of(cluster: &'a Cluster, plan: &str) -> Result<Self> {
        let key = account(cluster, plan, json!({"plan": plan})).await?.key;
        Ok(Self { cluster, key })
    }

    async fn post(&self, target: &str, body: &Value, status: u16) -> Result<()> {
        call(self.cluster, 0, &self.key, "POST", target, Some(body)).await?.ok(status)?;
        Ok(())
    }

    async fn scan(&self, count: usize) -> Result<()> {
        self.post("/v1/scan", &json!({"docs": documents(count)}), 200).await
    }

    async fn is_refused(&self, target: &str, body: &Value) -> Result<()> {
        let response = call(self.cluster, 0, &self.key, "POST", target, Some(body)).await?;
        response.problem(429, "quota_exceeded")?;
        Ok(())
    }

    async fn draft(&self) -> Result<Value> {
        call(self.cluster, 0, &self.key, "GET", "/v1/invoices/upcoming", None).await?.ok(200)
    }

    async fn lines(&self) -> Result<Vec<Value>> {
        self.draft().await?["lines"].as_array().cloned().context("no lines")
    }

    /// Checks that the draft has the share of a monthly fee for its days, and one more line.
    async fn has_fee_and(&self, monthly_minor: u64, usage: Value) -> Result<()> {
        let draft = self.draft().await?;
        let month = Month::parse(&text(&draft, "period")?).context("no month")?;
        let month_days = month.days().count() as u64;
        // The test may run across midnight.
        let days = draft["lines"][0]["quantity"].as_u64().context("no days")?.clamp(1, 2);
        let fee_minor = (2 * monthly_minor * days + month_days) / (2 * month_days);
        same("lines", &draft["lines"], &json!([line("base", days, fee_minor), usage]))
    }
}

/// The same short text many times, so that the result cache answers nearly all.
fn documents(count: usize) -> Vec<Value> {
    (0..count).map(|id| json!({"id": id.to_string(), "content": "a"})).collect()
}

fn line(meter: &str, quantity: u64, amount_minor: u64) -> Value {
    json!({"meter": meter, "quantity": quantity, "amount_minor": amount_minor})
}
