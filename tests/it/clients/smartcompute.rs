//! Requests in the form of the messages of `SmartCompute`.

use anyhow::ensure;
use serde_json::json;
use tests::raw::Request;

use crate::stage::{account, call, on_shared_nodes, same};

#[tier::api]
async fn events_keep_their_time_and_optimizations_have_their_own_result() {
    on_shared_nodes(async |cluster| {
        let key = &account(cluster, "smartcompute", json!({})).await?.key;
        let analyze = async |body| {
            call(cluster, 0, key, "POST", "/smartcompute/analyze", Some(&body)).await?.ok(200)?;
            call(cluster, 1, key, "GET", "/smartcompute/status/a", None).await?.ok(200)
        };
        let event = json!({"id": "a", "type": "threat_analysis", "data": {}, "timestamp": "2026-01-31T08:00:00"});
        same("time", &analyze(event).await?["timestamp"], &json!("2026-01-31T08:00:00.000Z"))?;
        for (data, method, mode) in [
            (json!({}), "balanced", "hybrid"),
            (json!({"precision_needed": 0.99, "speed_priority": 0.2}), "high_precision", "hybrid"),
            (json!({"precision_needed": 0.99, "speed_priority": 0.9}), "fast_approximation", "text"),
        ] {
            let request = json!({"id": "a", "type": "performance_optimization", "data": data});
            let result = &analyze(request).await?["result"];
            same("method", &result["method"], &json!(method))?;
            same("search", &result["recommended"]["search"], &json!({"mode": mode, "rerank": false}))?;
        }

        let mut sample = json!({"id": "b", "type": "anomaly_detection", "data": {"cpu": "high", "load": 1}});
        let taken = call(cluster, 0, key, "POST", "/smartcompute/analyze", Some(&sample)).await?;
        same("ignored", taken.header("skep-ignored"), Some("/data/cpu"))?;
        sample["metadata"] = json!({"source": 7});
        call(cluster, 0, key, "POST", "/smartcompute/analyze", Some(&sample)).await?.ok(422)?;

        let url = cluster.url(0);
        Request::get("/smartcompute/health").send(&url).await?.ok(200)?;
        let page = Request::get("/smartcompute/metrics").send(&url).await?.text();
        ensure!(page.contains("smartcompute_analysis_requests_total{analysis_type="), "{page}");
        let order = json!({"amount_usd": 5, "order_id": "a"});
        let payment = call(cluster, 0, key, "POST", "/smartcompute/create-payment", Some(&order)).await?;
        ensure!(payment.status == 409 && payment.text().contains("payments.provider"), "{}", payment.text());
        Ok(())
    })
    .await;
}
