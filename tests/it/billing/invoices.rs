//! Previews, credits, the page of an invoice, its events, the operator's view, and the commands.

use super::site::Site;
use super::*;
use crate::cli::Shell;
use crate::stage::on_shared_nodes;

/// A tenant that has scanned ten documents for ten cents each.
async fn owing_a_dollar(cluster: &Cluster, name: &str) -> Result<Account> {
    let home = tenant_on(cluster, name, json!({"prices": {"documents": each(100_000)}})).await?;
    scan(cluster, &home, 0, 10).await?;
    Ok(home)
}

async fn grant(cluster: &Cluster, home: &Account, credit: &Value) -> Result<Response> {
    operator(cluster, 2, "POST", &format!("/v1/tenants/{}/credits", home.id), Some(credit)).await
}

#[tier::api]
async fn a_preview_has_the_prices_of_another_plan_and_changes_nothing() {
    on_shared_nodes(async |cluster| {
        let home = &owing_a_dollar(cluster, "previewing").await?;
        // With a key, the search is on its meter before the response.
        let search = request(&home.key, "POST /v1/search", &json!({"query": "rent"}))?
            .header("Idempotency-Key", client::new_idempotency_key());
        search.send(&cluster.url(1)).await?.ok(200)?;
        let tiers = json!([{"up_to": 3, "unit_micros": 50_000}, {"unit_micros": 10_000}]);
        let prices =
            json!({"documents": {"included": 2, "tiers": tiers}, "searches": each(15_000)});
        let base_minor = 7 * today()?.days_in_month() as u64;
        put_plan(cluster, "previewed", json!({"base_minor": base_minor, "prices": prices})).await?;
        let special = "/v1/invoices/upcoming?plan=previewed";
        call(cluster, 2, &home.key, "GET", special, None).await?.problem(404, "not_found")?;
        let asked =
            Request::get(special).bearer(cluster.admin_key()?).header("X-Tenant-Id", &home.id);
        let preview = asked.send(&cluster.url(1)).await?.ok(200)?;
        let wanted = vec![("base", 1, 7), ("documents", 10, 20), ("searches", 1, 2)];
        same("the preview", lines(&preview)?, wanted)?;
        let draft = get(cluster, home, "/v1/invoices/upcoming").await?;
        same("status", &draft["status"], &json!("draft"))?;
        same("the draft", lines(&draft)?, vec![("documents", 10, 100)])?;
        let unknown = "/v1/invoices/upcoming?plan=none";
        call(cluster, 2, &home.key, "GET", unknown, None).await?.problem(404, "not_found")?;
        same("the invoice", lines(&close(cluster, home).await?)?, lines(&draft)?)
    })
    .await;
}

#[tier::api]
async fn the_credit_that_expires_first_pays_first() {
    on_shared_nodes(async |cluster| {
        let home = &owing_a_dollar(cluster, "credited").await?;
        let credit = |cents: u64, end: &str| json!({"amount_minor": cents, "reason": "gift", "expires_at": end});
        for wrong in [credit(0, "2090-01-01T00:00:00Z"), credit(1, "2020-01-01T00:00:00Z")] {
            same("a wrong credit", grant(cluster, home, &wrong).await?.status, 422)?;
        }
        let lasting = json!({"amount_minor": 30, "reason": "gift"});
        for credit in [lasting, credit(50, "2091-01-01T00:00:00Z"), credit(70, "2090-01-01T00:00:00Z")] {
            grant(cluster, home, &credit).await?.ok(201)?;
        }
        let money = |it: Value| json!([it["status"], it["credit_minor"], it["total"]["amount_minor"]]);
        same("the first invoice", money(close(cluster, home).await?), json!(["paid", 100, 0]))?;
        let credits: api::billing::Credits =
            serde_json::from_value(get(cluster, home, "/v1/credits").await?)?;
        let left = credits.data.iter().map(|it| (it.amount_minor, it.remaining_minor));
        same("credits", left.collect(), vec![(50, 20), (30, 30), (70, 0)])?;
        same("the balance", credits.balance_minor, 50)?;
        scan(cluster, home, 1, 8).await?;
        same("the second invoice", money(close(cluster, home).await?), json!(["open", 50, 30]))
    })
    .await;
}

