//! The limit on failed authentications of one source, on one node.
//!
//! A source over the limit gets 429 in place of 401, and its look-ups at owners are paced. They are not refused, because
//! only the owner can tell a valid key from a guessed one. All tables are bounded caches.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use protocol::Digest;
use protocol::addresses::Addresses;
use quick_cache::sync::Cache;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use crate::error::{Code, Limited, Problem};

const POLICY: &str = "failed_authentications";
/// Credentials in each of the two tables of accepted and of refused ones.
const CREDENTIALS_MAX: usize = 100_000;
/// Time for which a refused credential is refused again without a look-up.
const REFUSAL_HOLDS: Duration = Duration::from_secs(1);
/// Pause between two look-ups of a source that is over the limit.
const LOOK_UP_PAUSE: Duration = Duration::from_millis(10);
/// Longest wait for a look-up; it lets 500 requests of a source wait at a time.
const LOOK_UP_WAIT: Duration = Duration::from_secs(5);

/// The settings `auth.limiter.*`.
#[derive(Debug, Default)]
pub struct LimiterSettings {
    /// Failures of a source in a window that get 401; 0 turns the limit off.
    pub failures_max: u32,
    pub window: Duration,
    pub sources_max: usize,
    pub exempt: Addresses,
}

/// Counts failures by source, and remembers the digests of credentials that owners have judged.
pub struct Limiter {
    settings: LimiterSettings,
    windows: Cache<Source, Arc<Window>>,
    /// A table of its own, so that a flood of guesses evicts no valid credential.
    accepted: Cache<Digest, ()>,
    /// The time of the last refusal by an owner.
    refused: Cache<Digest, Instant>,
}

/// An IPv4 address, an IPv6 network of 64 bits, or all clients with an unknown address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Source(Option<IpAddr>);

/// The last result of a credential on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum History {
    New,
    Accepted,
    Refused,
    /// The refusal is so recent that it still holds.
    JustRefused,
}

/// The failures of a source since its first one.
struct Window {
    ends: Instant,
    failures: AtomicU32,
    /// Earliest time of the next look-up. The lock is the queue: it is fair, and a dropped request leaves it.
    next_look_up: Mutex<Instant>,
}

impl std::fmt::Debug for Limiter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.settings.fmt(f)
    }
}

impl Default for Limiter {
    fn default() -> Self {
        Self::new(LimiterSettings::default())
    }
}

impl Limiter {
    pub fn new(settings: LimiterSettings) -> Self {
        Self {
            windows: Cache::new(settings.sources_max.max(1)),
            accepted: Cache::new(CREDENTIALS_MAX),
            refused: Cache::new(CREDENTIALS_MAX),
            settings,
        }
    }

    /// The source of an address; `None` if no limit applies to it.
    pub(crate) fn source(&self, address: Option<IpAddr>) -> Option<Source> {
        let is_exempt = address.is_some_and(|address| self.settings.exempt.contains(address));
        let network = |address: IpAddr| match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        (self.settings.failures_max > 0 && !is_exempt).then(|| Source(address.map(network)))
    }

    /// Whether the source has had a 401 in its current window, counted or not.
    pub(crate) fn is_watched(&self, source: Source) -> bool {
        self.window(source).is_some()
    }

    /// Counts a failure. It is 429 if the source has used up its failures.
    pub(crate) fn count(&self, source: Source) -> Result<(), Problem> {
        let window = self.open_window(source);
        let earlier = window.failures.fetch_add(1, Ordering::Relaxed);
        if earlier < self.settings.failures_max { Ok(()) } else { Err(self.too_many(&window)) }
    }

    /// Waits until the source may ask an owner about a new credential.
    pub(crate) async fn wait_for_look_up(&self, source: Source) -> Result<(), Problem> {
        let is_over = |window: &Arc<Window>| {
            window.failures.load(Ordering::Relaxed) >= self.settings.failures_max
        };
        let Some(window) = self.window(source).filter(is_over) else { return Ok(()) };
        let turn = async {
            let mut next = window.next_look_up.lock().await;
            sleep_until(*next).await;
            *next = Instant::now() + LOOK_UP_PAUSE;
        };
        timeout(LOOK_UP_WAIT, turn).await.map_err(|_| self.too_many(&window))
    }

