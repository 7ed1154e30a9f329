//! The feed of a tenant: readers on every transport see each event once, in order, through kills.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::Client;
use client::documents::NewDocument;
use client::feed::{FeedEvent, FeedFilter};
use futures::StreamExt as _;
use serde_json::{Value, json};
use tests::Options;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};

use crate::callbacks::Receiver;
use crate::stage::{
    call, eventually, on_shared_nodes, on_three_nodes, same, text, unlimited_account,
};

mod accounts;
mod sockets;
mod tokens;

const WITHIN: Duration = Duration::from_secs(120);
/// Events that are written before each kill, and after the last one.
const ROUND: u64 = 20;
const EVENTS: u64 = 4 * ROUND;

/// Opens a socket as a browser does.
pub(crate) async fn socket(
    node: &str,
    target: &str,
    key: &str,
) -> Result<WebSocketStream<TcpStream>> {
    let address = node.trim_start_matches("http://");
    let request = ClientRequestBuilder::new(format!("ws://{address}{target}").parse()?);
    let request = request.with_sub_protocol("skep").with_sub_protocol(format!("bearer.{key}"));
    Ok(tokio_tungstenite::client_async(request, TcpStream::connect(address).await?).await?.0)
}

async fn by_pages(client: Client) -> Result<Vec<FeedEvent>> {
    let mut seen = Vec::new();
    let mut after = 0;
    while after < EVENTS {
        let page = client.feed_page(&FeedFilter::default(), after).await?.body;
        after = page.position;
        seen.extend(page.data);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(seen)
}

async fn by_stream(client: Client) -> Result<Vec<FeedEvent>> {
    let mut feed = client.follow_feed(FeedFilter::default(), 0);
    let mut seen = Vec::new();
    for _ in 0..EVENTS {
        seen.push(feed.next().await?);
    }
    Ok(seen)
}

async fn by_sockets(nodes: [String; 3], key: String) -> Result<Vec<FeedEvent>> {
    let mut seen: Vec<FeedEvent> = Vec::new();
    for node in nodes.iter().cycle() {
        let target = format!("/v1/events?after={}", seen.last().map_or(0, |event| event.seq));
        let Ok(mut socket) = socket(node, &target, &key).await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        while let Some(Ok(message)) = socket.next().await {
            if let Message::Text(event) = message {
                seen.push(serde_json::from_str(&event)?);
            }
            if seen.len() as u64 == EVENTS {
                return Ok(seen);
            }
        }
    }
    Ok(seen)
}

#[tier::faults]
async fn readers_on_three_transports_see_each_event_once_while_nodes_are_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let key = unlimited_account(cluster, "reads").await?.key;
        let client = cluster.clients_of(&key)?;
        let readers = [
            tokio::spawn(by_pages(client.clone())),
            tokio::spawn(by_stream(client.clone())),
            tokio::spawn(by_sockets([0, 1, 2].map(|i| cluster.url(i)), key)),
        ];
        let mut written = Vec::new();
        for round in 0..4 {
            for _ in 0..ROUND {
                let id = client.create_document(&NewDocument::of("Bees dance.")).await?.body.id;
                written.push((written.len() as u64 + 1, id));
            }
            if round < 3 {
                cluster.kill(round).await?;
                cluster.restart(round).await?;
            }
        }
        for reader in readers {
            let seen = tokio::time::timeout(WITHIN, reader).await???;
            let seen = seen.iter().map(|event| Ok((event.seq, text(&event.data, "id")?)));
            same("events", &seen.collect::<Result<Vec<_>>>()?, &written)?;
        }
        cluster.digests().await.map(drop)
    })
    .await;
}

