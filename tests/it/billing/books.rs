//! The operator's lists, corrections, tax, the page of an invoice, and the books of a deleted tenant.

use tests::Options;

use super::*;
use crate::stage::{on_shared_nodes, on_three_nodes};

/// A tenant whose documents cost 100 of the smallest unit each.
async fn customer(cluster: &Cluster, name: &str) -> Result<Account> {
    tenant_on(cluster, name, json!({"prices": {"documents": each(1_000_000)}})).await
}

/// Closes an invoice for some documents, and returns its number.
async fn bill(cluster: &Cluster, home: &Account, documents: u64) -> Result<String> {
    scan(cluster, home, documents, documents).await?;
    text(&close(cluster, home).await?, "number")
}

async fn books(cluster: &Cluster, target: &str) -> Result<Response> {
    operator(cluster, 1, "GET", &format!("/v1/books{target}"), None).await
}

async fn correct(cluster: &Cluster, home: &Account, mut correction: Value) -> Result<Response> {
    correction["reason"] = json!("as agreed");
    let target = format!("/v1/books/customers/{}/corrections", home.id);
    operator(cluster, 2, "POST", &target, Some(&correction)).await
}

/// All rows of a list, in pages of two.
async fn rows(cluster: &Cluster, list: &str) -> Result<Vec<Value>> {
    let mut rows = Vec::new();
    let mut cursor = String::new();
    loop {
        let page = books(cluster, &format!("/{list}&limit=2{cursor}")).await?.ok(200)?;
        let page: api::List<Value> = serde_json::from_value(page)?;
        ensure!(rows.is_empty() || !page.data.is_empty(), "{list} ends with an empty page");
        ensure!(!page.has_more || page.data.len() == 2, "{list} has a page that is not full");
        rows.extend(page.data);
        let Some(next) = page.next_cursor else { return Ok(rows) };
        cursor = format!("&cursor={next}");
    }
}

/// The values of some fields, with spaces between them.
fn fields(row: &Value, names: &str) -> String {
    let values = names.split(' ').map(|name| row[name].to_string().replace('"', ""));
    values.collect::<Vec<_>>().join(" ")
}

/// Compares some fields of a customer's rows in a list.
async fn check(
    cluster: &Cluster,
    home: &Account,
    list: &str,
    names: &str,
    wanted: &[&str],
) -> Result<()> {
    let rows = rows(cluster, &format!("{list}&customer={}", home.id)).await?;
    let got: Vec<_> = rows.iter().map(|row| fields(row, names)).collect();
    same(list, got.join(", "), wanted.join(", "))
}

async fn check_page(
    cluster: &Cluster,
    home: &Account,
    invoice: &str,
    parts: &[&str],
) -> Result<()> {
    let target = format!("/v1/books/customers/{}/invoices/{invoice}", home.id);
    let asked = Request::get(&target).bearer(cluster.admin_key()?).header("Accept", "text/html");
    let html = settle(cluster, 0, &asked).await?.text();
    for part in parts {
        ensure!(html.contains(part), "no {part} in {html}");
    }
    Ok(())
}