    pub(crate) fn history(&self, credential: &Digest) -> History {
        match self.refused.get(credential) {
            Some(at) if at.elapsed() < REFUSAL_HOLDS => History::JustRefused,
            Some(_) => History::Refused,
            None if self.accepted.get(credential).is_some() => History::Accepted,
            None => History::New,
        }
    }

    pub(crate) fn note_accepted(&self, credential: Digest) {
        self.refused.remove(&credential);
        self.accepted.insert(credential, ());
    }

    pub(crate) fn note_refused(&self, source: Source, credential: Digest) {
        self.open_window(source);
        self.refused.insert(credential, Instant::now());
    }

    fn window(&self, source: Source) -> Option<Arc<Window>> {
        self.windows.get(&source).filter(|window| Instant::now() < window.ends)
    }

    /// Two first failures at the same moment may open two windows, of which one stays.
    fn open_window(&self, source: Source) -> Arc<Window> {
        self.window(source).unwrap_or_else(|| {
            let now = Instant::now();
            let window = Arc::new(Window {
                ends: now + self.settings.window,
                failures: AtomicU32::new(0),
                next_look_up: Mutex::new(now),
            });
            self.windows.insert(source, Arc::clone(&window));
            window
        })
    }

    fn too_many(&self, window: &Window) -> Problem {
        let left = window.ends.saturating_duration_since(Instant::now());
        let retry_after_ms = (left.as_millis() as u64).max(1);
        let limited = Limited {
            policy: POLICY.to_owned(),
            limit: self.settings.failures_max.into(),
            remaining: 0,
            reset_s: retry_after_ms.div_ceil(1000),
            retry_after_ms,
        };
        Problem::limited(Code::RateLimited, limited).needs_audit()
    }
}

#[cfg(test)]
mod tests {
    use futures::future::try_join_all;

    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);

    fn limiter() -> Limiter {
        let exempt = Addresses::parse("127.0.0.0/8").unwrap();
        Limiter::new(LimiterSettings { failures_max: 1, window: WINDOW, sources_max: 1000, exempt })
    }

    fn is_limited(limiter: &Limiter, address: &str) -> bool {
        limiter.source(address.parse().ok()).is_some_and(|source| limiter.count(source).is_err())
    }

    #[test]
    fn a_source_is_an_address_or_a_network_of_64_bits() {
        let limiter = limiter();
        for (address, limited) in [
            ("192.0.2.1", false),
            ("192.0.2.2", false),
            ("::ffff:192.0.2.1", true),
            ("2001:db8::1", false),
            ("2001:db8:0:1::1", false),
            ("2001:db8::ffff:0:0:2", true),
            ("unknown", false),
            ("unknown", true),
            ("127.0.0.1", false),
            ("127.0.0.1", false),
        ] {
            assert_eq!(is_limited(&limiter, address), limited, "{address}");
        }
    }

    #[test]
    fn the_limit_ends_with_its_window() {
        let mut limiter = limiter();
        limiter.settings.window = Duration::ZERO;
        assert_eq!(["192.0.2.1"; 2].map(|address| is_limited(&limiter, address)), [false, false]);
    }

    #[test]
    fn many_sources_do_not_grow_the_table() {
        let limiter = limiter();
        for number in 0..10_000_u32 {
            limiter.count(Source(Some(IpAddr::from(number.to_be_bytes())))).unwrap();
        }
        assert!(limiter.windows.len() < 2000, "{}", limiter.windows.len());
    }

    #[tokio::test]
    async fn the_look_ups_of_a_limited_source_are_paced() {
        let limiter = limiter();
        limiter.count(Source(None)).unwrap();
        let began = Instant::now();
        try_join_all((0..11).map(|_| limiter.wait_for_look_up(Source(None)))).await.unwrap();
        assert!(began.elapsed() >= 10 * LOOK_UP_PAUSE, "{:?}", began.elapsed());
    }

    #[test]
    fn a_refusal_holds_for_a_second() {
        let limiter = limiter();
        let keys = ["recent", "earlier"].map(Digest::of);
        limiter.refused.insert(keys[1], Instant::now() - REFUSAL_HOLDS);
        limiter.note_refused(Source(None), keys[0]);
        assert_eq!(keys.map(|key| limiter.history(&key)), [History::JustRefused, History::Refused]);
    }
}
