//! Failures of the local cluster of `skep dev` and `skep demo`.

use cli::failure::{Exit, Failure};
use launch::LaunchError;

pub(super) fn not_launched(error: LaunchError) -> Failure {
    let exit = match error {
        LaunchError::Client(error) => return error.into(),
        LaunchError::Refused(_) => Exit::Refused,
        LaunchError::TimedOut { .. } => Exit::Unavailable,
        LaunchError::Exited { status, .. } if status.code() == Some(5) => Exit::Refused,
        LaunchError::Exited { .. }
        | LaunchError::File { .. }
        | LaunchError::Spawn { .. }
        | LaunchError::Diverged { .. } => Exit::Failed,
    };
    Failure::new(exit, error.to_string())
}