#[tier::api]
async fn each_correction_shows_in_the_lists_and_the_sums_agree() {
    on_shared_nodes(async |cluster| {
        let home = &customer(cluster, "corrected").await?;
        let void = json!({"type": "void", "invoice": bill(cluster, home, 1).await?});
        let paid = json!({"type": "payment", "invoice": bill(cluster, home, 2).await?});
        let third = bill(cluster, home, 3).await?;
        let credit =
            |minor: u64| json!({"type": "credit", "invoice": third, "amount_minor": minor});
        for correction in [void.clone(), paid.clone(), credit(30)] {
            correct(cluster, home, correction).await?.ok(200)?;
        }
        for correction in [void, paid, credit(271)] {
            correct(cluster, home, correction).await?.problem(409, "conflict")?;
        }
        let payments = rows(cluster, &format!("payments?customer={}", home.id)).await?;
        let refund = json!({"type": "refund", "payment": payments[0]["id"], "amount_minor": 50});
        correct(cluster, home, refund).await?.ok(200)?;

        let names = "status subtotal_minor paid_minor granted_minor refunded_minor due_minor";
        let all = ["void 100 0 0 0 0", "paid 200 150 0 50 0", "open 300 0 30 0 270"];
        for (filter, wanted) in [
            ("since=2020-01-01T00:00:00Z", &all[..]),
            ("before=2020-01-01T00:00:00Z", &[]),
            ("status=void", &all[..1]),
            ("status=paid", &all[1..2]),
            ("status=open", &all[2..]),
            ("status=overdue", &[]),
        ] {
            check(cluster, home, &format!("invoices?{filter}"), names, wanted).await?;
        }
        let names = "tenant_name source amount_minor refunded_minor";
        check(cluster, home, "payments?status=confirmed", names, &["corrected manual 200 50"])
            .await?;
        check(cluster, home, "payments?status=failed", names, &[]).await?;
        let names =
            "invoiced_minor paid_minor credited_minor open_minor received_minor returned_minor";
        check(cluster, home, "customers?", names, &["500 150 80 270 200 50"]).await?;
        let entries = [
            "invoice.created 100",
            "invoice.created 200",
            "invoice.created 300",
            "invoice.voided 100",
            "payment.confirmed 200",
            "invoice.paid 200",
            "invoice.credited 30",
            "payment.refunded 50",
            "invoice.credited 50",
        ];
        check(cluster, home, "entries?", "type amount_minor", &entries).await
    })
    .await;
}

#[tier::api]
async fn a_page_keeps_the_buyer_the_tax_and_the_total_of_its_closing() {
    on_shared_nodes(async |cluster| {
        let home = &customer(cluster, "taxed").await?;
        let target = format!("/v1/books/customers/{}", home.id);
        let buyer = json!({"name": "Wax & <Co>", "address": "1 <Main> Street", "tax_id": "<7>"});
        let details = json!({"buyer": buyer, "tax_percent": 8.875, "tax_note": "<State>"});
        operator(cluster, 0, "PATCH", &target, Some(&details)).await?.ok(200)?;
        let number = &bill(cluster, home, 4).await?;
        let later = json!({"buyer": {"name": "Renamed"}, "tax_percent": 20});
        operator(cluster, 0, "PATCH", &target, Some(&later)).await?.ok(200)?;
        let credit = json!({"type": "credit", "invoice": number, "amount_minor": 36});
        correct(cluster, home, credit).await?.ok(200)?;
        let closed = [
            "Wax &amp; &lt;Co&gt;\n1 &lt;Main&gt; Street\nTax ID: &lt;7&gt;",
            &format!("<h1>Invoice {number}"),
            "Due date<dd>20",
            "Plan<dd>taxed",
            "documents<td>1.00<td>4<td>4.00",
            "Tax 8.875%<td>0.36",
            "Total<th>4.36",
            "&lt;State&gt;",
        ];
        check_page(cluster, home, number, &closed).await?;
        check_page(cluster, home, number, &["credits<td>-0.36", "Amount due, USD<th>4.00"]).await?;
        check(cluster, home, "invoices?", "buyer_tax_id tax_percent tax_minor", &["<7> 8.875 36"])
            .await?;
        correct(cluster, home, json!({"type": "void", "invoice": number})).await?.ok(200)?;
        check_page(cluster, home, number, &closed).await?;
        check_page(cluster, home, number, &["<mark>Void", "Nothing is due"]).await
    })
    .await;
}

