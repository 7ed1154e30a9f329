//! A small valid body for each route that takes one.
//!
//! A text that ends in `…` grows, and so does a list whose items have a `#`, which is replaced by their number. `$NAME`
//! is the id of something that the tenant has, and `$site` a server of the test.

use serde_json::{Value, json};

pub const SAMPLE_PASSWORD: &str = "Seven herons wade at dusk";

/// The resources that the tenant creates first: the name of its id, and the route.
pub(super) const FIXTURES: [(&str, &str); 14] = [
    ("documents", "POST /v1/documents"),
    ("comments", "POST /v1/documents/{id}/comments"),
    ("jobs", "POST /v1/jobs"),
    ("crawl", "POST /v1/crawls"),
    ("keys", "POST /v1/keys"),
    ("webhooks", "POST /v1/webhooks"),
    ("schedules", "POST /v1/schedules"),
    ("watches", "POST /v1/watches"),
    ("analyses", "POST /v1/analyses"),
    ("users", "PUT /v1/users/{name}"),
    ("groups", "PUT /v1/groups/{name}"),
    ("datasets", "PUT /v1/datasets/{name}"),
    ("collections", "PUT /v1/collections/{name}"),
    ("erasures", "POST /v1/erasures"),
];

/// `None` for a route without a sample. It gets `{}`, and fails the tests unless that is valid.
pub(super) fn sample(route: &str) -> Option<Value> {
    let documents = json!([{"id": "d#", "content": "The rent is due…"}]);
    let job = json!({"type": "scan", "documents": documents, "callback_url": "$site/callback"});
    let range = json!({"start": 0, "end": 1});
    let page = "$site/page";
    let question = "When is the rent due…";
    let messages = json!([{"role": "user", "content": question}]);
    let filter = json!({"tags": ["t#"]});
    Some(match route.replace("/sentineldf", "").as_str() {
        "POST /v1/documents" | "POST /redline/documents" => {
            json!({"title": "Lease…", "text": "The rent is due…"})
        }
        "PUT /v1/documents/{id}/text" | "PATCH /redline/documents/{id}/append" => {
            json!({"text": "The rent is due…"})
        }
        "PATCH /v1/documents/{id}" => json!({"title": "Lease…", "metadata": {"note": "A note…"}}),
        "POST /v1/documents/refused" => {
            json!({"files": [{"external_id": "a#.pdf", "reason": "damaged"}]})
        }
        "POST /v1/documents/{id}/release" => json!({"version": 1, "start": 0, "end": 1}),
        "POST /v1/documents/batch" => json!({"documents": [{"text": "The rent # is due…"}]}),
        "PUT /v1/documents/{id}/access" | "PUT /v1/collections/{name}/access" => {
            json!({"restricted": false, "grants": [{"user": "web", "role": "viewer"}]})
        }
        "PUT /v1/identity-provider" => {
            json!({"issuer": "$site", "client_id": "skep…", "client_secret": "A secret…"})
        }
        "POST /v1/answers/{id}/feedback" => json!({"rating": "up", "comment": "Fine…"}),
        "POST /v1/documents/{id}/suggestions" => {
            json!({"suggestions": [{"range": range, "replacement": "The #…"}]})
        }
        "POST /v1/documents/{id}/comments" => {
            json!({"comments": [{"range": range, "text": "Note #…"}]})
        }
        "POST /v1/documents/{id}/decisions" => json!({"resolve": [1]}),
        "POST /v1/documents/{id}/rounds" => json!({"file_id": "$docx"}),
        "POST /v1/documents/{id}/restore" => json!({"version": 1}),
        "POST /v1/documents/redline" => json!({"documents": [{"id": "$documents",
            "changes": [{"range": range, "replacement": "The…"}]}]}),
        "PATCH /redline/documents/{id}" => {
            json!({"changes": [{"operation": "replace", "range": range, "replacement": "The…"}]})
        }
        "PATCH /redline/documents/redline/range" => json!({"documents": [
            {"document_id": "$documents", "range": range, "replacement": "The…"}]}),
        "PATCH /redline/documents/redline/target" => {
            json!({"documents": [{"document_id": "$documents",
            "target_text": "rent", "occurrence": 1, "replacement": "rent…"}]})
        }
        "POST /v1/search" => json!({"query": question, "filter": filter}),
        "POST /v1/answers" => json!({"question": question, "filter": filter}),
        "POST /anno/v1/semantic/search" | "POST /anno/v1/semantic/rag" => {
            json!({"query": question})
        }
        "POST /apfa/generate-advice" | "POST /apfa/generate-advice/async" => {
            json!({"query": question})
        }
        "POST /apfa/documents/semantic-search" => json!({"search_terms": ["rent#"]}),
        "POST /anno/v1/semantic/index" => json!({"documents": [{"id": "d#", "text": "The rent…"}]}),
        "POST /v1/scan" => json!({"docs": documents}),
        "POST /v1/analyze" | "POST /v1/anonymize" => json!({"texts": ["Text #…"]}),
        "POST /openai/v1/embeddings" | "POST /openai/v1/moderations" => {
            json!({"input": ["Text #…"]})
        }
        "POST /openai/v1/responses" => {
            json!({"model": "documents", "input": "When is rent # due?"})
        }
        "POST /openai/v1/rerank" => json!({"query": question, "documents": ["Text #…"]}),
        "POST /openai/v1/chat/completions" => json!({"model": "documents", "messages": messages}),
        "POST /lakera/v2/guard" => json!({"messages": messages}),
        "POST /litellm/beta/litellm_basic_guardrail_api" => {
            json!({"input_type": "request", "texts": ["Text #…"]})
        }
        "POST /mcp" => json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call",
            "params": {"name": "search", "arguments": {"query": question}}}),
        "POST /v1/jobs" => job,
        "POST /v1/schedules" | "PATCH /v1/schedules/{id}" => json!({"every_s": 5, "job": job}),
        "POST /v1/schedules/{id}/backfill" => {
            json!({"from": "2026-01-01T00:00:00Z", "to": "2026-01-01T00:00:10Z"})
        }
        "PUT /v1/pipelines/{name}" => json!({"steps": [{"name": "scan", "type": "scan"}]}),
        "POST /v1/pipelines/{name}/runs" => json!({"documents": documents}),
        "POST /v1/runs/{id}/release" => json!({"ids": ["d#"]}),
        "PUT /v1/events/consumers/{name}" => json!({"seq": 0}),
        "POST /v1/scan/async" => json!({"job_id": "$upload", "file_ids": ["$uploads"]}),
        "POST /v1/uploads" => json!({"file_count": 1, "file_names": ["a.txt"]}),
        "POST /v1/mbom" => json!({"batch_id": "b", "approved_by": "ann",
            "results": [{"doc_id": "d#", "risk": 1, "quarantine": false}]}),
        "POST /v1/jobs/{id}/documents/{doc_id}/release"
        | "POST /v1/jobs/{id}/documents/{doc_id}/confirm" => json!({"note": "Fine…"}),
        "POST /v1/extract" | "POST /anno/v1/content/fetch" => json!({"url": page}),
        "POST /anno/v1/content/batch-fetch" => json!({"urls": ["$site/page?#"]}),
        "POST /v1/crawls" | "POST /anno/v1/crawl" => json!({"url": page}),
        "POST /anno/v1/jobs" => json!({"type": "fetch", "payload": {"url": page}}),
        "POST /v1/watches" => json!({"url": page, "every_s": 600}),
        "POST /anno/v1/watch" => json!({"url": page, "interval": 600}),
        "POST /apfa/conversations" | "PATCH /apfa/conversations/{name}" => {
            json!({"title": "Rent…"})
        }
        "POST /v1/webhooks" => json!({"url": "$site/callback", "events": ["job.completed"]}),
        "PUT /v1/webhooks/{id}/headers" => json!({"headers": {"Authorization": "Bearer token"}}),
        "POST /v1/analyses" => {
            json!({"type": "threat", "source": "web", "data": {"payload": "A…"}})
        }
        "POST /v1/analyses/batch" => {
            json!({"type": "threat", "source": "web", "lines": ["Line #…"]})
        }
        "PUT /v1/sources/{name}/settings" => json!({"silence_after_s": 3600}),
        "PATCH /v1/incidents/{id}" => json!({"status": "acknowledged", "note": "Seen…"}),
        "POST /smartcompute/analyze" => {
            json!({"id": "a", "type": "threat_analysis", "data": {"payload": "A…"}})
        }
        "POST /v1/keys" => json!({"name": "key"}),
        "POST /v1/limits/check" => json!({"policy": "per_day", "units": 1}),
        "POST /v1/limits/explain" => json!({"route": "/v1/scan", "units": 1}),
        "PUT /v1/users/{name}" => json!({"role": "editor"}),
        "POST /v1/users" => {
            json!({"email": "ann@example.com", "role": "editor", "password": "Nine otters swim…"})
        }
        "PATCH /v1/users/{name}" => json!({"display_name": "Head of Legal"}),
        "POST /v1/users/{name}/handover" => json!({"to": "successor", "dry_run": true}),
        "POST /v1/groups/{name}/members" => json!({"add": ["web"]}),
        "PUT /v1/me/email" => {
            json!({"email": "new@example.com", "current_password": SAMPLE_PASSWORD})
        }
        "PUT /v1/me/password" => {
            json!({"current_password": SAMPLE_PASSWORD, "password": "Nine otters swim…"})
        }
        "PUT /v1/roles/{name}" => json!({"scopes": ["scan"]}),
        "PUT /v1/collections/{name}" => json!({"retention_days": 3650}),
        "POST /v1/erasures" | "POST /v1/erasures/preview" => json!({"user": "former"}),
        "PUT /v1/audit/retention" => json!({"retention_days": 400}),
        "PUT /v1/datasets/{name}" => json!({"description": "Leases…"}),
        "PUT /v1/keys/{id}/budget" => json!({"budget": 500}),
        "PATCH /v1/account" => json!({"buyer": {"name": "Buyer…", "address": "A street…"}}),
        "PUT /v1/account/plan" => json!({"plan": "enterprise"}),
        "POST /v1/payments" => {
            json!({"amount_minor": 500, "currency": "USD", "order_id": "Order…"})
        }
        "POST /smartcompute/create-payment" => json!({"amount_usd": 5, "order_id": "Order…"}),
        "POST /v1/billing/subscribe" | "POST /apfa/api/billing/checkout" => json!({"tier": "pro"}),
        _ => return None,
    })
}
