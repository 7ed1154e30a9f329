//! Tests of receivers that ask for a pause or are gone, and of the rotation of a webhook's secret.

use client::webhooks::Rotation;
use tests::Cluster;

use super::*;

const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

#[tier::api]
async fn a_callback_that_gets_410_is_not_sent_again() -> Result<()> {
    let listener = listen().await?;
    let address = listener.local_addr()?;
    let router = axum::Router::new().fallback(async || StatusCode::GONE);
    tokio::spawn(axum::serve(listener, router).into_future());
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        submit(&client, &job(&format!("http://{address}/callback"))).await?;
        eventually("the dead letter", WITHIN, async || {
            let dead = client.outbox("dead", None).await?.body.data;
            same("attempts", dead.first().map(|message| message.attempts), Some(1))
        })
        .await
    })
    .await;
    Ok(())
}

#[tier::api]
async fn a_receiver_sets_the_pause_and_410_pauses_its_webhook() -> Result<()> {
    let listener = listen().await?;
    let receiver =
        Receiver { address: listener.local_addr()?.to_string(), attempts: Arc::default() };
    let router = axum::Router::new()
        .route("/gone", axum::routing::post(async || StatusCode::GONE))
        .fallback(async || (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "600")]));
    tokio::spawn(axum::serve(listener, router).into_future());
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let gone = webhooks::create(&client, &receiver, "gone", "job.completed").await?.id;
        let busy = webhooks::create(&client, &receiver, "busy", "job.completed").await?.id;
        submit(&client, &job(&format!("http://{}/callback", receiver.address))).await?;
        eventually("the end of the delivery", WITHIN, async || {
            let deliveries = client.webhook_deliveries(gone, None).await?.body.data;
            let delivery = deliveries.first().context("no delivery")?;
            same("the delivery", (&*delivery.status, delivery.attempts), ("failed", 1))
        })
        .await?;
        let reason = client.webhook(gone).await?.body.pause_reason;
        same("the pause", reason.as_deref(), Some("the URL is gone: the receiver answered 410"))?;
        eventually("the next attempts", WITHIN, async || {
            let outbox: Value = client.json(Call::get("/v1/outbox")).await?.body;
            let messages = outbox["data"].as_array().context("no messages")?;
            same("messages of the callback and the webhook", messages.len(), 2)?;
            for message in messages {
                let time = |field| anyhow::Ok(text(message, field)?.parse::<jiff::Timestamp>()?);
                let wait = time("next_attempt_at")?.duration_since(time("created_at")?);
                ensure!(wait.as_secs() >= 600 && message["attempts"] == 1, "{message}");
            }
            Ok(())
        })
        .await?;
        same("the other webhook", &*client.webhook(busy).await?.body.status, "active")
    })
    .await;
    Ok(())
}

#[tier::programs]
async fn both_secrets_sign_until_the_overlap_of_a_rotation_ends() -> Result<()> {
    let receiver = Receiver::start(|_, _| false).await?;
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let created = webhooks::create(&client, &receiver, "events", "job.completed").await?;
        let rotated = rotate_twice_with_one_key(cluster).await?;
        same("the default overlap", rotated["previous_secret_expires_at"].is_string(), true)?;
        same("a later read", client.webhook(1).await?.body.secret, None)?;
        let during = next_attempt(&client, &receiver).await?;
        same("signatures during the overlap", signatures(&during), 2)?;

        let rotation = Rotation { overlap_s: Some(1), secret: Some(SECRET.to_owned()) };
        client.rotate_webhook(1, &rotation).await?;
        let after = eventually("the end of the overlap", WITHIN, async || {
            let attempt = next_attempt(&client, &receiver).await?;
            same("signatures", signatures(&attempt), 1).map(|()| attempt)
        })
        .await?;
        client.rotate_webhook(1, &Rotation { overlap_s: Some(0), secret: None }).await?;
        same("without an overlap", signatures(&next_attempt(&client, &receiver).await?), 1)?;
        ensure!(client.rotate_webhook(2, &rotation).await.is_err(), "an unknown webhook");

        let audit: Value = client.json(Call::get("/v1/audit")).await?.body;
        let audit = audit.to_string();
        ensure!(audit.contains("/v1/webhooks/1/rotate") && !audit.contains("whsec_"), "{audit}");
        let secrets = [created.secret, Some(text(&rotated, "secret")?), Some(SECRET.to_owned())];
        let attempts = [during.clone(), during, after];
        let secret_of = |attempt: &Attempt| {
            secrets[attempts.iter().position(|one| std::ptr::eq(one, attempt))?].clone()
        };
        verify(&attempts, secret_of).await
    })
    .await;
    Ok(())
}

/// A repetition that rotated again would end the overlap of the first secret.
async fn rotate_twice_with_one_key(cluster: &Cluster) -> Result<Value> {
    let rotate = Request::post("/v1/webhooks/1/rotate").bearer(&cluster.tenant()?.api_key);
    let rotate = rotate.header("Idempotency-Key", "a").json("{}");
    let first = rotate.send(&cluster.url(0)).await?.ok(200)?;
    same("repeated", &rotate.send(&cluster.url(1)).await?.ok(200)?, &first)?;
    Ok(first)
}

/// Runs a job and returns the delivery of its end.
async fn next_attempt(client: &Client, receiver: &Receiver) -> Result<Attempt> {
    let earlier = receiver.accepted(0).await?.len();
    submit(client, &json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}]}))
        .await?;
    Ok(receiver.accepted(earlier + 1).await?.remove(earlier))
}

fn signatures(attempt: &Attempt) -> usize {
    attempt.headers["webhook-signature"].split(' ').count()
}
