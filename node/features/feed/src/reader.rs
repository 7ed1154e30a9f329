//! Follows a feed for one open stream. Invariant: a reader holds at most one small page, and reads the next one only
//! when its client has taken that.

use std::collections::VecDeque;
use std::time::Duration;

use api::feed::FeedEvent;
use base::shares::Permit;
use protocol::TenantId;
use protocol::feed::Page;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use web::app::App;
use web::auth::{Caller, JOBS_READ, RequestHead};
use web::boxed;
use web::error::{Code, Problem};

use crate::listeners::Listeners;
use crate::selection::{self, Selection, Visible};

const PAGE_EVENTS: usize = 100;
const PAGE_BYTES: u32 = 32 << 10;
/// After this time without an event, the credential is checked and the client gets a sign of life.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
/// A read that fails for a reason of the cluster is tried so often, which outlasts a failover.
const ATTEMPTS_MAX: u32 = 5;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

/// The position of one client in the feed of its tenant.
#[derive(Debug)]
pub struct Reader {
    app: App,
    tenant: TenantId,
    /// Has the credential, which is checked again for each page.
    head: RequestHead,
    selection: Selection,
    /// The number of the last event that was read or left out.
    position: u64,
    /// The last event that was no longer kept when the stream began.
    pub(crate) dropped: u64,
    has_more: bool,
    ready: VecDeque<FeedEvent>,
    end: watch::Receiver<u64>,
    keepalive_at: Instant,
    _place: Permit,
}

impl Reader {
    /// Begins after the event with a number, or after the newest one.
    #[boxed]
    pub async fn open(
        app: App,
        caller: &Caller<JOBS_READ>,
        head: RequestHead,
        selection: Selection,
        after: Option<u64>,
    ) -> Result<Self, Problem> {
        let listeners = app.feature::<Listeners>()?;
        let _place = listeners.enter(caller.tenant)?;
        let end = listeners.listen(caller.tenant);
        let query = selection.query(after.unwrap_or(u64::MAX), PAGE_EVENTS, PAGE_BYTES);
        let Visible { events, page } =
            selection::read_from(&app, caller, query, after.unwrap_or(u64::MAX)).await?;
        let Page { position, has_more, last, dropped, .. } = page;
        if after.is_some_and(|after| after > last) {
            return Err(Problem::malformed(format!(
                "the stream cannot begin after an event that has not happened; the newest is {last}"
            )));
        }
        let keepalive_at = Instant::now() + KEEPALIVE_INTERVAL;
        let tenant = caller.tenant;
        Ok(Self {
            app,
            tenant,
            head,
            selection,
            position,
            dropped,
            has_more,
            ready: events.into(),
            end,
            keepalive_at,
            _place,
        })
    }

    /// The next event, or `None` if it is time for a sign of life. A problem ends the stream. If the future is dropped,
    /// no event is lost.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<FeedEvent>, Problem> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.keepalive_at = Instant::now() + KEEPALIVE_INTERVAL;
                return Ok(Some(event));
            }
            let position = self.position;
            let has_more = self.has_more;
            let grown =
                async { has_more || self.end.wait_for(|&end| end > position).await.is_ok() };
            let is_due = tokio::select! {
                biased;
                () = self.app.streams.stop.cancelled() => return Err(Code::Draining.into()),
                () = sleep_until(self.keepalive_at) => true,
                has_contact = grown => if has_contact { false } else { return Err(Code::NoQuorum.into()) },
            };
            if is_due {
                self.caller().await?;
                self.keepalive_at = Instant::now() + KEEPALIVE_INTERVAL;
                return Ok(None);
            }
            self.read().await?;
        }
    }

    /// The `after` with which the client would continue, once it has all events that [`Self::next`] has given.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    async fn read(&mut self) -> Result<(), Problem> {
        let read = || async {
            let query = self.selection.query(self.position, PAGE_EVENTS, PAGE_BYTES);
            selection::read_from(&self.app, &self.caller().await?, query, self.position + 1).await
        };
        let Visible { events, page } = patiently(read).await?;
        self.ready = events.into();
        self.position = page.position;
        self.has_more = page.has_more;
        Ok(())
    }

    async fn caller(&self) -> Result<Caller<JOBS_READ>, Problem> {
        self.head.caller(&self.app, self.tenant).await
    }
}

async fn patiently<T, F: Future<Output = Result<T, Problem>>>(
    read: impl Fn() -> F,
) -> Result<T, Problem> {
    for _ in 1..ATTEMPTS_MAX {
        match read().await {
            Err(problem) if problem.code().meaning().retryable => sleep(ATTEMPT_PAUSE).await,
            result => return result,
        }
    }
    read().await
}