#[tier::api]
async fn a_reader_sees_its_selection_from_its_position_and_no_hidden_document() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "selects").await?.key;
        let send = async |key: &str, method, target: &str, body: Option<Value>| {
            let response = call(cluster, 1, key, method, target, body.as_ref()).await?;
            ensure!(response.status < 300, "{target}: {}", response.text());
            response.json()
        };
        let seen = async |key: &str, query: &str| {
            let page = send(key, "GET", &format!("/v1/events{query}"), None).await?;
            let events: Vec<FeedEvent> = serde_json::from_value(page["data"].clone())?;
            anyhow::Ok(
                Vec::from_iter(events.iter().map(|it| format!("{} {}", it.seq, it.kind)))
                    .join(", "),
            )
        };
        let mut alerts = socket(&cluster.url(2), "/apfa/ws/alerts", &key).await?;
        let client = cluster.clients_of(&key)?;
        let hidden = client.create_document(&NewDocument::of("Hidden.")).await?.body.id;
        let access = json!({"restricted": true, "grants": []});
        send(&key, "PUT", &format!("/v1/documents/{hidden}/access"), Some(access)).await?;
        let open = client.create_document(&NewDocument::of("Open.")).await?.body.id;
        let change = json!({"target": {"text": "missing"}, "replacement": "a"});
        let redline = json!({"documents": [{"id": open, "changes": [change]}]});
        call(cluster, 0, &key, "POST", "/v1/documents/redline", Some(&redline)).await?;
        client.delete_document(&open, None).await?;

        let of_open = "2 document.created, 3 redline.refused, 4 document.deleted";
        same("all", seen(&key, "").await?, format!("1 document.created, {of_open}"))?;
        same("a type", &*seen(&key, "?types=document.deleted").await?, "4 document.deleted")?;
        client.put_consumer("mailer", 1).await?;
        same("of a reader", &*seen(&key, "?consumer=mailer").await?, of_open)?;
        send(&key, "PUT", "/v1/users/guest", Some(json!({"role": "viewer"}))).await?;
        let token = send(&key, "POST", "/v1/users/guest/tokens", Some(json!({}))).await?;
        same("of a user", &*seen(&text(&token, "access_token")?, "").await?, of_open)?;
        same(
            "of another tenant",
            &*seen(&unlimited_account(cluster, "other").await?.key, "").await?,
            "",
        )?;
        let alert = tokio::time::timeout(WITHIN, alerts.next()).await?.context("no alert")??;
        let alert: Value = serde_json::from_str(alert.to_text()?)?;
        same("the alert", &alert["message_type"], &json!("redline.refused"))?;
        ensure!(
            socket(&cluster.url(2), "/v1/events", "sk_wrong").await.is_err(),
            "no key is needed"
        );
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn a_receiver_gets_every_audit_record_although_it_and_the_owner_fail() -> Result<()> {
    let is_down = Arc::new(AtomicBool::new(true));
    let fails = Arc::clone(&is_down);
    let receiver = Receiver::start(move |_, _| fails.load(Ordering::Relaxed)).await?;
    on_three_nodes(receiver.options(), async |cluster| {
        let key = unlimited_account(cluster, "forwards").await?.key;
        let client = cluster.clients_of(&key)?;
        let webhook = json!({"url": format!("http://{}/siem", receiver.address), "events": ["audit.recorded"]});
        call(cluster, 0, &key, "POST", "/v1/webhooks", Some(&webhook)).await?.ok(201)?;
        for _ in 0..ROUND {
            client.create_document(&NewDocument::of("Bees dance.")).await?;
        }
        is_down.store(false, Ordering::Relaxed);
        crate::stage::restart_owner(cluster, &client).await?;
        eventually("the records", WITHIN, async || {
            let events = receiver.events();
            let records = events.iter().filter_map(|it| it["data"]["records"].as_array()).flatten();
            let paths = records.filter_map(|it| Some((it["seq"].as_u64()?, it["path"].as_str()?)));
            let paths = std::collections::BTreeMap::from_iter(paths);
            ensure!(paths.keys().is_sorted_by(|a, b| **a + 1 == **b), "a gap in {paths:?}");
            same("records", paths.values().filter(|path| **path == "/v1/documents").count() as u64, ROUND)
        })
        .await
    })
    .await;
    Ok(())
}
