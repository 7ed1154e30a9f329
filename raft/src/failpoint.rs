//! Failpoints for tests: named places in the code where the process aborts, stops or gets a disk-full error.
//!
//! They are set with `SKEP_FAILPOINTS=name=abort,other=stop,third=full` in the environment of a node. Unknown
//! names have no effect. `clock=FILE` moves the clocks of the node ahead by the milliseconds in that file.
//! `shards=N` and `patience=N` make the cluster of a test small and patient.
//! Without the variable a failpoint costs one relaxed load.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};

/// Environment variable that activates failpoints.
pub const VARIABLE: &str = "SKEP_FAILPOINTS";
const CLOCK: &str = "clock";

static ARMED: AtomicBool = AtomicBool::new(false);
static FAILPOINTS: OnceLock<BTreeMap<String, Action>> = OnceLock::new();

/// Effect of a failpoint.
#[derive(Debug)]
enum Action {
    /// The process ends as with SIGKILL.
    Abort,
    /// The process stops as with SIGSTOP, the first time that it reaches the failpoint. The test can kill another
    /// node meanwhile, and then sends SIGCONT.
    Stop(AtomicBool),
    /// Each write fails because the disk is full.
    Full,
    /// A feature is not used, as in a cluster with an earlier release.
    Off,
    /// A value that replaces or multiplies a constant.
    Number(NonZeroU32),
    /// The clocks are ahead by the milliseconds in the file. They never go back, also if it cannot be read.
    Ahead { file: PathBuf, highest_ms: AtomicU64 },
}

/// Activates the failpoints in a list, and returns the names of the valid ones.
pub fn arm(list: &str) -> Vec<String> {
    let place = |pair: &str| {
        let (name, action) = pair.trim().split_once('=')?;
        let action = match action {
            file if name == CLOCK => Action::Ahead { file: file.into(), highest_ms: 0.into() },
            "abort" => Action::Abort,
            "stop" => Action::Stop(AtomicBool::new(false)),
            "full" => Action::Full,
            "off" => Action::Off,
            number => Action::Number(number.parse().ok()?),
        };
        Some((name.to_owned(), action))
    };
    let places: BTreeMap<String, Action> = list.split(',').filter_map(place).collect();
    let understood = places.keys().cloned().collect();
    let any = !places.is_empty();
    // Set once, at start.
    let _ = FAILPOINTS.set(places);
    ARMED.store(any, Ordering::Release);
    understood
}

/// Ends or stops the process if this failpoint is active.
pub fn hit(name: &str) {
    match action_at(name) {
        Some(Action::Abort) => {
            tracing::warn!(name, "failpoint");
            std::process::abort();
        }
        Some(Action::Stop(before)) if !before.swap(true, Ordering::Relaxed) => {
            tracing::warn!(name, "failpoint");
            // A process may always signal itself.
            let _ = kill_process(getpid(), Signal::STOP);
        }
        Some(
            Action::Stop(_) | Action::Full | Action::Off | Action::Number(_) | Action::Ahead { .. },
        )
        | None => {}
    }
}

/// Returns a disk-full error if this failpoint is active.
pub fn write(name: &str) -> io::Result<()> {
    match action_at(name) {
        Some(Action::Full) => Err(rustix::io::Errno::NOSPC.into()),
        Some(
            Action::Abort
            | Action::Stop(_)
            | Action::Off
            | Action::Number(_)
            | Action::Ahead { .. },
        )
        | None => Ok(()),
    }
}

/// Whether a test has turned a feature off.
#[must_use]
pub fn is_off(name: &str) -> bool {
    matches!(action_at(name), Some(Action::Off))
}

/// How far a test has moved the clocks ahead. The file is read each time, so that all nodes see a change at once.
#[must_use]
pub fn clock_ahead() -> Duration {
    let Some(Action::Ahead { file, highest_ms }) = action_at(CLOCK) else { return Duration::ZERO };
    let read = std::fs::read_to_string(file).ok().and_then(|text| text.trim().parse().ok());
    let ms = read.unwrap_or(0);
    Duration::from_millis(highest_ms.fetch_max(ms, Ordering::Relaxed).max(ms))
}

/// A time limit after which a peer counts as silent, multiplied by `patience`. In a test that injects no fault, a peer is
/// silent only because the machine is busy.
#[must_use]
pub fn stretched(limit: Duration) -> Duration {
    limit * number("patience").unwrap_or(1)
}

/// The number that a test has set.
pub(crate) fn number(name: &str) -> Option<u32> {
    let Some(Action::Number(number)) = action_at(name) else { return None };
    Some(number.get())
}

fn action_at(name: &str) -> Option<&'static Action> {
    if !ARMED.load(Ordering::Relaxed) {
        return None;
    }
    FAILPOINTS.get()?.get(name)
}
