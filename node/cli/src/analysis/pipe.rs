//! Sends stdin or a named pipe. A pipe cannot be read again, so each run is a new log.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use client::analyses::LogPosition;
use client::new_idempotency_key;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::lines::{Line, Lines};
use super::rows::Rows;
use super::sender::{Batch, SendError, Sender};
use crate::input;

/// Counts from the first line of a batch, so that a steady trickle is sent too.
const FLUSH_AFTER: Duration = Duration::from_secs(1);
const QUEUED_LINES_MAX: usize = 256;

pub(super) fn is_pipe(path: &Path) -> bool {
    path == Path::new("-")
        || fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir())
}

pub(super) async fn send(path: &Path, sender: &mut Sender) -> Result<(), SendError> {
    let name = input::name(path).to_string();
    let (queue, mut lines) = mpsc::channel(QUEUED_LINES_MAX);
    let owned = path.to_owned();
    // A blocking task of the runtime would keep the process alive while the pipe is quiet.
    let reader = std::thread::spawn(move || read(&owned, &queue));
    let mut rows = Rows::new(&sender.template.kind);
    let mut position = new_log();
    while let Some(first) = lines.recv().await {
        let mut batch = Batch::at(position.offset);
        batch.push(&first, &mut rows);
        let deadline = Instant::now() + FLUSH_AFTER;
        while !batch.is_full()
            && let Ok(Some(line)) = timeout_at(deadline, lines.recv()).await
        {
            batch.push(&line, &mut rows);
        }
        match sender.send(&name, &mut position, &batch).await {
            Err(error) if error.is_gap() => {
                sender.report.output.note(&format!("{name}: the source has lost earlier lines"));
                position = new_log();
                batch.offset = 0;
                sender.send(&name, &mut position, &batch).await?;
            }
            result => result?,
        }
    }
    reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(SendError::Read)
}

fn new_log() -> LogPosition {
    LogPosition { id: new_idempotency_key(), offset: 0 }
}

fn read(path: &Path, queue: &mpsc::Sender<Line>) -> io::Result<()> {
    let mut lines = if path == Path::new("-") {
        Lines::new(io::stdin())?
    } else {
        Lines::new(File::open(path)?)?
    };
    while let Some(line) = lines.read()? {
        if queue.blocking_send(line).is_err() {
            return Ok(());
        }
    }
    if let Some(line) = lines.take_partial() {
        // The receiver is gone only after a failure, which it reports itself.
        let _ = queue.blocking_send(line);
    }
    Ok(())
}
