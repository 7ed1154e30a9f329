//! Lists of tenants and of audit records: filters, orders and cursors, each page from another node.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::{Cluster, Options, Probe, until};

use crate::stage::{Account, NODES, Shared, account, call, operator, same, text};

/// Refused requests are recorded within a second, or a little later on a busy host.
const RECORDED_WITHIN: Duration = Duration::from_secs(5);
const NAMES: [&str; 7] = ["Delta", "alpha", "Charlie", "bravo", "Echo", "foxtrot", "Alpha"];

/// A cluster with a tenant for each of the `NAMES`. The third one is suspended.
struct Listed {
    cluster: Cluster,
    tenants: Vec<Account>,
}

impl Listed {
    async fn start() -> Result<Listed> {
        let cluster = Cluster::start(NODES, Options::default().patient()).await?;
        let mut tenants = Vec::new();
        for (number, name) in NAMES.into_iter().enumerate() {
            let plan = if number % 2 == 0 { "starter" } else { "professional" };
            let more = json!({"plan": plan, "domain": format!("{number}.phonetic.example")});
            tenants.push(account(&cluster, name, more).await?);
            scan(&cluster, &tenants[number], number).await?;
        }
        let suspend = format!("/v1/tenants/{}/suspend", tenants[2].id);
        operator(&cluster, 1, "POST", &suspend, None).await?.ok(200)?;
        Ok(Listed { cluster, tenants })
    }
}

/// Runs a test that changes none of the listed tenants.
async fn on_listed(script: impl AsyncFnOnce(&Listed) -> Result<()>) {
    static LISTED: Shared<Listed> = Shared::new();
    LISTED.run(Listed::start, script).await;
}

async fn scan(cluster: &Cluster, tenant: &Account, documents: usize) -> Result<()> {
    let document = |n| json!({"id": format!("{n}"), "content": format!("document {n}")});
    let body = json!({"docs": (0..documents).map(document).collect::<Vec<_>>()});
    if documents > 0 {
        call(cluster, 0, &tenant.key, "POST", "/v1/scan", Some(&body)).await?.ok(200)?;
    }
    Ok(())
}

/// The rows of all pages of a list, each page from another node.
async fn all(cluster: &Cluster, key: &str, target: &str) -> Result<Vec<Value>> {
    let (mut rows, mut next) = (Vec::new(), target.to_owned());
    for page in 0..200 {
        let page = call(cluster, page % cluster.len(), key, "GET", &next, None).await?.ok(200)?;
        rows.extend(page["data"].as_array().context("no data")?.iter().cloned());
        let more = page["has_more"].as_bool();
        same("a cursor where more follows", Some(page["next_cursor"].is_string()), more)?;
        if more == Some(false) {
            return Ok(rows);
        }
        next = format!("{target}&cursor={}", text(&page, "next_cursor")?);
    }
    anyhow::bail!("{target} does not end")
}

fn names(rows: &[Value]) -> Vec<&str> {
    rows.iter().filter_map(|row| row["name"].as_str()).collect()
}

#[tier::api]
async fn every_order_has_each_tenant_once() {
    on_listed(async |Listed { cluster, tenants }| {
        let made: Vec<&str> = NAMES.to_vec();
        let orders = [
            ("created_at", made),
            ("name", vec!["alpha", "Alpha", "bravo", "Charlie", "Delta", "Echo", "foxtrot"]),
            ("plan", vec!["alpha", "bravo", "foxtrot", "Delta", "Charlie", "Echo", "Alpha"]),
            ("status", vec!["Delta", "alpha", "bravo", "Echo", "foxtrot", "Alpha", "Charlie"]),
            // The number of documents is the number of the tenant.
            ("documents", NAMES.to_vec()),
            ("queue", NAMES.to_vec()),
        ];
        for (sort, mut wanted) in orders {
            for order in ["asc", "desc"] {
                for limit in [1, 3, 7, 1000] {
                    let target = format!(
                        "/v1/tenants?query=phonetic&sort={sort}&order={order}&limit={limit}"
                    );
                    let rows = all(cluster, cluster.admin_key()?, &target).await?;
                    same(&target, names(&rows), wanted.clone())?;
                }
                wanted.reverse();
            }
        }
        let plain = all(cluster, cluster.admin_key()?, "/v1/tenants?limit=2").await?;
        let listed = |tenant: &&Account| plain.iter().any(|row| row["id"] == tenant.id.as_str());
        same("tenants without a filter", tenants.iter().filter(listed).count(), tenants.len())
    })
    .await;
}

