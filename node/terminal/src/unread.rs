//! Reports the parts of an input that were left out.

use client::Unread;

use crate::failure::Failure;
use crate::output::Output;

/// The flag `--strict`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Strict {
    /// Exit with 1 if a part of the input was not read
    #[arg(long, env = "SKEP_STRICT")]
    pub strict: bool,
}

/// Prints unread parts on stderr.
#[derive(Debug, Default)]
pub struct Report {
    /// The parts of the previous document. All rows of a file repeat those of the file.
    previous: Vec<Unread>,
    count: usize,
}

impl Report {
    pub fn print(&mut self, document: &str, unread: &[Unread], output: Output) {
        for Unread { part, reason } in unread.iter().filter(|one| !self.previous.contains(one)) {
            // Names from a file must not control the terminal.
            let line = format!("{document}: not read: {part}: {reason}");
            output.note(&line.replace(char::is_control, " "));
            self.count += 1;
        }
        self.previous = unread.to_vec();
    }

    /// Begins another file, whose parts are printed even if they have the same names.
    pub fn next_file(&mut self) {
        self.previous.clear();
    }

    /// Counts files and rows that were left out as a whole.
    pub fn add(&mut self, count: usize) {
        self.count += count;
    }

    pub fn check(&self, Strict { strict }: Strict) -> Result<(), Failure> {
        match self.count {
            1 if strict => Err(Failure::failed("1 part of the input was not read")),
            count @ 2.. if strict => {
                Err(Failure::failed(format!("{count} parts of the input were not read")))
            }
            _ => Ok(()),
        }
    }
}