#[tier::api]
async fn a_deletion_names_the_money_that_stays_in_the_books() {
    on_shared_nodes(async |cluster| {
        let owing = &customer(cluster, "left-owing").await?;
        let number = bill(cluster, owing, 1).await?;
        scan(cluster, owing, 0, 2).await?;
        let prepaid = &customer(cluster, "left-prepaid").await?;
        correct(cluster, prepaid, json!({"type": "payment", "amount_minor": 700}))
            .await?
            .ok(200)?;
        for (home, name, minor) in [(owing, "open_minor", 300), (prepaid, "prepaid_minor", 700)] {
            let target = format!("/v1/tenants/{}", home.id);
            let deleted = operator(cluster, 0, "DELETE", &target, None).await?.ok(200)?;
            same("the deletion", deleted, json!({"id": home.id, "deleted": true, name: minor}))?;
        }
        correct(cluster, owing, json!({"type": "payment", "invoice": number})).await?.ok(200)?;
        check(
            cluster,
            owing,
            "customers?",
            "tenant_name deleted open_minor",
            &["left-owing true 200"],
        )
        .await?;
        check_page(cluster, owing, &number, &["left-owing", "Settled on"]).await?;
        let open = rows(cluster, &format!("invoices?status=open&customer={}", owing.id)).await?;
        check_page(cluster, owing, &text(&open[0], "id")?, &["Total<th>2.00"]).await?;
        let of_other = format!("/customers/{}/invoices/{number}", prepaid.id);
        books(cluster, &of_other).await?.problem(404, "not_found").map(drop)
    })
    .await;
}

#[tier::api]
async fn wrong_queries_and_a_comparison_without_stripe_are_refused() {
    on_shared_nodes(async |cluster| {
        for target in [
            "/invoices?status=draft",
            "/invoices?order=desc",
            "/payments?cursor=first",
            "/entries?status=open",
            "/entries?customer=nobody",
            "/customers?since=2020-01-01T00:00:00Z",
            "/comparison?since=yesterday",
        ] {
            same(target, books(cluster, target).await?.status, 400)?;
        }
        books(cluster, "/comparison").await?.problem(409, "conflict")?;
        let metrics = cluster.admin(0)?.metrics().await?.body;
        ensure!(!metrics.contains("skep_books_"), "the books are public by default");
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn overdue_yen_of_all_shards_are_listed_and_counted_once() {
    on_three_nodes(Options::default().patient().set("payments.metrics=true"), async |cluster| {
        let cluster = &*cluster;
        let terms = json!({"currency": "JPY", "due_days": 0, "seller": {"name": "<Hive>"}, "footer": "<Bank>"});
        operator(cluster, 0, "PATCH", "/v1/books/terms", Some(&terms)).await?.ok(200)?;
        let mut numbers = Vec::new();
        for tenant in 0..6 {
            let home = &customer(cluster, &format!("late-{tenant}")).await?;
            for documents in 1..=3 {
                numbers.push(bill(cluster, home, documents).await?);
            }
            let parts = ["&lt;Hive&gt;", "&lt;Bank&gt;", "<td>100<td>3<td>300<", "JPY<th>300<"];
            check_page(cluster, home, &numbers[numbers.len() - 1], &parts).await?;
        }
        let overdue = rows(cluster, "invoices?status=overdue").await?;
        let mut listed: Vec<_> = overdue.iter().map(|row| fields(row, "number")).collect();
        listed.sort();
        numbers.sort();
        same("overdue invoices", listed, numbers)?;
        let summary = books(cluster, "").await?.ok(200)?;
        let sums = fields(&summary, "currency decimals overdue_invoices overdue_minor");
        same("the summary", sums.as_str(), "JPY 0 18 3600")?;
        same("the month", &summary["months"][0]["revenue_minor"], &json!(3600))?;
        same("customers", &json!(rows(cluster, "customers?").await?.len()), &summary["customers"])?;
        eventually("the metrics", WITHIN, async || same("yen", overdue_in_metrics(cluster).await?, 3600)).await
    })
    .await;
}

async fn overdue_in_metrics(cluster: &Cluster) -> Result<u64> {
    let series = r#"skep_books_amount_minor{currency="JPY",kind="overdue"} "#;
    let mut sum = 0;
    for node in 0..cluster.len() {
        let page = cluster.admin(node)?.metrics().await?.body;
        sum +=
            page.lines().find_map(|it| it.strip_prefix(series)).context(series)?.parse::<u64>()?;
    }
    Ok(sum)
}
