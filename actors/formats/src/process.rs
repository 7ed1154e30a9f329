//! A parser process, as its parent sees it. Invariant: whatever a file does to the process, the caller gets an error
//! with the cause within the time limit, and the next file gets a sound process.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufReader, Read as _};
use std::ops::ControlFlow;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use encryption::Key;
use rustix::process::{Pid, Signal, kill_process_group};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::{ReadError, shortened};
use crate::frame;
use crate::ocr::{Recognition, Tesseract};
use crate::sink::{Item, Options};

/// The subcommand of this binary that calls [`run`](crate::worker::run).
pub const SUBCOMMAND: &str = "parser-worker";
/// A process that has used more memory is replaced, because its allocator keeps much of it.
const REUSED_BYTES_MAX: u64 = 128 << 20;
/// Time on the clock for each second of CPU time: the process has a lower priority than the node.
const WALL_FACTOR: u64 = 3;
/// CPU time for a page of any size, because a client waits for it.
const PAGE_CPU_S: u64 = 8;
/// Limits of an export. Its work depends on the texts as much as on the file.
const EXPORT_CPU_S: u64 = 20;
const EXPORT_MEMORY_MIB: u64 = 1024;
/// Limits for drawing a page, and again for the program that reads it.
const PICTURE_CPU_S: u64 = 40;
const PICTURE_MEMORY_MIB: u64 = 1024;
/// A file earns a second of CPU time with so much text, so that a data set is read however well it is packed.
const TEXT_BYTES_PER_CPU_S: u64 = 8 << 20;
/// Text earns time up to this multiple of the file's size, so that a small hostile file earns little.
const EARNING_FACTOR: u64 = 1_000;
const EARNING_BYTES_MAX: u64 = 4 << 30;

/// The work that a parser process does with a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Sends each [`Item`], and ends with `()`.
    Documents(Options),
    /// Ends with a [`Page`](crate::page::Page).
    Page { media_type: String, options: crate::page::Options },
    /// Ends with an [`Exported`](crate::export::Exported). The file is the original, or empty.
    Export(crate::export::Export),
    /// Ends with a [`Received`](crate::export::Received). The body is our file, then theirs.
    Receive(crate::export::Receive),
    /// Ends with the text of a comparison in which only these changes are accepted.
    Settle(BTreeSet<u32>),
    /// Ends with each [`Part`](crate::export::Part) of this text that a file with tracked changes edits without a mark.
    Untracked(String),
    /// Ends with the [`Recognition`] of a page, which counts from 1.
    Ocr { tesseract: Tesseract, page: u32 },
    /// Ends with a page as a [`Png`](crate::picture::Png), or with `None` if the file has no such page.
    Picture { page: u32 },
}

/// The content of a file.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    Bytes(&'a [u8]),
    /// A regular file, which the process opens itself. Only for [`Request::Documents`].
    Path(&'a Path),
    /// The same for an encrypted file. Its key goes to the process through the socket.
    Encrypted {
        path: &'a Path,
        key: &'a Key,
    },
}

/// The memory and CPU time for one request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Limits {
    pub(crate) memory_mib: u64,
    pub(crate) cpu_s: u64,
    text_bytes: u64,
    earning_bytes: u64,
}

impl Limits {
    /// Limits grow with the file, so that a small hostile file costs little and a large book can be read.
    fn of(bytes: u64) -> Self {
        let mib = bytes >> 20;
        Self {
            memory_mib: (160 + 16 * mib).min(1024),
            cpu_s: (10 + 2 * mib).min(60),
            text_bytes: 0,
            earning_bytes: bytes.saturating_mul(EARNING_FACTOR).min(EARNING_BYTES_MAX),
        }
    }

    /// Counts the text of a document, and returns the seconds that it adds to the limit.
    pub(crate) fn earn(&mut self, text_bytes: usize) -> u64 {
        let before_s = self.text_bytes / TEXT_BYTES_PER_CPU_S;
        self.text_bytes = (self.text_bytes + text_bytes as u64).min(self.earning_bytes);
        let earned_s = self.text_bytes / TEXT_BYTES_PER_CPU_S - before_s;
        self.cpu_s += earned_s;
        earned_s
    }
}

/// Head of a message to the process. Without a path, the body is the file.
#[derive(Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) request: Request,
    pub(crate) path: Option<OsString>,
    /// The key of the file at the path, if it is encrypted.
    pub(crate) key: Option<[u8; 32]>,
    pub(crate) limits: Limits,
}

/// Head of a message of the process. The body is the text of a document.
#[derive(Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "nearly all replies are items")]
pub(crate) enum Reply<T> {
    Item(Item),
    End(Result<T, ReadError>),
}

/// Reads one file at a time. Its process starts with the first file, and ends when this is dropped.
#[derive(Debug, Default)]
pub struct Parser {
    process: Option<Process>,
}

impl Parser {
    /// Reads one scanned page of a PDF or a picture. It fails only if another attempt may succeed.
    pub fn read_page(
        &mut self,
        tesseract: &Tesseract,
        file: &[u8],
        page: u32,
    ) -> Result<Recognition, ReadError> {
        let request = Request::Ocr { tesseract: tesseract.clone(), page };
        match self.call(request, Source::Bytes(file), &mut |_| ControlFlow::Continue(())) {
            Err(error) if !matches!(error, ReadError::Unavailable(_)) => {
                Ok(Recognition::Unread(format!("OCR has failed: {error}")))
            }
            outcome => outcome,
        }
    }