#[tier::api]
async fn the_page_of_an_invoice_shows_a_name_as_text_and_only_to_its_tenant() {
    on_shared_nodes(async |cluster| {
        let other = &owing_a_dollar(cluster, "printed").await?;
        let name = "<script>alert(1)</script> &lt; Co";
        let home = &account(cluster, name, json!({"plan": "printed"})).await?;
        scan(cluster, home, 0, 12).await?;
        close(cluster, other).await?;
        let target = format!("/v1/invoices/{}", text(&close(cluster, home).await?, "id")?);
        let page = Request::get(&target).bearer(&home.key).header("Accept", "text/html");
        let page = settle(cluster, 2, &page).await?;
        let html = page.text();
        same("the type", page.header("content-type"), Some("text/html; charset=utf-8"))?;
        let policy = page.header("content-security-policy").unwrap_or_default();
        ensure!(policy.starts_with("default-src 'none'"), "{policy}");
        ensure!(html.contains("&lt;script&gt;alert(1)&lt;/script&gt; &amp;lt; Co"), "{html}");
        ensure!(!html.contains("<script") && html.contains("<td>12<td>1.20"), "{html}");
        for (key, rest) in [
            (&other.key, ""),
            (&other.key, "/usage"),
            (&other.key, "/lines/0/usage"),
            (&home.key, "/lines/1/usage"),
            (&home.key, "/lines/first/usage"),
        ] {
            let response = call(cluster, 1, key, "GET", &format!("{target}{rest}"), None).await?;
            response.problem(404, "not_found").context(rest)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_plan_without_prices_bills_the_cost_of_its_usage() {
    on_shared_nodes(async |cluster| {
        let home = &tenant_on(cluster, "by-unit", json!({"unit_price_micros": 2_100})).await?;
        scan(cluster, home, 0, 5).await?;
        for (path, body) in [
            ("/v1/extract", json!({"html": site::PAGE})),
            ("/v1/answers", json!({"question": "When is the rent due?"})),
            ("/v1/analyses", measurement(1)),
        ] {
            let response = call(cluster, 1, &home.key, "POST", path, Some(&body)).await?;
            ensure!(response.status < 300, "{path}: {}", response.text());
        }
        // Six units cost 1.26 cents. Lines that are rounded half up would give one cent.
        let cost = json!({"amount_minor": 2, "currency": "USD"});
        for query in ["", "?consistency=stale"] {
            let usage = async || {
                same(
                    "usage",
                    &get(cluster, home, &format!("/v1/usage{query}")).await?["cost"],
                    &cost,
                )
            };
            eventually("the usage", WITHIN, usage).await?;
        }
        let invoice = close(cluster, home).await?;
        same("lines", lines(&invoice)?, vec![("documents", 5, 2), ("pages", 1, 0)])?;
        same("the total", &invoice["total"], &cost)
    })
    .await;
}

#[tier::api]
async fn each_threshold_and_each_invoice_is_announced_once() -> Result<()> {
    let site = Site::start().await?;
    on_shared_nodes(async |cluster| {
        let documents = json!({"limit": 10, "tiers": [{"unit_micros": 10_000}]});
        let plan = json!({"budget": 20, "prices": {"documents": documents}});
        let home = &tenant_on(cluster, "alerted", plan).await?;
        let hook = json!({"url": site.url("/"), "events": ["usage.threshold", "invoice.created"]});
        call(cluster, 0, &home.key, "POST", "/v1/webhooks", Some(&hook)).await?.ok(201)?;
        for (number, count) in [(0, 4), (1, 1), (2, 1)] {
            scan(cluster, home, number, count).await?;
        }
        let first = close(cluster, home).await?;
        scan(cluster, home, 3, 4).await?;
        ensure!(scan(cluster, home, 4, 1).await.is_err(), "the closing has reset the limit");
        let second = close(cluster, home).await?;
        let brief = |event: &Value| {
            let data = &event["data"];
            if event["type"] == "invoice.created" {
                return json!([data["id"], data["total"]["amount_minor"]]);
            }
            json!([data["policy"], data["percent"], data["used"]])
        };
        // The events of a webhook keep their order, so none follows the last invoice.
        let wanted = json!([
            ["documents", 50, 5],
            [first["id"], 6],
            ["budget", 50, 10],
            ["documents", 80, 10],
            ["documents", 100, 10],
            [second["id"], 4],
        ]);
        let check = async || same("events", &site.events().iter().map(brief).collect(), &wanted);
        eventually("the events", WITHIN, check).await
    })
    .await;
    Ok(())
}

#[tier::api]
async fn the_operator_sees_resources_beside_the_money() {
    on_shared_nodes(async |cluster| {
        let home = &owing_a_dollar(cluster, "costly").await?;
        close(cluster, home).await?;
        // A node reports the resources of a key with its searches, and otherwise after a minute.
        call(cluster, 0, &home.key, "GET", "/v1/documents/search?q=rent", None).await?.ok(200)?;
        let target = format!("/v1/tenants/{}/costs", home.id);
        let sent = json!({"docs": documents(0, 10)}).to_string().len() as u64;
        let costs = eventually("the resources", WITHIN, async || {
            let costs = operator(cluster, 1, "GET", &target, None).await?.ok(200)?;
            let costs: api::billing::TenantCosts = serde_json::from_value(costs)?;
            ensure!(costs.request_bytes >= sent && costs.cpu_ms > 0, "{costs:?}");
            Ok(costs)
        });
        let costs = costs.await?;
        ensure!(costs.response_bytes > sent, "{costs:?}");
        same("money", [costs.usage_minor, costs.invoiced_minor, costs.paid_minor], [100, 100, 0])
    })
    .await;
}

#[tier::api]
async fn commands_grant_credits_and_close_and_explain_invoices() {
    on_shared_nodes(async |cluster| {
        let home = &owing_a_dollar(cluster, "commanded").await?;
        let (node, folder) = (cluster.url(1), tempfile::tempdir()?);
        let tenant = Shell { node: &node, key: &home.key, directory: folder.path() };
        let admin = Shell { key: cluster.admin_key()?, ..tenant };
        let id = &home.id;
        let base =
            format!("plan set commanded --base-minor {}", 5 * today()?.days_in_month() as u64);
        admin.json(&base).await?;
        admin.json(&format!("credit grant {id} 25 --reason welcome")).await?;
        tenant
            .says(&[
                ("credit list -o table", 0, "0.25 USD"),
                ("invoice upcoming -o table", 0, "0.80"),
            ])
            .await?;
        let preview = tenant.json("invoice upcoming --plan commanded").await?.remove(0);
        let invoice = admin.json(&format!("invoice close {id}")).await?.remove(0);
        same("lines", lines(&invoice)?, vec![("base", 1, 5), ("documents", 10, 100)])?;
        same("the preview", lines(&preview)?, lines(&invoice)?)?;
        let invoice = text(&invoice, "id")?;
        let rows = [
            ("invoice list -o table", 0, invoice.as_str()),
            (&format!("invoice get {invoice} -o table"), 0, "paid by credits"),
            (&format!("invoice usage {invoice} --line 1 -o table"), 0, "1000000"),
            ("key create small --budget 9 -o json", 0, "small"),
        ];
        tenant.says(&rows).await?;
        same("the budget", &get(cluster, home, "/v1/keys/2").await?["budget"], &json!(9))?;
        ensure!(tenant.json(&format!("invoice close {id}")).await.is_err(), "a tenant has closed");
        let costs = admin.json(&format!("billing costs {id}")).await?.remove(0);
        same("invoiced", &costs["invoiced_minor"], &json!(105))
    })
    .await;
}
