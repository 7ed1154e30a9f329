//! APFA's sockets: alerts from the feed, and the progress of a question. The API document leaves them out.

use std::time::Duration;

use api::feed::FeedEvent;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::AUTHORIZATION;
use axum::middleware::map_request;
use axum::routing::{MethodRouter, get};
use feed::socket::{Handshake, Socket, with_offered_credential};
use feed::{Listeners, Reader, Selection};
use protocol::TenantId;
use protocol::records::RecordKey;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, JOBS_READ, RequestHead};
use web::error::{HttpResult, Problem};
use web::operations::{Guards, Operations};
use web::query::{Keyed, key};

use super::background;

/// The events that are alerts, each with its severity.
const ALERTS: [(&str, &str); 7] = [
    ("analysis.finding", "critical"),
    ("job.failed", "warning"),
    ("pipeline.failed", "warning"),
    ("schedule.missed", "warning"),
    ("watch.failed", "warning"),
    ("usage.threshold", "warning"),
    ("redline.refused", "info"),
];
/// The original sends at most five updates a second.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn operations() -> Operations {
    let socket = |handler: MethodRouter<App>| {
        handler
            .route_layer(map_request(with_offered_credential))
            .route_layer(map_request(with_token))
    };
    Operations::new().undescribed("/apfa/ws/alerts", socket(get(alerts)), Guards::READ).undescribed(
        "/apfa/ws/advice-generation/{id}",
        socket(get(advice)),
        Guards::READ,
    )
}

/// Takes the credential from `?token=`, as the original does.
async fn with_token(mut request: Request) -> Request {
    let query = request.uri().query().unwrap_or_default();
    let token = query.split('&').find_map(|pair| pair.strip_prefix("token="));
    if let Some(Ok(bearer)) = token.map(|token| HeaderValue::try_from(format!("Bearer {token}"))) {
        request.headers_mut().append(AUTHORIZATION, bearer);
    }
    request
}

async fn alerts(app: App, caller: Caller<JOBS_READ>, head: RequestHead) -> HttpResult {
    let handshake = Handshake::required(&head.headers)?;
    let selection =
        Selection { types: ALERTS.map(|(kind, _)| kind.to_owned()).into(), since: None };
    let reader = Reader::open(app, &caller, head, selection, None).await?;
    handshake.respond(|socket| socket.follow(reader, alert))
}

fn alert(FeedEvent { seq, kind, timestamp, data }: FeedEvent) -> Value {
    let severity = ALERTS.iter().find(|(name, _)| *name == kind).map(|&(_, severity)| severity);
    json!({
        "message_type": kind, "timestamp": timestamp, "severity_level": severity,
        "affected_component": kind.split('.').next(), "error_details": {"message": kind, "seq": seq},
        "diagnostic_data": data, "escalation_required": severity == Some("critical"),
    })
}

async fn advice(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
    head: RequestHead,
) -> HttpResult {
    let id = key(path)?;
    let handshake = Handshake::required(&head.headers)?;
    background::find(&app, &caller, id.clone()).await?;
    let place = app.feature::<Listeners>()?.enter(caller.tenant)?;
    handshake.respond(async move |mut socket| {
        let ended = report(&app, caller.tenant, &head, &id, &mut socket).await;
        socket.close(ended.as_ref().err()).await;
        drop(place);
    })
}

/// Sends the state of a question at first and when it has its answer.
async fn report(
    app: &App,
    tenant: TenantId,
    head: &RequestHead,
    id: &RecordKey,
    socket: &mut Socket,
) -> Result<(), Problem> {
    let mut is_first = true;
    loop {
        let request = background::find(app, &head.caller(app, tenant).await?, id.clone()).await?;
        let now = base::clock::now();
        let is_open = request.is_processing(now);
        if std::mem::take(&mut is_first) || !is_open {
            let (stage, percent) = if is_open { ("processing", 0) } else { ("completed", 100) };
            let update = json!({
                "message_type": "progress_update", "request_id": id.as_str(), "current_stage": stage,
                "completion_percentage": percent, "performance_metrics": {}, "timestamp": now.to_string(),
                "timing_breakdown": {"elapsed_seconds": now.ms_since(request.created_at) as f64 / 1000.0},
            });
            if !socket.send(&update).await || !is_open {
                return Ok(());
            }
        }
        tokio::select! {
            () = tokio::time::sleep(PROGRESS_INTERVAL) => {}
            () = socket.closed() => return Ok(()),
            () = app.streams.stop.cancelled() => return Err(web::error::Code::Draining.into()),
        }
    }
}
