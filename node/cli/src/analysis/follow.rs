//! Follows paths through the rotations of their files.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use super::growing::TRUNCATED;
use super::log_file::{LastLine, LogFile};
use super::sender::{SendError, Sender};
use crate::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A program writes to its renamed log until it gets the signal to open the new one.
const ROTATED_QUIET: Duration = Duration::from_secs(300);
const ROTATED_MAX: usize = 8;
/// Fewer bytes do not show the encoding.
const FILE_BYTES_MIN: u64 = 4;

pub(super) async fn run(paths: &[PathBuf], sender: &mut Sender) -> Result<(), Failure> {
    let mut followers: Vec<_> = paths.iter().map(|path| Follower::new(path)).collect();
    loop {
        let had_lines = sender.report.totals.analyzed > 0;
        for follower in &mut followers {
            match follower.poll(sender).await {
                Ok(()) => follower.last_error = None,
                Err(SendError::Read(error)) => follower.note(&error, sender),
                Err(error) => return Err(error.into_failure(follower.path)),
            }
        }
        if !had_lines && sender.report.totals.analyzed > 0 {
            sender.report.warn_of_unknown_format();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

struct Follower<'a> {
    path: &'a Path,
    current: Option<LogFile>,
    rotated: Vec<Rotated>,
    last_error: Option<io::ErrorKind>,
}

struct Rotated {
    log: LogFile,
    grown_at: Instant,
}

impl<'a> Follower<'a> {
    fn new(path: &'a Path) -> Self {
        Self { path, current: None, rotated: Vec::new(), last_error: None }
    }

    async fn poll(&mut self, sender: &mut Sender) -> Result<(), SendError> {
        if let Some(log) = self.current.take_if(|log| !log.is_at(self.path)) {
            self.rotated.push(Rotated { log, grown_at: Instant::now() });
        }
        self.drain_rotated(sender).await?;
        let mut log = match self.current.take() {
            Some(log) => log,
            None if fs::metadata(self.path)?.len() < FILE_BYTES_MIN => return Ok(()),
            None => LogFile::open(self.path, &sender.template.kind)?,
        };
        match log.send(sender, LastLine::Hold).await {
            Ok(()) => self.current = Some(log),
            Err(SendError::Read(error)) if error.kind() == TRUNCATED => {
                self.drain_copy(&log, sender).await?
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn drain_rotated(&mut self, sender: &mut Sender) -> Result<(), SendError> {
        for _ in 0..self.rotated.len() {
            let Rotated { mut log, mut grown_at } = self.rotated.remove(0);
            let before = log.lines_read;
            log.send(sender, LastLine::Hold).await?;
            if log.lines_read > before {
                grown_at = Instant::now();
            }
            if grown_at.elapsed() < ROTATED_QUIET && self.rotated.len() < ROTATED_MAX {
                self.rotated.push(Rotated { log, grown_at });
            } else {
                log.send(sender, LastLine::Send).await?;
            }
        }
        Ok(())
    }

    /// The lines between the last poll and a truncation are only in the copy, such as `auth.log.1`.
    async fn drain_copy(&self, truncated: &LogFile, sender: &mut Sender) -> Result<(), SendError> {
        let path = fs::canonicalize(self.path)?;
        let Some(folder) = path.parent() else { return Ok(()) };
        let stem = path.file_stem().unwrap_or_default().as_encoded_bytes();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let copy = entry.path();
            let is_sibling = copy != path && entry.file_name().as_encoded_bytes().starts_with(stem);
            if is_sibling && copy.is_file() && truncated.has_copy_at(&copy, &sender.template.kind) {
                let mut log = LogFile::open(&copy, &sender.template.kind)?;
                log.send(sender, LastLine::Send).await?;
            }
        }
        Ok(())
    }

    fn note(&mut self, error: &io::Error, sender: &Sender) {
        if self.last_error.replace(error.kind()) != Some(error.kind()) {
            sender.report.output.note(&format!("{}: {error}; waiting for it", self.path.display()));
        }
    }
}
