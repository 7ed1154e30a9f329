//! The log and the traces of a node.
//!
//! Everything of INFO and above goes to `DIR/log/skep.log`, rotated by size and readable by the
//! owner only; stderr carries WARN and above.
//!
//! Lines are written by a thread of their own, so that a slow disk never holds an executor thread.
//! When the thread falls behind by [`LINES_MAX`], lines are dropped and counted, not queued.

mod file;
pub mod trace_context;
pub mod traces;

pub use file::keep_small_on;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};
use tracing_subscriber::filter::{FilterExt as _, filter_fn};
use tracing_subscriber::fmt::{self, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::{SubscriberInitExt as _, TryInitError};
use tracing_subscriber::{EnvFilter, Layer as _};

use self::file::LogFile;

/// Target of the access line. Operators' log filters name it, so it is not the path of this module.
pub const ACCESS_TARGET: &str = "node::http::context";
/// Most lines that wait for the disk.
const LINES_MAX: usize = 16 * 1024;
const LOG_NAME: &str = "skep.log";
/// Bytes that are written at once.
const WRITE_BYTES: usize = 64 << 10;
/// Pause after a write, in which lines gather: otherwise each line would wake the thread and need its own write.
const GATHER: Duration = Duration::from_millis(2);

/// Size of most lines of requests.
const LINE_BYTES: usize = 384;

/// Takes the lines that bypass `tracing`, which would cost more than a tenth of a cached scan.
static LINES: OnceLock<SyncSender<Message>> = OnceLock::new();

/// Format of the lines in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// One JSON object per line.
    #[default]
    Json,
    /// Text for people.
    Pretty,
}