    /// Blocks until the request has ended, or `each` breaks it off. Time in `each` does not count for the limit.
    pub fn call<T: DeserializeOwned>(
        &mut self,
        request: Request,
        source: Source<'_>,
        each: &mut dyn FnMut(Item) -> ControlFlow<()>,
    ) -> Result<T, ReadError> {
        let (path, body, bytes) = match source {
            Source::Bytes(bytes) => (None, bytes, bytes.len() as u64),
            Source::Path(path) | Source::Encrypted { path, .. } => {
                (Some(path.into()), &[][..], path.metadata()?.len())
            }
        };
        let key = match source {
            Source::Encrypted { key, .. } => Some(key.to_bytes()),
            Source::Bytes(_) | Source::Path(_) => None,
        };
        let mut limits = Limits::of(bytes);
        if matches!(request, Request::Page { .. }) {
            limits.cpu_s = PAGE_CPU_S;
        }
        if matches!(
            request,
            Request::Export(_) | Request::Receive(_) | Request::Settle(_) | Request::Untracked(_)
        ) {
            limits.cpu_s = EXPORT_CPU_S;
            limits.memory_mib = EXPORT_MEMORY_MIB;
        }
        if matches!(request, Request::Ocr { .. } | Request::Picture { .. }) {
            limits.cpu_s = PICTURE_CPU_S;
            limits.memory_mib = PICTURE_MEMORY_MIB;
        }
        let mut call = Call { request, path, key, limits };
        self.process.take_if(|process| !matches!(process.child.try_wait(), Ok(None)));
        let mut process = self.process.take().map_or_else(Process::start, Ok)?;
        let outcome = process
            .call(&mut call, body, each)
            .map_err(|error| process.end(&error, call.limits))?;
        if memory(process.child.id(), "VmHWM:").is_ok_and(|peak| peak <= REUSED_BYTES_MAX) {
            self.process = Some(process);
        }
        outcome
    }
}

/// A running parser process and the connection to it.
#[derive(Debug)]
struct Process {
    child: Child,
    socket: BufReader<UnixStream>,
}

impl Process {
    fn start() -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        // The binary of this process, even if its file was replaced.
        let mut command = Command::new("/proc/self/exe");
        command.arg(SUBCOMMAND).process_group(0);
        command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).stderr(Stdio::piped());
        // The environment may have secrets. The limit counts committed memory, so it is committed only when used.
        command
            .env_clear()
            .envs([("MIMALLOC_ARENA_EAGER_COMMIT", "0"), ("TOKIO_WORKER_THREADS", "1")]);
        Ok(Self { child: command.spawn()?, socket: BufReader::new(socket) })
    }

    fn call<T: DeserializeOwned>(
        &mut self,
        call: &mut Call,
        body: &[u8],
        each: &mut dyn FnMut(Item) -> ControlFlow<()>,
    ) -> io::Result<Result<T, ReadError>> {
        let mut left = Duration::from_secs(call.limits.cpu_s * WALL_FACTOR);
        self.socket.get_ref().set_write_timeout(Some(left))?;
        frame::write(self.socket.get_mut(), call, body)?;
        while !left.is_zero() {
            self.socket.get_ref().set_read_timeout(Some(left))?;
            let began = Instant::now();
            let (mut item, text) = match frame::read(&mut self.socket)? {
                (Reply::Item(item), text) => (item, text),
                (Reply::End(outcome), _) => return Ok(outcome),
            };
            left = left.saturating_sub(began.elapsed());
            left += Duration::from_secs(call.limits.earn(text.len()) * WALL_FACTOR);
            if let Item::Document(document) = &mut item {
                document.text = String::from_utf8(text).map_err(io::Error::other)?;
            }
            if each(item).is_break() {
                return Err(io::ErrorKind::Interrupted.into());
            }
        }
        Err(io::ErrorKind::WouldBlock.into())
    }

    /// Ends a process that did not answer, and finds the cause.
    fn end(&mut self, error: &io::Error, limits: Limits) -> ReadError {
        let signal = self.kill();
        let mut output = Vec::new();
        if let Some(stderr) = self.child.stderr.take() {
            // Without the output, the cause is only less exact.
            let _ = stderr.take(4096).read_to_end(&mut output);
        }
        let output = String::from_utf8_lossy(&output);
        if error.kind() == io::ErrorKind::WouldBlock {
            ReadError::Time(limits.cpu_s * WALL_FACTOR)
        } else if signal == Some(Signal::XCPU.as_raw()) {
            ReadError::Time(limits.cpu_s)
        } else if signal == Some(Signal::TERM.as_raw()) {
            ReadError::Unavailable("its process was stopped".to_owned())
        } else if output.contains("memory allocation") {
            ReadError::Memory(limits.memory_mib)
        } else if output.contains("stack overflow") {
            ReadError::TooDeep
        } else if output.is_empty() {
            ReadError::Crashed(format!(
                "its process ended with signal {}",
                signal.unwrap_or_default()
            ))
        } else {
            ReadError::Crashed(shortened(output.trim()))
        }
    }

    /// Returns the signal that ended the process.
    fn kill(&mut self) -> Option<i32> {
        // The group also has the program for OCR. Until the process is awaited, no other can have its number.
        if matches!(self.child.try_wait(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
        self.child.kill().and_then(|()| self.child.wait()).ok()?.signal()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A figure of a process in bytes, by its name in `/proc/PID/status`.
pub fn memory(pid: u32, name: &str) -> io::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status
        .split_once(name)
        .and_then(|(_, rest)| rest.split_whitespace().next()?.parse::<u64>().ok());
    Ok(kib.ok_or(io::ErrorKind::NotFound)? << 10)
}
