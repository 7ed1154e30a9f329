//! Lets the commit index ride on the next entries. openraft sends it in a request of its own, which doubles the
//! messages of a client that writes one thing after the other.

use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _};
use tokio::time::{Instant, timeout_at};

/// Longest wait for entries. Followers apply the last write this much later, unless a read sends them a heartbeat.
const ENTRIES_WAIT: Duration = Duration::from_millis(5);

/// Leaves out each request without entries that another one follows soon, because the later one has its commit index.
pub(super) fn merged<R: Send + 'static>(
    requests: impl Stream<Item = R> + Send + Unpin + 'static,
    is_empty: fn(&R) -> bool,
) -> BoxStream<'static, R> {
    Box::pin(stream::unfold(requests.fuse(), move |mut requests| async move {
        let mut request = requests.next().await?;
        let deadline = Instant::now() + ENTRIES_WAIT;
        while is_empty(&request)
            && let Ok(Some(next)) = timeout_at(deadline, requests.next()).await
        {
            request = next;
        }
        Some((request, requests))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_commit_is_sent_alone_only_if_nothing_follows() {
        let requests =
            stream::iter(["entry 1", "commit 1", "entry 2", "entry 3", "commit 2", "commit 3"]);
        let expected = ["entry 1", "entry 2", "entry 3", "commit 3"];
        let is_empty = |request: &&str| request.starts_with("commit");
        assert_eq!(merged(requests.clone(), is_empty).collect::<Vec<_>>().await, expected);
        let idle = merged(requests.chain(stream::pending()), is_empty);
        assert_eq!(idle.take(4).collect::<Vec<_>>().await, expected);
    }
}