#[tier::api]
async fn filters_find_tenants() {
    on_listed(async |Listed { cluster, tenants }| {
        let id = &tenants[4].id;
        for (filter, wanted) in [
            ("query=ALPHA".to_owned(), vec!["alpha", "Alpha"]),
            (format!("query={id}"), vec!["Echo"]),
            ("query=phonetic&status=suspended".to_owned(), vec!["Charlie"]),
            (
                "query=phonetic&status=active&plan=starter".to_owned(),
                vec!["Delta", "Echo", "Alpha"],
            ),
            ("query=nobody".to_owned(), vec![]),
            ("plan=no-such-plan".to_owned(), vec![]),
            ("query=bravo&consistency=stale".to_owned(), vec!["bravo"]),
        ] {
            let target = format!("/v1/tenants?{filter}");
            let rows = all(cluster, cluster.admin_key()?, &target).await?;
            same(&target, names(&rows), wanted)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn usage_and_queue_are_included_on_request() {
    on_listed(async |Listed { cluster, tenants }| {
        let target = "/v1/tenants?query=phonetic&include=usage,queue";
        let rows = all(cluster, cluster.admin_key()?, target).await?;
        for (row, tenant) in rows.iter().zip(tenants).filter(|(row, _)| row["status"] == "active") {
            let mut own = call(cluster, 2, &tenant.key, "GET", "/v1/usage", None).await?.ok(200)?;
            // The list leaves out the meters.
            own.as_object_mut().and_then(|own| own.remove("meters"));
            same("usage", &row["usage"], &own)?;
            same("queue", &row["queue"], &json!({"documents_waiting": 0}))?;
        }
        let plain =
            operator(cluster, 0, "GET", "/v1/tenants?include=queue", None).await?.ok(200)?;
        let row = &plain["data"][0];
        ensure!(row["queue"].is_object() && row.get("usage").is_none(), "{row}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn filters_find_the_audit_records_of_a_tenant() {
    on_listed(async |Listed { cluster, .. }| {
        let home = &account(cluster, "audited", json!({})).await?;
        let other = &account(cluster, "another", json!({})).await?;
        scan(cluster, home, 3).await?;
        scan(cluster, other, 4).await?;
        let second = json!({"name": "second"});
        let second =
            call(cluster, 1, &home.key, "POST", "/v1/keys", Some(&second)).await?.ok(201)?;
        let (key, id) = (text(&second, "api_key")?, second["key_id"].clone());
        for _ in 0..3 {
            let missing = "/v1/jobs/job_0000000000000000000000/cancel";
            call(cluster, 2, &key, "POST", missing, None).await?.problem(404, "not_found")?;
        }
        let count = async |filter: String| -> Result<usize> {
            let target = format!("/v1/audit?{filter}");
            Ok(all(cluster, &home.key, &target).await?.len())
        };
        until("records of refusals", RECORDED_WITHIN, async || {
            Ok(match count(format!("key={id}&limit=2")).await {
                Ok(3) => Probe::Done(()),
                found => Probe::NotYet(format!("{found:?} records")),
            })
        })
        .await?;
        let records = all(cluster, &home.key, "/v1/audit?limit=1000").await?;
        let (first, last) =
            (text(&records[0], "time")?, text(&records[records.len() - 1], "time")?);
        let before_last = records.iter().filter(|record| record["time"] != last.as_str()).count();
        for (filter, wanted) in [
            ("path=/v1/jobs&limit=1&order=desc".to_owned(), 3),
            ("path=/v1/scan&status=200".to_owned(), 1),
            ("status=4xx&limit=2".to_owned(), 3),
            ("status=500".to_owned(), 0),
            (format!("since={first}&limit=3"), records.len()),
            (format!("until={first}"), 0),
            (format!("until={last}&order=desc"), before_last),
            ("since=2999-01-01T00:00:00Z".to_owned(), 0),
        ] {
            same(&filter, count(filter.clone()).await?, wanted)?;
        }
        let others = all(cluster, &other.key, &format!("/v1/audit?key={id}")).await?;
        same("records of another tenant's key", others, Vec::new())
    })
    .await;
}

#[tier::api]
async fn filters_find_the_audit_records_of_the_cluster() {
    on_listed(async |Listed { cluster, .. }| {
        let plan = json!({"rate": 5});
        operator(cluster, 0, "PUT", "/v1/plans/found", Some(&plan)).await?.ok(200)?;
        let of_cluster = "/admin/v1/audit?path=/v1/plans/f&status=2xx&limit=1";
        let of_cluster = all(cluster, cluster.admin_key()?, of_cluster).await?;
        same("changes of the plan", of_cluster.len(), 1)?;
        same("its path", text(&of_cluster[0], "path")?, "/v1/plans/found".to_owned())
    })
    .await;
}

#[tier::api]
async fn wrong_parameters_are_refused() {
    on_listed(async |Listed { cluster, .. }| {
        let home = &account(cluster, "mistaken", json!({})).await?;
        let long = "x".repeat(201);
        let of_tenants = [
            ("query=".to_owned(), "?query"),
            (format!("query={long}"), "?query"),
            ("status=gone".to_owned(), "?status"),
            ("plan=".to_owned(), "?plan"),
            ("sort=shard".to_owned(), "?sort"),
            ("include=keys".to_owned(), "?include"),
            ("include=usage,".to_owned(), "?include"),
        ];
        for (wrong, pointer) in of_tenants {
            let refused =
                operator(cluster, 0, "GET", &format!("/v1/tenants?{wrong}"), None).await?;
            let refused = refused.problem(400, "malformed")?;
            same(&wrong, refused["errors"][0]["pointer"].as_str(), Some(pointer))?;
        }
        for (wrong, pointer) in [
            ("key=0", "?key"),
            ("key=first", "?key"),
            ("path=v1", "?path"),
            ("path=", "?path"),
            ("status=4x", "?status"),
            ("status=%2B44", "?status"),
            ("status=6xx", "?status"),
            ("status=99", "?status"),
            ("since=yesterday", "?since"),
            ("until=2026", "?until"),
        ] {
            for (key, list) in
                [(home.key.as_str(), "/v1/audit"), (cluster.admin_key()?, "/admin/v1/audit")]
            {
                let refused =
                    call(cluster, 1, key, "GET", &format!("{list}?{wrong}"), None).await?;
                let refused = refused.problem(400, "malformed")?;
                same(wrong, refused["errors"][0]["pointer"].as_str(), Some(pointer))?;
            }
        }
        // A cursor belongs to its order and its filters.
        let first =
            operator(cluster, 0, "GET", "/v1/tenants?sort=name&limit=1", None).await?.ok(200)?;
        let cursor = text(&first, "next_cursor")?;
        let other = format!("/v1/tenants?sort=plan&limit=1&cursor={cursor}");
        operator(cluster, 1, "GET", &other, None).await?.problem(400, "malformed")?;
        Ok(())
    })
    .await;
}
