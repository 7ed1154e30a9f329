//! The secret headers of webhooks.

use super::*;

#[tier::api]
async fn secret_headers_are_sent_and_replaced_but_never_shown() -> Result<()> {
    let receiver = Receiver::start(|_, _| false).await?;
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "siem", json!({})).await?.key;
        let send = async |method: &str, target: &str, body: Value| {
            call(cluster, 0, &key, method, target, Some(&body)).await
        };
        let url = format!("http://{}/siem", receiver.address);
        let headers = json!({"Authorization": "Splunk first"});
        let new = json!({"url": url, "events": ["audit.recorded"], "headers": headers});
        let created = send("POST", "/v1/webhooks", new).await?.ok(201)?;
        same("names", &created["header_names"], &json!(["authorization"]))?;
        let first = receiver.accepted(1).await?.remove(0);
        same("the header", first.headers["authorization"].as_str(), "Splunk first")?;
        let listed = call(cluster, 1, &key, "GET", "/v1/webhooks", None).await?.ok(200)?;
        ensure!(!format!("{created}{listed}{}", first.body).contains("Splunk"), "a value is shown");

        let target = "/v1/webhooks/1/headers";
        for wrong in [
            json!({"Webhook-Id": "a"}),
            json!({"a b": "a"}),
            json!({"a": "b\r\nc: d"}),
            json!({"a": "b", "A": "c"}),
        ] {
            send("PUT", target, json!({"headers": wrong})).await?.ok(422)?;
        }
        send("PUT", target, json!({"headers": {"X-Token": "second"}})).await?.ok(200)?;
        eventually("the new header", WITHIN, async || {
            let last = receiver.attempts().last().cloned().context("no message")?;
            let sent = ["authorization", "x-token"].map(|name| last.headers.contains_key(name));
            same("headers", sent, [false, true])
        })
        .await
    })
    .await;
    Ok(())
}
