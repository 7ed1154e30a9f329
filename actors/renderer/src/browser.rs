//! The processes of one Chromium, with a profile that is deleted with them.

use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use tempfile::TempDir;
use tokio::net::UnixStream;
use tokio::process::{Child, Command};

use crate::channel::{Channel, PAGE_BYTES_MAX};

const MEMORY_INTERVAL: Duration = Duration::from_millis(200);
/// Chromium expects its pipe as the descriptors 3 and 4, which safe Rust cannot pass.
const WITH_PIPE: &str = r#"exec "$@" 3<&0 4<&0 </dev/null"#;
const WITHOUT_NETWORK: [&str; 4] = ["unshare", "--map-current-user", "--net", "--"];
const FLAGS: &[&str] = &[
    "--headless",
    "--remote-debugging-pipe",
    "--no-first-run",
    "--no-startup-window",
    "--disable-gpu",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-extensions",
    "--disable-sync",
    // A second barrier behind the namespace: no host resolves, not even an address or the proxy.
    "--host-resolver-rules=MAP * ~NOTFOUND",
    "--proxy-server=http://proxy.invalid",
    "--proxy-bypass-list=<-loopback>",
    "--webrtc-ip-handling-policy=disable_non_proxied_udp",
];

/// How the service runs its browsers.
#[derive(Clone, Debug)]
pub struct Settings {
    pub chromium: PathBuf,
    /// For one page, from the moment that its browser is ready.
    pub time_limit: Duration,
    pub memory_mib: u32,
    pub has_network_namespace: bool,
    /// Chromium's own sandbox. Root never has it, because Chromium would not start.
    pub has_sandbox: bool,
}

/// Dropping it kills its process group.
#[derive(Debug)]
pub(crate) struct Browser {
    group: Pid,
    /// Not reaped before the kill, so that no other process can have the id of the group.
    _child: Child,
}

/// A folder for the files of one browser.
pub(crate) fn new_profile() -> io::Result<TempDir> {
    let private = fs::Permissions::from_mode(0o700);
    tempfile::Builder::new().prefix("skep-render").permissions(private).tempdir()
}

impl Browser {
    /// Starts a browser, and returns it with its debugging pipe.
    pub(crate) fn start(
        settings: &Settings,
        profile: &Path,
        errors: Stdio,
    ) -> io::Result<(Self, Channel)> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let pipe = Channel::new(UnixStream::from_std(ours)?, PAGE_BYTES_MAX);
        let mut command = Command::new("sh");
        command.args(["-c", WITH_PIPE, "sh"]);
        if settings.has_network_namespace {
            command.args(WITHOUT_NETWORK);
        }
        command.arg(&settings.chromium).args(FLAGS);
        command.arg(format!("--user-data-dir={}", profile.display()));
        if !settings.has_sandbox || geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        command.env_clear().env("HOME", profile).env("TMPDIR", profile);
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).stderr(errors);
        let child = command.process_group(0).spawn()?;
        let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok((Self { group: group.ok_or(io::ErrorKind::NotFound)?, _child: child }, pipe))
    }

    /// Returns when the processes use more than this. An rlimit cannot do it: V8 reserves terabytes of addresses.
    pub(crate) async fn exceeds_memory(&self, limit_mib: u32) {
        let group = self.group;
        loop {
            tokio::time::sleep(MEMORY_INTERVAL).await;
            let used = tokio::task::spawn_blocking(move || group_kib(group)).await;
            if used.is_ok_and(|kib| kib > u64::from(limit_mib) << 10) {
                return;
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The processes may have ended already.
        let _ = kill_process_group(self.group, Signal::KILL);
    }
}

fn group_kib(group: Pid) -> u64 {
    let group = u64::from(group.as_raw_pid().cast_unsigned());
    let mut kib = 0;
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let status = fs::read_to_string(process.path().join("status")).unwrap_or_default();
        if number(&status, "NSpgid:") == Some(group) {
            for name in ["RssAnon:", "RssShmem:", "VmSwap:"] {
                kib += number(&status, name).unwrap_or(0);
            }
        }
    }
    kib
}

fn number(status: &str, name: &str) -> Option<u64> {
    let values = status.lines().find_map(|line| line.strip_prefix(name))?;
    values.split_whitespace().next()?.parse().ok()
}
