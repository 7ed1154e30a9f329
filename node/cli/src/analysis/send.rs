//! `skep analysis send`: logs of any size, once or as they grow.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::analyses::NewBatch;
use client::{Client, new_idempotency_key};

use super::log_file::{LastLine, LogFile};
use super::report::{Mode, Report};
use super::sender::{SendError, Sender};
use super::{follow, pipe, zone};
use crate::failure::{Exit, Failure};
use crate::output::Output;

/// A file that is unchanged for this long counts as complete.
const COMPLETE_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub struct SendArgs {
    /// The source, such as the name of the server
    source: String,
    /// Logs, plain or gzip, which are sent oldest first; `-` for stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The type of the analysis; `anomaly` reads JSON Lines, or CSV with a header
    #[arg(
        long = "type",
        env = "SKEP_ANALYSIS_TYPE",
        value_name = "TYPE",
        value_parser = ["threat", "anomaly"],
        default_value = "threat"
    )]
    kind: String,
    /// Keep sending new lines, and print incidents as they change
    #[arg(long, env = "SKEP_FOLLOW")]
    follow: bool,
    /// The zone of times that name none, such as Europe/Berlin or +02:00; by default that of this machine
    #[arg(long, env = "SKEP_ANALYSIS_TIME_ZONE", value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
}

pub(super) async fn run(args: SendArgs, client: Client, output: Output) -> Result<(), Failure> {
    let SendArgs { source, mut files, kind, follow, time_zone } = args;
    let mode = if follow { Mode::Follow } else { Mode::Once };
    let has_pipe = files.iter().any(|path| pipe::is_pipe(path));
    if follow && has_pipe && files.len() > 1 {
        return Err(Failure::new(Exit::Usage, "--follow takes either files or one pipe"));
    }
    check(&files, &kind, mode)?;
    files.sort_by_cached_key(|path| age(path));
    let time_zone = time_zone.or_else(zone::local);
    let template = NewBatch { kind, source, time_zone, ..NewBatch::default() };
    let mut sender = Sender { client, template, report: Report::new(output, mode) };
    if follow {
        // A wrong key or zone must show now, and not with the first line of a quiet log.
        sender.position(new_idempotency_key()).await?;
    }
    if follow && !has_pipe {
        return Box::pin(follow::run(&files, &mut sender)).await;
    }
    let sent = Box::pin(send_all(&files, &mut sender)).await;
    // The source keeps the lines before a failure, so they are reported too.
    if !follow && (sent.is_ok() || sender.report.totals.analyzed > 0) {
        sender.report.print()?;
    }
    if sent.is_ok() && sender.report.has_only_omissions() {
        return Err(crate::input::failure(&files[0], "no line could be analysed"));
    }
    sent
}

/// Refuses unreadable files before anything is billed.
fn check(files: &[PathBuf], kind: &str, mode: Mode) -> Result<(), Failure> {
    for path in files.iter().filter(|path| !pipe::is_pipe(path)) {
        let Err(error) = LogFile::open(path, kind) else { continue };
        if mode == Mode::Once || error.kind() != io::ErrorKind::NotFound {
            return Err(SendError::Read(error).into_failure(path));
        }
    }
    Ok(())
}

/// Sorts oldest first. The number of a rotation comes before the time of a file, which copying changes.
fn age(path: &Path) -> impl Ord + use<> {
    let name = path.to_string_lossy();
    let suffix = name.trim_end_matches(".gz").rsplit_once('.').map(|(_, suffix)| suffix);
    let rotation = suffix.and_then(|suffix| suffix.parse::<u8>().ok());
    let modified = fs::metadata(path).and_then(|found| found.modified()).ok();
    (pipe::is_pipe(path), Reverse(rotation), modified)
}

async fn send_all(files: &[PathBuf], sender: &mut Sender) -> Result<(), Failure> {
    for path in files {
        send_one(path, sender).await.map_err(|error| error.into_failure(path))?;
    }
    Ok(())
}

async fn send_one(path: &Path, sender: &mut Sender) -> Result<(), SendError> {
    if pipe::is_pipe(path) {
        return pipe::send(path, sender).await;
    }
    let mut log = LogFile::open(path, &sender.template.kind)?;
    let last = last_line(path, sender.report.output).await?;
    log.send(sender, last).await
}

/// Half a line would count as sent, and its rest would never be analysed.
async fn last_line(path: &Path, output: Output) -> io::Result<LastLine> {
    let file = File::open(path)?;
    let before = file.metadata()?;
    let mut last_byte = [0];
    let count = file.read_at(&mut last_byte, before.len().saturating_sub(1))?;
    if count == 0 || last_byte[0] == b'\n' {
        return Ok(LastLine::Hold);
    }
    let quiet = before.modified()?.elapsed().unwrap_or_default();
    tokio::time::sleep(COMPLETE_AFTER.saturating_sub(quiet)).await;
    if file.metadata()?.len() == before.len() {
        return Ok(LastLine::Send);
    }
    output.note(&format!(
        "{}: still growing; an unfinished line waits for the next run",
        path.display()
    ));
    Ok(LastLine::Hold)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_files_come_first_and_stdin_last() {
        let mut names = ["-", "a.log", "a.log.1", "a.log.10.gz", "a.log.2.gz"];
        names.sort_by_key(|name| age(Path::new(name)));
        assert_eq!(names, ["a.log.10.gz", "a.log.2.gz", "a.log.1", "a.log", "-"]);
    }
}
