//! Reports a check that a test cannot run on this machine. `.ci/run` collects these lines.

use std::io::Write as _;

/// Prints `SKIPPED: what: reason`. Not with `eprintln!`, whose output the test runner hides if the test passes.
pub fn skipped(what: &str, reason: &str) {
    let line = format!("SKIPPED: {what}: {}\n", reason.replace('\n', " "));
    std::io::stderr().write_all(line.as_bytes()).expect("stderr can be written");
}
