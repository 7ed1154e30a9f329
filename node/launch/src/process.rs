//! A node as a process of the operating system, started here or found running.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, kill_process, test_kill_process, waitpid};
use tokio::process::Command;
use tokio::sync::watch;

use crate::poll::{Probe, until};
use crate::{LaunchError, Spec};

/// Bytes from the end of stderr: enough for a refusal or a panic.
const STDERR_TAIL: usize = 2_000;

/// The process of a node. Dropping the handle does not end the process.
#[derive(Debug)]
pub struct Process {
    pid: Pid,
    data: PathBuf,
    stderr: PathBuf,
    /// Receives the exit status; `None` if the process is not a child of this one.
    exit: Option<watch::Receiver<Option<ExitStatus>>>,
}

impl Process {
    /// Starts `command` with its output going to the file `stderr`.
    pub(super) fn spawn(
        command: &[String],
        variables: &[(String, String)],
        data: &Path,
        stderr: &Path,
        spec: &Spec,
    ) -> Result<Process, LaunchError> {
        let log = OpenOptions::new().create(true).append(true).mode(0o600).open(stderr);
        let log = log.map_err(|source| LaunchError::file("cannot write", stderr, source))?;
        let (binary, arguments) = command.split_first().ok_or_else(no_command)?;
        let failed = |source| LaunchError::Spawn { binary: binary.into(), source };
        let mut child = Command::new(binary);
        child.args(arguments).stdin(Stdio::null());
        child.stdout(Stdio::from(log.try_clone().map_err(failed)?)).stderr(Stdio::from(log));
        for name in spec.flag_variables.iter().map(String::as_str).chain(config::WITHOUT_FLAG) {
            child.env_remove(name);
        }
        child.envs(variables.iter().map(|(name, value)| (name, value)));
        if spec.own_groups {
            // Ctrl+C at the terminal must reach only the launcher, which stops its nodes in order.
            child.process_group(0);
        }
        let mut child = child.spawn().map_err(failed)?;
        let raw = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        let pid = raw.ok_or_else(|| failed(io::Error::other("it ended at once")))?;
        let (ended, exit) = watch::channel(None);
        tokio::spawn(async move {
            if let Ok(status) = child.wait().await {
                ended.send_replace(Some(status));
            }
        });
        Ok(Process { pid, data: data.to_owned(), stderr: stderr.to_owned(), exit: Some(exit) })
    }

    /// Finds the running process that serves `data`, through `/proc`.
    pub(super) fn find(data: &Path, stderr: &Path) -> Option<Process> {
        let entries = fs::read_dir("/proc").ok()?;
        let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        let pid = pids.filter_map(Pid::from_raw).find(|pid| serves(*pid, data))?;
        Some(Process { pid, data: data.to_owned(), stderr: stderr.to_owned(), exit: None })
    }

    pub fn pid(&self) -> u32 {
        self.pid.as_raw_nonzero().get().unsigned_abs()
    }

    pub fn is_alive(&self) -> bool {
        match &self.exit {
            Some(exit) => exit.borrow().is_none(),
            None => test_kill_process(self.pid).is_ok() && serves(self.pid, &self.data),
        }
    }

    /// Exit status, if the process has ended and was a child of this one.
    pub fn exit_status(&self) -> Option<ExitStatus> {
        self.exit.as_ref().and_then(|exit| *exit.borrow())
    }

    /// SIGKILL: the process gets no chance to tidy up.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    /// SIGSTOP: pauses the process until it is thawed.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    /// Whether the process is paused, by whatever sent the signal.
    pub fn is_frozen(&self) -> bool {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.pid())).unwrap_or_default();
        // The state follows the name, which is in brackets and may hold anything.
        stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('T'))
    }

    /// SIGCONT after [`Self::freeze`].
    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    /// Blocks until a killed child is gone; for `Drop`, which cannot await.
    pub(super) fn reap(&self) {
        if self.exit.is_some() && self.is_alive() {
            // The runtime may have reaped it first, which is just as good.
            let _ = waitpid(Some(self.pid), WaitOptions::empty());
        }
    }

    /// SIGTERM, a bounded wait, then SIGKILL. Gives the exit status of a child.
    pub async fn stop(&self, grace: Duration) -> Result<Option<ExitStatus>, LaunchError> {
        self.signal(Signal::TERM);
        if self.gone(grace).await.is_err() {
            self.kill();
            self.gone(grace).await?;
        }
        Ok(self.exit_status())
    }

    /// Waits until the process is gone.
    pub async fn gone(&self, within: Duration) -> Result<(), LaunchError> {
        until("the end of a node", within, async || {
            let alive = self.is_alive();
            let pid = self.pid();
            Ok(if alive { Probe::NotYet(format!("pid {pid} runs")) } else { Probe::Done(()) })
        })
        .await
    }

    /// The end of its stderr, on one line.
    pub(super) fn last_stderr_line(&self) -> String {
        let text = fs::read(&self.stderr).unwrap_or_default();
        let tail = &text[text.len().saturating_sub(STDERR_TAIL)..];
        let text = String::from_utf8_lossy(tail);
        let lines = text.lines().rev().filter(|line| !line.trim().is_empty());
        lines.take(1).map(str::trim).collect()
    }

    fn signal(&self, signal: Signal) {
        if self.is_alive() {
            // It may end between the check and the signal; then there is nothing left to do.
            let _ = kill_process(self.pid, signal);
        }
    }
}

/// Whether a process serves `data`. A zombie does not, because its command line is empty.
fn serves(pid: Pid, data: &Path) -> bool {
    let path = format!("/proc/{}/cmdline", pid.as_raw_nonzero());
    let Ok(bytes) = fs::read(path) else { return false };
    let mut arguments = bytes.split(|byte| *byte == 0);
    let is_serve = arguments.clone().nth(1) == Some(b"serve");
    let data = data.as_os_str().as_encoded_bytes();
    is_serve && arguments.any(|argument| argument == data)
}

fn no_command() -> LaunchError {
    LaunchError::Refused("a node has no command".to_owned())
}