/// Why the log was not opened.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be made.
    #[error("log file {path}: {cause}")]
    File {
        /// Its path.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// `SKEP_LOG` or the setting cannot be read.
    #[error("log.filter or SKEP_LOG: {0}")]
    Filter(#[from] tracing_subscriber::filter::ParseError),
    /// Another subscriber is installed.
    #[error("a log is open already")]
    Installed(#[from] TryInitError),
}

/// Writes the remaining lines when it is dropped. Keep it until the end of `main`.
#[derive(Debug)]
pub struct Guard {
    lines: SyncSender<Message>,
    writer: Option<JoinHandle<()>>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        // A writer that has ended has nothing left to write.
        let _ = self.lines.send(Message::Stop);
        if let Some(writer) = self.writer.take() {
            let _ = writer.join();
        }
    }
}

/// A message to the thread that writes the log file.
enum Message {
    Line(Vec<u8>),
    Stop,
}

/// Opens the log of a node. `filter` is like `RUST_LOG`, e.g. `info,raft=debug`; `ractor` and `ractor_cluster`
/// never log below INFO, because their DEBUG lines have the contents of messages.
pub fn start(data: &Path, format: Format, filter: &str) -> Result<Guard, Error> {
    let directory = data.join("log");
    let path = directory.join(LOG_NAME);
    let file = LogFile::open(&directory, LOG_NAME);
    let file = file.map_err(|cause| Error::File { path: path.clone(), cause })?;
    let (lines, received) = sync_channel(LINES_MAX);
    let thread = std::thread::Builder::new().name("log".to_owned());
    let writer = thread.spawn(move || write(file, &received));
    let writer = writer.map_err(|cause| Error::File { path, cause })?;

    let has_access_lines = admits_access_lines(filter)?;
    let sink = Sink(lines.clone());
    let allowed = EnvFilter::try_new(filter)?.and(filter_fn(discreet));
    let file_layer = match format {
        Format::Json => fmt::layer().json().flatten_event(true).with_writer(sink).boxed(),
        Format::Pretty => fmt::layer().with_ansi(false).with_writer(sink).boxed(),
    };
    let stderr = fmt::layer().with_ansi(false).with_writer(io::stderr).compact();
    tracing_subscriber::registry()
        .with(file_layer.with_filter(allowed))
        .with(stderr.with_filter(LevelFilter::WARN).with_filter(filter_fn(ours)))
        .try_init()?;
    if format == Format::Json && has_access_lines {
        // A second start would have failed above.
        let _ = LINES.set(lines.clone());
    }
    Ok(Guard { lines, writer: Some(writer) })
}

/// Whether a filter lets access lines pass, or why it cannot be read. The installed subscriber cannot be asked: with
/// filters on its layers, `enabled!` is true also for lines that all of them drop.
pub fn admits_access_lines(filter: &str) -> Result<bool, Error> {
    let probe = tracing_subscriber::registry().with(EnvFilter::try_new(filter)?);
    let is_enabled = || tracing::enabled!(target: ACCESS_TARGET, Level::INFO);
    Ok(tracing::subscriber::with_default(probe, is_enabled))
}

/// Writes an access line as JSON; `fields` adds the fields after the message. Returns `false` if the log has another
/// format, is not open, or has a filter against these lines; then the caller must use `tracing`.
pub fn line(message: &str, fields: impl FnOnce(&mut Fields)) -> bool {
    let Some(lines) = LINES.get() else { return false };
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let mut line = Fields(Vec::with_capacity(LINE_BYTES));
    let at = protocol::Time(since.as_millis() as u64);
    // Writing to a `Vec` cannot fail.
    let _ = write!(line.0, r#"{{"timestamp":"{at}"#);
    line.0.pop_if(|last| *last == b'Z');
    let _ = write!(line.0, r#"{:03}Z""#, since.subsec_micros() % 1000);
    line.text("level", "INFO");
    line.text("message", message);
    fields(&mut line);
    line.text("target", ACCESS_TARGET);
    line.0.extend_from_slice(b"}\n");
    send(lines, line.0);
    true
}

/// The fields of a line. Names and values must need no escapes, except the values of [`Fields::any`].
#[derive(Debug)]
pub struct Fields(Vec<u8>);

impl Fields {
    fn name(&mut self, name: &str) {
        [",\"", name, "\":"].into_iter().for_each(|part| self.0.extend_from_slice(part.as_bytes()));
    }

    /// Adds a text of printable characters without quotes.
    pub fn text(&mut self, name: &str, text: &str) {
        self.name(name);
        ["\"", text, "\""].into_iter().for_each(|part| self.0.extend_from_slice(part.as_bytes()));
    }

    /// Adds a value by its text form, under the same condition.
    pub fn shown(&mut self, name: &str, value: impl Display) {
        self.name(name);
        // Writing to a `Vec` cannot fail: here and below.
        let _ = write!(self.0, "\"{value}\"");
    }

    /// Adds a number.
    pub fn number(&mut self, name: &str, value: u64) {
        self.name(name);
        let _ = write!(self.0, "{value}");
    }

    /// Adds any text, such as one that a client has sent.
    pub fn any(&mut self, name: &str, text: &str) {
        self.name(name);
        // A text always has a JSON form.
        let _ = serde_json::to_writer(&mut self.0, text);
    }
}

/// The filter in force: `SKEP_LOG`, else `RUST_LOG`, else the setting.
pub fn filter_from_environment(setting: &str) -> String {
    let set = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    set("SKEP_LOG").or_else(|| set("RUST_LOG")).unwrap_or_else(|| setting.to_owned())
}

fn discreet(metadata: &Metadata<'_>) -> bool {
    // `Level` orders by verbosity: INFO is less than DEBUG.
    !metadata.target().starts_with("ractor") || *metadata.level() <= Level::INFO
}

/// Whether to log a line. openraft warns of each message that a changed vote made void, and `ractor_cluster` of
/// each session that ends. Every start has some of both, and skep logs the relevant events itself.
fn ours(metadata: &Metadata<'_>) -> bool {
    // These report as errors the messages to a replica that has just been stopped.
    if ["openraft::raft::raft_inner", "openraft::core::heartbeat::worker"]
        .contains(&metadata.target())
    {
        return false;
    }
    let theirs = ["openraft", "ractor"].iter().any(|name| metadata.target().starts_with(name));
    !theirs || *metadata.level() <= Level::ERROR
}

fn write(mut file: LogFile, received: &Receiver<Message>) {
    let mut together = Vec::new();
    while let Ok(message) = received.recv() {
        let mut next = Some(message);
        while let Some(message) = next {
            match message {
                Message::Line(line) => together.extend_from_slice(&line),
                Message::Stop => return file.write(&together),
            }
            next = if together.len() < WRITE_BYTES { received.try_recv().ok() } else { None };
        }
        file.write(&together);
        together.clear();
        std::thread::park_timeout(GATHER);
    }
}

fn send(lines: &SyncSender<Message>, line: Vec<u8>) {
    if let Err(TrySendError::Full(lost) | TrySendError::Disconnected(lost)) =
        lines.try_send(Message::Line(line))
        && let Message::Line(line) = lost
    {
        file::note_dropped(&line);
    }
}

/// The writer for `tracing`, which passes lines to the log thread.
struct Sink(SyncSender<Message>);

/// Collects the pieces of one line and sends it when the formatter is done.
struct Line<'s> {
    lines: &'s SyncSender<Message>,
    bytes: Vec<u8>,
}

impl<'s> MakeWriter<'s> for Sink {
    type Writer = Line<'s>;

    fn make_writer(&'s self) -> Line<'s> {
        Line { lines: &self.0, bytes: Vec::with_capacity(256) }
    }
}

impl io::Write for Line<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line<'_> {
    fn drop(&mut self) {
        send(self.lines, std::mem::take(&mut self.bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_decides_on_access_lines() {
        for (filter, expected) in [
            ("info", true),
            ("warn", false),
            ("info,node::http::context=off", false),
            ("warn,node::http=info", true),
        ] {
            assert_eq!(admits_access_lines(filter).unwrap(), expected, "{filter}");
        }
        assert!(admits_access_lines("node=bogus").is_err());
    }

    #[test]
    fn ractor_never_says_more_than_info() {
        let (lines, received) = sync_channel(100);
        let allowed = EnvFilter::new("trace,ractor_cluster::node=trace").and(filter_fn(discreet));
        let layer = fmt::layer().json().with_writer(Sink(lines)).with_filter(allowed);
        let guard = tracing_subscriber::registry().with(layer).set_default();
        tracing::debug!(target: "ractor_cluster::node", "cookie");
        tracing::debug!(target: "ractor", "message");
        tracing::info!(target: "ractor", "actor started");
        tracing::debug!(target: "raft", text = "a\nb\u{1b}[31m", "applied");
        drop(guard);
        let lines: Vec<_> = received
            .try_iter()
            .map(|message| match message {
                Message::Line(line) => String::from_utf8(line).unwrap(),
                Message::Stop => String::new(),
            })
            .collect();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[0].contains("actor started"));
        assert_eq!(lines[1].matches('\n').count(), 1, "one line: {}", lines[1]);
        assert!(!lines[1].contains('\u{1b}'));
    }
}
