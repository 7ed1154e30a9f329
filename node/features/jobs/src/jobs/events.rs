//! Events of a job as a stream (server-sent events). The events are rows of the job's shard, so all nodes send the
//! same ones with the same numbers.

use std::time::Duration;

use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use bytes::Bytes;
use protocol::jobs::{Event, EventPage, Kind};
use protocol::{GroupId, JobId, TenantId};
use tokio::time::Instant;
use tracing::debug;
use web::app::App;
use web::auth::{self, Caller, JOBS_READ, RequestHead};
use web::error::{HttpResult, Problem};
use web::event_stream::{self, EventSource};
use web::query::Segments;
use web::served::Served;
use web::{boxed, reads};

use super::Named;

/// Interval at which a node without a replica asks the owner.
const OWNER_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Events of a job, as they happen
#[utoipa::path(get, path = "/v1/jobs/{id}/events", tag = "jobs",
    operation_id = "jobs_events",
    params(("id" = String, Path, description = "The job"),
        ("Last-Event-ID" = Option<u64>, Header, description = "The stream goes on after this one")),
    responses((status = 200, content_type = "text/event-stream", body = api::jobs::Event,
        description = "Events `status`, `progress` and, the last, `done`, numbered from 1 without a \
            gap and alike on every node: the job as it then stood"),
        (status = 204, description = "`Last-Event-ID` is the last event: there is nothing to wait for")))]
#[boxed]
pub async fn events(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Named,
    head: RequestHead,
) -> HttpResult {
    let sent = event_stream::last_event(&head.headers)?;
    let Segments((id,)) = path?;
    let (followed, group, served) = follow(&app, (caller.tenant, id), sent).await?;
    if sent > followed.known {
        return Err(event_stream::not_happened());
    }
    if followed.is_over() {
        // A browser reconnects after any other end of a stream.
        return Ok((StatusCode::NO_CONTENT, Extension(served)).into_response());
    }
    let place = app.streams.enter(caller.tenant)?;
    let tenant = caller.tenant;
    let polled_at = Instant::now();
    let reader = Reader { app, tenant, id, group, head, followed, sent, polled_at };
    Ok((Extension(served), event_stream::respond(reader, place)).into_response())
}

async fn follow(
    app: &App,
    (tenant, job): (TenantId, JobId),
    sent: u32,
) -> Result<(EventPage, GroupId, Served), Problem> {
    let fetched = app.fetch(reads::job_events(tenant, job, sent)).await?;
    Ok((fetched.value, fetched.group, fetched.served))
}

/// A reader of the events of a job.
struct Reader {
    app: App,
    tenant: TenantId,
    id: JobId,
    group: GroupId,
    /// Has the credential and the address, which are checked again.
    head: RequestHead,
    /// The job as it was last read, with the events that come next.
    followed: EventPage,
    /// Number of events that were sent.
    sent: u32,
    polled_at: Instant,
}

impl EventSource for Reader {
    fn take(&mut self) -> Option<Bytes> {
        let event = self.followed.next.pop_front()?;
        let kind = event.kind(self.followed.before.replace(event).as_ref());
        self.sent += 1;
        let seq = u64::from(self.sent);
        let job = self.then(&event, kind);
        event_stream::event(seq, kind.name(), &api::jobs::Event { job, seq })
    }

    fn is_over(&self) -> bool {
        self.followed.is_over()
    }

    /// Reads new events from the replica on this node, which has only committed ones, or else from the owner.
    async fn poll(&mut self) -> Option<()> {
        if let Some(group) = self.app.system.host.group(self.group) {
            let view = group.view();
            let job = view.jobs.get(self.tenant, self.id);
            if let Some(job) = job.filter(|job| job.event_count() > self.sent) {
                self.followed = job.events_after(self.sent);
            }
            return Some(());
        }
        if self.polled_at.elapsed() >= OWNER_POLL_INTERVAL {
            self.polled_at = Instant::now();
            self.poll_owner().await?;
        }
        Some(())
    }

    /// The job must still exist, and this node must be in contact with the owner.
    async fn may_go_on(&mut self) -> bool {
        let is_authorized = auth::reauthorize::<JOBS_READ>(&self.app, &self.head).await.is_ok();
        is_authorized && self.poll_owner().await.is_some()
    }
}

impl Reader {
    async fn poll_owner(&mut self) -> Option<()> {
        match follow(&self.app, (self.tenant, self.id), self.sent).await {
            Ok((followed, ..)) => {
                self.followed = followed;
                Some(())
            }
            Err(problem) => {
                debug!(job = %self.id, ?problem, "stream of events ends");
                None
            }
        }
    }

    /// The job at the time of an event. Only the last event has the failures.
    fn then(&self, event: &Event, kind: Kind) -> api::jobs::Job {
        let mut job = self.followed.job.clone();
        let Event { at, status, done, failed, cached } = *event;
        job.status = status;
        job.updated_at = at;
        (job.counts.done, job.counts.failed, job.counts.cached) = (done, failed, cached);
        job.lifecycle.retried_as = None;
        if kind != Kind::Done {
            job.lifecycle.failure = None;
        }
        api::jobs::Job::of(&job, self.group)
    }
}
