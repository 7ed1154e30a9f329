//! Failures of commands: an exit code that scripts can tell apart, one line, and a hint.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use client::ClientError;

use crate::plain::plain;

pub mod hints;

/// The exit codes of `skep`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Ok = 0,
    Failed = 1,
    Usage = 2,
    Authentication = 3,
    NotFound = 4,
    /// A conflict, or a refusal to start.
    Refused = 5,
    Limited = 6,
    Unavailable = 7,
    /// An input file has no readable text.
    NotText = 8,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// The failure of a command.
#[derive(Debug)]
pub struct Failure {
    pub exit: Exit,
    /// One line; empty if there is nothing to report.
    pub message: String,
    /// The next thing to try. A second line is a command.
    pub hint: Option<String>,
}

impl Failure {
    pub fn new(exit: Exit, message: impl Into<String>) -> Failure {
        Failure { exit, message: message.into(), hint: None }
    }

    /// A plain failure: exit code 1.
    pub fn failed(message: impl Into<String>) -> Failure {
        Failure::new(Exit::Failed, message)
    }

    /// A file or directory cannot be read or written.
    pub fn of_file(path: &Path, error: &io::Error) -> Failure {
        Failure::failed(format!("{}: {error}", path.display()))
    }

    pub fn with_hint(self, hint: impl Into<String>) -> Failure {
        Failure { hint: Some(hint.into()), ..self }
    }

    /// Prints the failure on stderr and returns its exit code.
    #[expect(clippy::print_stderr, reason = "this is where the command line reports errors")]
    pub fn report(&self) -> ExitCode {
        if !self.message.is_empty() {
            eprintln!("skep: {}", plain(&self.message).replace('\n', " "));
        }
        if let Some(hint) = &self.hint {
            eprintln!("  {}", hint.replace('\n', "\n    "));
        }
        self.exit.into()
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let exit = match &error {
            ClientError::Problem(problem) => exit_of(problem.status),
            ClientError::Transport { .. } => Exit::Unavailable,
            ClientError::Decode { .. } | ClientError::TooLarge { .. } => Exit::Failed,
            ClientError::Setup(_) => Exit::Usage,
        };
        let hint = hints::of(&error);
        Failure { exit, message: error.to_string(), hint }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        if error.kind() == io::ErrorKind::BrokenPipe {
            // The reader has closed the pipe (`skep job list | head -1`); nothing failed.
            return Failure::new(Exit::Ok, "");
        }
        Failure::failed(error.to_string())
    }
}

fn exit_of(status: u16) -> Exit {
    match status {
        401 | 403 => Exit::Authentication,
        404 | 410 => Exit::NotFound,
        409 | 412 | 428 => Exit::Refused,
        402 | 429 => Exit::Limited,
        502..=504 | 507 => Exit::Unavailable,
        _ => Exit::Failed,
    }
}
