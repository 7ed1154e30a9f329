//! Tests of webhooks: ids, secrets, chosen events, the pause after lasting failures, and repeated deliveries.

use client::all_pages;
use client::analyses::NewAnalysis;
use client::webhooks::{NewWebhook, Webhook};

use super::*;
use crate::stage::operator;

const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

pub(super) async fn create(
    client: &Client,
    receiver: &Receiver,
    path: &str,
    event: &str,
) -> Result<Webhook> {
    let (url, events) = (format!("http://{}/{path}", receiver.address), vec![event.to_owned()]);
    Ok(client.create_webhook(&NewWebhook { url, events, secret: None }).await?.body)
}

/// The history has exactly the messages of these attempts, in their order, as delivered.
pub(super) async fn are_listed(client: &Client, id: u32, attempts: &[Attempt]) -> Result<()> {
    let mut sent: Vec<_> =
        attempts.iter().map(|one| (one.headers["webhook-id"].as_str(), "delivered")).collect();
    sent.dedup();
    eventually("the history", WITHIN, async || {
        let all = all_pages(async |cursor| client.webhook_deliveries(id, cursor).await).await?;
        same("deliveries", &all.iter().map(|one| (&*one.id, &*one.status)).collect(), &sent)
    })
    .await
}

#[tier::faults]
async fn a_failing_webhook_is_paused_alone_and_its_delivery_is_sent_again() -> Result<()> {
    let mended = Arc::new(std::sync::OnceLock::new());
    let is_mended = Arc::clone(&mended);
    let receiver =
        Receiver::start(move |path, _| path == "/bad" && is_mended.get().is_none()).await?;
    let not_allowed = Receiver::start(|_, _| false).await?;
    on_three_nodes(receiver.options().patient().set("outbox.dead_after_s=2"), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let (client, other) = (cluster.clients_of(&home.key)?, cluster.clients()?);
        ensure!(create(&client, &not_allowed, "", "job.failed").await.is_err(), "another port");
        let event = "analysis.finding";
        let good = json!({"url": format!("http://{}/good", receiver.address), "events": [event], "secret": SECRET});
        let once = Request::post("/v1/webhooks").bearer(&home.key).header("Idempotency-Key", "a");
        let once = once.json(good.to_string());
        let first = once.send(&cluster.url(0)).await?.ok(201)?;
        same("repeated", once.send(&cluster.url(1)).await?.ok(201)?, first)?;
        client.delete_webhook(create(&client, &receiver, "deleted", event).await?.id).await?;
        let bad = create(&client, &receiver, "bad", event).await?;
        create(&client, &receiver, "not-chosen", "job.failed").await?;
        same("ids", [bad.id, create(&other, &receiver, "other", event).await?.id], [3, 1])?;

        let (kind, source, data) = ("threat".to_owned(), "a".to_owned(), json!({"payload": "exploit"}));
        let finding = client.create_analysis(&NewAnalysis { kind, source, data, priority: None }).await?.body;
        let delivered = receiver.accepted(1).await?.remove(0);
        same("the event", &delivered.event["data"], &json!(finding))?;
        ensure!(other.retry_delivery(&delivered.headers["webhook-id"]).await.is_err(), "another tenant");
        let failed = eventually("the pause", WITHIN, async || {
            let delivery = client.webhook_deliveries(3, None).await?.body.data.remove(0);
            same("the delivery", &*delivery.status, "failed").map(|()| delivery.id)
        }).await?;
        let audit = call(cluster, 1, &home.key, "GET", "/v1/audit", None).await?.ok(200)?;
        ensure!(audit.to_string().contains("/v1/webhooks/3/pause"), "{audit}");
        let retry = format!("/v1/webhooks/3/deliveries/{failed}/retry");
        call(cluster, 2, &home.key, "POST", &retry, None).await?.problem(409, "conflict")?;
        mended.get_or_init(|| ());
        client.resume_webhook(3).await?;
        call(cluster, 2, &home.key, "POST", &retry, None).await?.ok(200)?;
        are_listed(&client, 3, &receiver.accepted(2).await?[1..]).await?;
        client.retry_delivery(&delivered.headers["webhook-id"]).await?;
        are_listed(&client, 1, &[delivered]).await?;

        let attempts = receiver.attempts().clone();
        let accepted = attempts.iter().filter(|one| one.is_accepted).map(|one| &*one.path);
        same("accepted", accepted.collect(), vec!["/good", "/bad", "/good"])?;
        let export = operator(cluster, 0, "GET", &format!("/v1/tenants/{}/records", home.id), None).await?;
        ensure!(!export.ok(200)?.to_string().contains(&SECRET[6..30]), "the secret is exported");
        verify(&attempts, |one| if one.path == "/bad" { bad.secret.clone() } else { Some(SECRET.to_owned()) }).await
    }).await;
    Ok(())
}
