//! Tests that a watch of a web page reports small changes as one signed diff, across a failover.

use axum::response::Html;
use client::watches::{NewWatch, Watch};

use super::*;

/// Serves a page with a price for each of ten items, or 404 without prices. The page is empty if all are 0.
async fn serve(prices: tokio::sync::watch::Receiver<Option<[u32; 10]>>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let page = axum::routing::get(async move || {
        let line = |(item, price)| {
            format!("<p>Item {item} of our catalogue, with delivery, costs {price}.</p>")
        };
        let prices = prices.borrow().ok_or(StatusCode::NOT_FOUND)?;
        let priced = prices.into_iter().enumerate().filter(|&(_, price)| price > 0);
        let lines: String = priced.map(line).collect();
        Ok::<_, StatusCode>(Html(format!("<html><body><article>{lines}</article></body></html>")))
    });
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/prices", page)).into_future());
    Ok(address)
}

async fn checked(client: &Client, id: &str, checks: u64) -> Result<Watch> {
    eventually("the check", WITHIN, async || {
        let watch = client.watch(id).await?.body;
        same("checks", watch.checks, checks).map(|()| watch)
    })
    .await
}

/// A resumed watch checks at once, which spares the test the interval.
async fn check_now(client: &Client, id: &str) -> Result<Watch> {
    let paused = client.pause_watch(id).await?.body;
    same("the next check", paused.recurrence.next_run_at, None)?;
    client.resume_watch(id).await?;
    checked(client, id, paused.checks + 1).await
}

#[tier::faults]
async fn small_changes_add_up_to_one_signed_diff_across_a_failover() -> Result<()> {
    let (prices, served) = tokio::sync::watch::channel(Some([5; 10]));
    let (site, receiver) = (serve(served).await?, Receiver::start(|_, _| false).await?);
    let options = Options::default().set(&format!("fetch.allow={site},{}", receiver.address));
    on_three_nodes(options, async |cluster| {
        let client = cluster.clients_of(&account(cluster, "home", json!({})).await?.key)?;
        let new = NewWatch {
            url: format!("http://{site}/prices"),
            every_s: 600,
            callback_url: Some(format!("http://{}/changes", receiver.address)),
            threshold: Some(0.025),
        };
        let watch = client.create_watch(&new).await?.body;
        let id = &watch.recurrence.id;
        same("the error", checked(&client, id, 1).await?.error, None)?;
        prices.send(Some([6, 6, 5, 5, 5, 5, 5, 5, 5, 5]))?;
        check_now(&client, id).await?;
        restart_owner(cluster, &client).await?;
        let changed = Some([6, 6, 5, 5, 5, 5, 5, 5, 5, 7]);
        for page in [changed, Some([0; 10]), changed, None] {
            prices.send(page)?;
            check_now(&client, id).await?;
            check_now(&client, id).await?;
        }
        let events = client.watch_events(id, None).await?.body.data;
        same(
            "events",
            events.iter().map(|event| &*event.kind).collect(),
            vec!["watch.changed", "watch.failed", "watch.failed"],
        )?;
        same("the empty page", events[1].error.as_deref(), Some("the page has no text"))?;
        same(
            "changed words of 90",
            events[0].change.map(|share| (share * 90.0).round()),
            Some(3.0),
        )?;
        let diff = events[0].diff.as_ref().context("no diff")?;
        ensure!(
            diff.contains("-Item 0") && diff.contains("costs 7.") && !diff.contains("Item 4"),
            "{diff}"
        );
        let callbacks = receiver.accepted(1).await?;
        same("the callback", &callbacks[0].event["data"], &json!(events[0]))?;
        ensure!(cluster.clients()?.watch_events(id, None).await.is_err(), "another tenant");
        client.delete_watch(id).await?;
        same("watches", client.watches(None).await?.body.data, Vec::new())?;
        verify(&callbacks, |_| watch.callback_secret.clone()).await
    })
    .await;
    Ok(())
}
