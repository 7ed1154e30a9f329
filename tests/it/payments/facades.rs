//! The payment calls of `SmartCompute`, `SentinelDF` and APFA.

use super::*;

#[tier::api]
async fn smartcompute_begins_confirms_and_counts_payments() {
    with_gateway(async |cluster| {
        let home = account(cluster, "smartcompute", json!({})).await?;
        let create = "/smartcompute/create-payment";
        let order =
            json!({"amount_usd": 19.99, "currency": "BTC", "customer_id": "c&d", "order_id": "a"});
        let payment = post(cluster, &home, create, &order).await?.ok(200)?;
        same(
            "new",
            json!([payment["status"], payment["wallet_address"]]),
            json!(["pending", null]),
        )?;
        post(cluster, &home, create, &order).await?.ok(200)?;
        post(cluster, &home, create, &json!({"amount_usd": 0, "order_id": "a"})).await?.ok(422)?;

        let id = text(&payment, "payment_id")?;
        let event = json!({"payment_id": id, "status": "confirmed"});
        let url = cluster.url(0);
        Request::post("/smartcompute/webhook").json(event.to_string()).send(&url).await?.ok(401)?;
        for applied in [true, false] {
            let receipt = signed("/smartcompute/webhook", &event).send(&url).await?.ok(200)?;
            same("applied", &receipt["applied"], &json!(applied))?;
        }
        let shown = get(cluster, &home, &format!("/smartcompute/payment/{id}")).await?;
        same("shown", json!([shown["status"], shown["amount_usd"]]), json!(["confirmed", 19.99]))?;
        let page = format!("https://pay.example/?payment_id={id}&amount_minor=1999");
        same("page", text(&payment, "url")?, page + "&currency=BTC&customer_id=c%26d")?;
        let all = get(cluster, &home, "/smartcompute/status/payments").await?;
        same("counts", &all["status_breakdown"], &json!({"confirmed": 1, "pending": 1}))?;
        same("credits", credits(cluster, &home).await?, vec![1999])
    })
    .await;
}

#[tier::api]
async fn sentineldf_shows_charges_and_subscribes() {
    with_gateway(async |cluster| {
        let path = |name: &str| format!("/sentineldf/v1/billing/{name}");
        let (home, _) = debtor(cluster, "sentineldf", 250).await?;
        let usage = get(cluster, &home, &path("usage")).await?;
        let month = &usage["current_usage"];
        same(
            "usage",
            json!([month["total_documents"], month["total_cost_cents"]]),
            json!([1, 250]),
        )?;
        let history = get(cluster, &home, &path("usage/history?months=2")).await?;
        same("history", &history["history"][0], month)?;
        let target = path(&format!("invoice/{}/{}", month["year"], month["month"]));
        let charges = &get(cluster, &home, &target).await?["invoice"]["charges"];
        same("charges", charges, &json!({"base_fee": 0.0, "overage_fee": 2.5, "total": 2.5}))?;
        call(cluster, 0, &home.key, "GET", &path("invoice/2020/13"), None).await?.ok(404)?;

        let charge = post(cluster, &home, &path("charge"), &json!({})).await?.ok(200)?;
        confirm(cluster, WEBHOOK, &charge["payment_id"], 250).await?;
        let again = post(cluster, &home, &path("charge"), &json!({})).await?.ok(200)?;
        same("a second charge", &again["reason"], &json!("no invoice is open"))?;

        offer(cluster, "gold", 4900).await?;
        let pricing = Request::get(&path("pricing")).send(&cluster.url(0)).await?.ok(200)?;
        same("fee", &pricing["tiers"]["gold"]["monthly_fee"], &json!(49.0))?;
        post(cluster, &home, &path("subscribe"), &json!({"tier": "enterprise"})).await?.ok(422)?;
        let tier = json!({"tier": "gold", "payment_method_id": "pm_1"});
        let bought = post(cluster, &home, &path("subscribe"), &tier).await?.ok(200)?;
        same("before the payment", plan(cluster, &home).await?, "sentineldf".to_owned())?;
        confirm(cluster, WEBHOOK, &bought["subscription"]["subscription_id"], 4900).await?;
        same("after the payment", plan(cluster, &home).await?, "gold".to_owned())
    })
    .await;
}

#[tier::api]
async fn a_checkout_of_apfa_changes_the_plan_once() {
    with_gateway(async |cluster| {
        const EVENTS: &str = "/apfa/api/billing/webhook";
        offer(cluster, "silver", 2900).await?;
        let home = account(cluster, "apfa", json!({})).await?;
        let tier = json!({"tier": "silver"});
        let bought = post(cluster, &home, "/apfa/api/billing/checkout", &tier).await?.ok(200)?;
        ensure!(text(&bought, "checkout_url")?.starts_with("https://pay.example/"), "{bought}");
        call(cluster, 0, &home.key, "GET", "/apfa/api/billing/checkout", None).await?.ok(405)?;
        let mut cheap = order(1);
        cheap["plan"] = json!("silver");
        create(cluster, 0, &home, &cheap, "cheap").await?.ok(422)?;
        let copies = (0..8).map(|_| confirm(cluster, EVENTS, &bought["payment_id"], 2900));
        futures::future::try_join_all(copies).await?;
        same("bought", plan(cluster, &home).await?, "silver".to_owned())?;

        let back = json!({"plan": "enterprise"});
        let target = format!("/v1/tenants/{}/plan", home.id);
        operator(cluster, 0, "PUT", &target, Some(&back)).await?.ok(200)?;
        confirm(cluster, EVENTS, &bought["payment_id"], 2900).await?;
        same("after a late event", plan(cluster, &home).await?, "enterprise".to_owned())?;
        same("credits", credits(cluster, &home).await?, vec![2900])?;
        let portal = post(cluster, &home, "/apfa/api/billing/portal", &json!({})).await?.ok(200)?;
        same("portal", text(&portal, "portal_url")?, cluster.url(0) + "/console/#/billing")
    })
    .await;
}

async fn post(cluster: &Cluster, home: &Account, path: &str, body: &Value) -> Result<Response> {
    call(cluster, 0, &home.key, "POST", path, Some(body)).await
}

async fn offer(cluster: &Cluster, name: &str, base_minor: u64) -> Result<()> {
    let plan = json!({"base_minor": base_minor});
    operator(cluster, 0, "PUT", &format!("/v1/plans/{name}"), Some(&plan)).await?.ok(200).map(drop)
}

async fn confirm(cluster: &Cluster, path: &str, id: &Value, amount_minor: u64) -> Result<()> {
    let event = event(&json!({"id": id, "amount_minor": amount_minor}), "confirmed");
    signed(path, &event).send(&cluster.url(0)).await?.ok(200).map(drop)
}

async fn plan(cluster: &Cluster, home: &Account) -> Result<String> {
    text(&get(cluster, home, "/sentineldf/v1/billing/usage").await?, "subscription_tier")
}
