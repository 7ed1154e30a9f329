//! Repeats a write of a question that is charged already, so that a failover does not lose it.

use std::time::{Duration, Instant};

use web::error::{Code, Problem};

const PAUSE: Duration = Duration::from_millis(200);

/// Repeats a write while its shard cannot take it, for at most this time. The write must be safe to apply twice.
pub(super) async fn outlast<F: Future<Output = Result<(), Problem>>>(
    longest: Duration,
    write: impl Fn() -> F,
) -> Result<(), Problem> {
    let began = Instant::now();
    loop {
        match write().await {
            Err(problem) if is_outage(&problem) && began.elapsed() < longest => {
                tokio::time::sleep(PAUSE).await;
            }
            result => return result,
        }
    }
}

fn is_outage(problem: &Problem) -> bool {
    matches!(problem.code(), Code::NoLeader | Code::NoQuorum | Code::Deadline | Code::Overloaded)
}
