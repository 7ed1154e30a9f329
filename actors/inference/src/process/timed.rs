//! The time limit of a model process. The process has a low priority, so the time in which it waits for a core does not
//! count: a busy machine must not fail a good document.

use std::io;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

/// The limit grows at most to this multiple, so that a model that hangs also frees its slot on a busy machine.
const LIMIT_FACTOR_MAX: u32 = 5;
/// A quicker answer costs no look at the scheduler's statistics.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// Reads from a socket within a time limit, over any number of reads.
pub(super) struct Timed<'s, F> {
    socket: &'s UnixStream,
    began: Instant,
    limit: Duration,
    core_wait: F,
    first_sample: Option<Duration>,
}

impl<'s, F: FnMut() -> Duration> Timed<'s, F> {
    pub(super) fn new(socket: &'s UnixStream, limit: Duration, core_wait: F) -> Self {
        let began = Instant::now();
        Self { socket, began, limit, core_wait, first_sample: None }
    }
}

impl<F: FnMut() -> Duration> io::Read for Timed<'_, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(SAMPLE_INTERVAL))?;
        loop {
            match self.socket.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                outcome => return outcome,
            }
            let sample = (self.core_wait)();
            let waited = sample.saturating_sub(*self.first_sample.get_or_insert(sample));
            if self.began.elapsed() >= allowed(self.limit, waited) {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }
}

fn allowed(limit: Duration, waited: Duration) -> Duration {
    (limit + waited).min(limit * LIMIT_FACTOR_MAX)
}

/// The time for which the threads of a process have waited for a core. It is zero if the kernel does not tell.
pub(super) fn core_wait(pid: u32) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let waits = threads.filter_map(|thread| {
        let statistics = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        statistics.split_whitespace().nth(1)?.parse().ok()
    });
    waits.map(Duration::from_nanos).sum()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(1);

    /// Reads an answer that comes after the limit, from a process that has waited so long for a core.
    fn late_answer(core_wait: impl Fn(Duration) -> Duration) -> Result<usize, io::ErrorKind> {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        let began = Instant::now();
        let sample = || {
            if began.elapsed() > LIMIT * 3 / 2 {
                theirs.write_all(b"!").unwrap();
            }
            core_wait(began.elapsed())
        };
        Timed::new(&ours, LIMIT, sample).read(&mut [0]).map_err(|error| error.kind())
    }

    #[test]
    fn the_wait_for_a_core_does_not_count() {
        assert_eq!(late_answer(|elapsed| elapsed), Ok(1));
    }

    #[test]
    fn the_wait_during_earlier_batches_earns_no_time() {
        assert_eq!(late_answer(|_| LIMIT * 100), Err(io::ErrorKind::TimedOut));
    }

    #[test]
    fn a_process_that_never_gets_a_core_is_given_up() {
        assert_eq!(allowed(LIMIT, LIMIT * 100), LIMIT * 5);
    }
}
