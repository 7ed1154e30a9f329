//! The events of users, keys, plans and flags.

use super::*;
use crate::stage::operator;

#[tier::api]
async fn changes_of_an_account_reach_only_readers_with_their_scope() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "changes").await?;
        let send = async |method: &str, target: &str, body: Option<Value>| {
            let response = call(cluster, 1, &home.key, method, target, body.as_ref()).await?;
            ensure!(response.status < 300, "{target}: {}", response.text());
            response.json()
        };
        let seen = async |key: &str| {
            let page = cluster.clients_of(key)?.feed_page(&FeedFilter::default(), 0).await?.body;
            anyhow::Ok(Value::from_iter(page.data.iter().map(|it| json!([it.kind, it.data]))))
        };
        let narrow = json!({"name": "reader", "scopes": ["jobs:read"]});
        let narrow = text(&send("POST", "/v1/keys", Some(narrow)).await?, "api_key")?;
        for role in ["viewer", "viewer", "editor"] {
            send("PUT", "/v1/users/guest", Some(json!({"role": role}))).await?;
        }
        send("DELETE", "/v1/users/guest", None).await?;
        for (path, body) in
            [("features/beta", json!({"enabled": true})), ("plan", json!({"plan": "professional"}))]
        {
            let target = format!("/v1/tenants/{}/{path}", home.id);
            operator(cluster, 0, "PUT", &target, Some(&body)).await?.ok(200)?;
        }
        let all = json!([
            ["key.created", {"id": 2}],
            ["user.created", {"name": "guest"}],
            ["user.changed", {"name": "guest"}],
            ["user.deleted", {"name": "guest"}],
            ["flag.changed", {"name": "beta"}],
            ["plan.changed", {"name": "professional"}],
        ]);
        same("without the scopes", seen(&narrow).await?, json!([all[4]]))?;
        same("all", seen(&home.key).await?, all)
    })
    .await;
}
