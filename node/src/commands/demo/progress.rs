//! Prints the steps of a demonstration: one line each, with a figure, as they happen.

use std::time::{Duration, Instant};

use cli::failure::Failure;
use cli::output::Output;
use serde_json::json;

/// The result of a step, and the figure that shows it.
pub(super) struct StepResult {
    what: String,
    figure: String,
}

impl StepResult {
    pub(super) fn new(what: impl Into<String>, figure: impl Into<String>) -> StepResult {
        StepResult { what: what.into(), figure: figure.into() }
    }
}

/// Prints steps and counts them.
pub(super) struct StepPrinter {
    output: Output,
    steps: u32,
    began: Instant,
}

impl StepPrinter {
    pub(super) fn new(output: Output) -> StepPrinter {
        StepPrinter { output, steps: 0, began: Instant::now() }
    }

    /// Runs one step and prints its line. `name` is shown while it runs, and if it fails.
    pub(super) async fn step(
        &mut self,
        name: &str,
        work: impl Future<Output = Result<StepResult, Failure>>,
    ) -> Result<(), Failure> {
        self.steps += 1;
        let spinner = self.output.spinner(name);
        let began = Instant::now();
        let done = Box::pin(work).await;
        spinner.finish_and_clear();
        match done {
            Ok(result) => self.print(&result.what, &result.figure, began.elapsed(), true),
            Err(failure) => {
                self.print(name, &failure.message, began.elapsed(), false)?;
                Err(failure)
            }
        }
    }

    pub(super) fn output(&self) -> Output {
        self.output
    }

    /// Prints the last line.
    pub(super) fn close(&self) -> Result<(), Failure> {
        let steps = self.steps;
        let took = self.began.elapsed();
        if self.output.is_json() {
            let end = json!({"steps": steps, "ok": true, "seconds": took.as_secs_f64()});
            return Ok(self.output.json(&end)?);
        }
        Ok(self.output.line(&format!("\n{steps} steps in {}: every one held", seconds(took)))?)
    }

    fn print(&self, what: &str, figure: &str, took: Duration, ok: bool) -> Result<(), Failure> {
        let step = self.steps;
        if self.output.is_json() {
            let seconds = took.as_secs_f64();
            let line = json!({
                "step": step, "what": what, "figure": figure, "seconds": seconds, "ok": ok
            });
            return Ok(self.output.json(&line)?);
        }
        let mark = if ok { "ok" } else { "FAILED" };
        Ok(self.output.line(&format!("{step:>2}  {what:<46}  {figure:<58}  {mark}"))?)
    }
}

/// Seconds for people.
pub(super) fn seconds(duration: Duration) -> String {
    format!("{:.2} s", duration.as_secs_f64())
}

/// Milliseconds for people.
pub(super) fn millis(duration: Duration) -> String {
    format!("{:.1} ms", duration.as_secs_f64() * 1_000.0)
}

/// Fails with what was expected unless `holds`.
pub(super) fn expect(holds: bool, expected: impl FnOnce() -> String) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::failed(format!("expected {}", expected()))) }
}
