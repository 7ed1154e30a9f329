//! The line that each request gets in the log.

use std::time::Duration;

use axum::response::Response;
use telemetry::ACCESS_TARGET;
use tracing::{Level, enabled, info};

use super::Context;
use crate::error::Cause;
use crate::served::PlacementReasons;

pub(super) fn access_line(
    route: &str,
    response: &Response,
    took: Duration,
    context: &Context,
    client_id: Option<&str>,
) {
    if !enabled!(target: ACCESS_TARGET, Level::INFO) {
        return;
    }
    let status = response.status().as_u16();
    let ms = took.as_millis() as u64;
    let places = response.extensions().get::<PlacementReasons>();
    let cause = response.extensions().get::<Cause>().map(|cause| cause.0.as_str());
    let request_id = &context.request_id;
    let trace_id = context.trace.id();
    let tenant = context.caller.get().map(|known| known.tenant);
    let written = telemetry::line("request", |line| {
        line.text("method", &context.line.method);
        line.text("route", route);
        line.number("status", status.into());
        line.number("ms", ms);
        line.text("request_id", request_id);
        line.text("trace_id", &trace_id);
        if let Some(tenant) = tenant {
            line.shown("tenant", tenant);
        }
        if let Some(places) = places {
            line.shown("scored_by", places);
        }
        if let Some(cause) = cause {
            line.any("cause", cause);
        }
        if let Some(client_id) = client_id {
            line.any("client_request_id", client_id);
        }
    });
    if written {
        return;
    }
    info!(
        target: ACCESS_TARGET,
        method = context.line.method,
        route,
        status,
        ms,
        %request_id,
        %trace_id,
        tenant = tenant.map(tracing::field::display),
        scored_by = places.map(tracing::field::display),
        cause,
        client_request_id = client_id,
        "request"
    );
}
