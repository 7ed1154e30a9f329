//! Tokens for the URL of an `EventSource`.

use tests::raw::Request;

use super::*;

#[tier::api]
async fn a_token_reads_only_the_feed_and_ends_with_its_key() {
    on_shared_nodes(async |cluster| {
        let key = unlimited_account(cluster, "tokens").await?.key;
        let token = cluster.clients_of(&key)?.create_feed_token(None).await?.body.access_token;
        let read = |token: &str| Request::get(&format!("/v1/events?token={token}"));
        let node = cluster.url(1);
        call(cluster, 1, &token, "GET", "/v1/jobs", None).await?.ok(401)?;
        call(cluster, 1, &token, "POST", "/v1/events/tokens", None).await?.ok(401)?;
        read(&key).send(&node).await?.ok(401)?;
        for index in 0..3 {
            read(&token).send(&cluster.url(index)).await?.ok(200)?;
        }
        read(&format!("{token}&after=9")).send(&node).await?.ok(400)?;
        eventually("the refusal in the audit", WITHIN, async || {
            let audit = call(cluster, 1, &key, "GET", "/v1/audit", None).await?.text();
            ensure!(audit.contains("after=9") && !audit.contains("sk_feed_"), "{audit}");
            Ok(())
        })
        .await?;
        let at_once = json!({"overlap_s": 0});
        call(cluster, 0, &key, "POST", "/v1/keys/1/rotate", Some(&at_once)).await?.ok(201)?;
        read(&token).send(&node).await?.ok(401).map(drop)
    })
    .await;
}
