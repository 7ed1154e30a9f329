//! Runs a model in a process of its own, as the node sees it. If a batch gets no answer, the process is ended and the
//! reason is returned, so that a model cannot harm the node.

mod timed;

use std::ffi::OsString;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use self::timed::{Timed, core_wait};
use super::EngineChoice;
use super::frame::{self, Batch, Load, Loaded, Scores};

/// Time limit for loading and warming a model version.
const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for the last output of a process that failed.
const STDERR_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum characters of this output in an error.
const STDERR_CHARS_MAX: usize = 160;

/// How a node runs its model processes.
#[derive(Clone, Debug)]
pub struct Launch {
    /// Program and arguments: this binary, with the command that starts a model process.
    pub command: Vec<OsString>,
    pub engine: EngineChoice,
    pub library: Option<PathBuf>,
    /// Time limit for a batch.
    pub batch_limit: Duration,
    /// Memory that a batch may use in addition to the model's.
    pub batch_bytes: u64,
}

/// Why a batch has no scores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchError {
    /// The process still runs and has returned an error.
    Refused(String),
    /// The process has ended or was killed.
    Ended(String),
}

/// A process with a loaded and warmed model version.
#[derive(Debug)]
pub struct Process {
    child: Child,
    socket: UnixStream,
    batch_limit: Duration,
    engine: (String, String),
    bytes: u64,
}

impl Process {
    /// Starts a process and waits until the bundle in `dir` is warm. Blocks.
    pub fn start(launch: &Launch, dir: &Path) -> Result<Self, String> {
        let failed = |error: io::Error| format!("no process for the model: {error}");
        let (socket, theirs) = UnixStream::pair().map_err(failed)?;
        // A suspended process reads nothing, so that writes need a time limit as well.
        socket.set_write_timeout(Some(launch.batch_limit)).map_err(failed)?;
        let (program, arguments) = launch.command.split_first().ok_or("no command to run")?;
        let child = Command::new(program)
            .args(arguments)
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .env_remove("SKEP_KEY")
            // These open the root key.
            .env_remove("VAULT_TOKEN")
            .env_remove("AWS_SECRET_ACCESS_KEY")
            // A backtrace would delay the end of a failed process, and hide its last line, which has the cause.
            .env_remove("RUST_BACKTRACE")
            // Commits memory only when it is used, because the memory limit counts committed memory.
            .env("MIMALLOC_ARENA_EAGER_COMMIT", "0")
            // Keeps signals of a terminal from the process: the node gets them and ends its processes.
            .process_group(0)
            .spawn()
            .map_err(failed)?;
        let engine = (String::new(), String::new());
        let batch_limit = launch.batch_limit;
        let mut process = Self { child, socket, batch_limit, engine, bytes: 0 };
        let load = Load {
            dir: dir.to_string_lossy().into_owned(),
            engine: launch.engine,
            library: launch.library.as_ref().map(|path| path.to_string_lossy().into_owned()),
            batch_bytes: launch.batch_bytes,
        };
        let sent = frame::write(&mut process.socket, &load);
        match sent.and_then(|()| process.answer(LOAD_TIMEOUT)) {
            Ok(Loaded::Ready { engine, engine_version, bytes }) => {
                process.engine = (engine, engine_version);
                process.bytes = bytes;
                Ok(process)
            }
            Ok(Loaded::Refused(why)) => Err(why),
            Err(error) => Err(process.end(&error, LOAD_TIMEOUT)),
        }
    }

    /// Engine and its version.
    #[must_use]
    pub fn engine(&self) -> (&str, &str) {
        (&self.engine.0, &self.engine.1)
    }

    /// Memory of the idle process.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Scores texts: one vector each. Blocks until the scores come or the time of the batch is over.
    pub fn score(&mut self, texts: &[&str]) -> Result<Vec<Vec<f32>>, BatchError> {
        let sent = Batch::write(&mut self.socket, texts);
        match sent.and_then(|()| self.answer::<Scores>(self.batch_limit)) {
            Ok(Ok(scores)) if scores.len() == texts.len() => Ok(scores),
            Ok(Ok(_)) => Err(BatchError::Refused("scores of other documents".to_owned())),
            Ok(Err(why)) => Err(BatchError::Refused(why)),
            Err(error) => Err(BatchError::Ended(self.end(&error, self.batch_limit))),
        }
    }

    fn answer<T: serde::de::DeserializeOwned>(&mut self, limit: Duration) -> io::Result<T> {
        frame::read(&mut Timed::new(&self.socket, limit, || core_wait(self.child.id())))
    }

    /// Ends the process and returns the reason.
    fn end(&mut self, error: &io::Error, limit: Duration) -> String {
        let late = matches!(error.kind(), io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock);
        if late {
            self.kill();
            return format!("hung the model: no answer in {} s", limit.as_secs());
        }
        let until = Instant::now() + STDERR_TIMEOUT;
        let said = self.last_stderr_line(until);
        self.kill();
        let ended = match self.child.wait() {
            Ok(status) => match status.signal() {
                Some(signal) => format!("by signal {signal}"),
                None => format!("with {}", status.code().unwrap_or_default()),
            },
            Err(error) => error.to_string(),
        };
        match said.as_str() {
            "" => format!("ended the model {ended}"),
            said => format!("ended the model {ended}: {said}"),
        }
    }

    /// The last line on stderr of a process that has closed its socket, so it has ended or is about to.
    fn last_stderr_line(&mut self, until: Instant) -> String {
        while Instant::now() < until {
            match self.child.try_wait() {
                Ok(Some(_)) | Err(_) => break,
                Ok(None) => pause(),
            }
        }
        self.kill();
        let mut said = Vec::new();
        if let Some(stderr) = self.child.stderr.take() {
            // The process has ended, so the pipe has all of its output.
            let _ = stderr.take(64 << 10).read_to_end(&mut said);
        }
        let said = String::from_utf8_lossy(&said);
        let line = said.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
        line.trim().chars().take(STDERR_CHARS_MAX).collect()
    }

    fn kill(&mut self) {
        // Fails only if the process has already ended.
        let _ = self.child.kill();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        // Reaped, so that no zombie stays; a killed process ends at once.
        let _ = self.child.wait();
    }
}

#[allow(clippy::disallowed_methods, reason = "a slot's own thread waits for a process that ends")]
fn pause() {
    std::thread::sleep(Duration::from_millis(2));
}
