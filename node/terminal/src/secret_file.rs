//! A new file for a key or a token that the cluster shows once.
//!
//! Invariants: no file is overwritten, and the file exists before the secret is requested, so that a wrong path costs
//! no secret.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crate::failure::{Exit, Failure};

/// A file that only its owner can read. It is removed again unless the secret is written.
#[derive(Debug)]
pub struct SecretFile<'a> {
    path: &'a Path,
    file: File,
    is_written: bool,
}

impl<'a> SecretFile<'a> {
    /// Creates the file. If it exists, the refusal has the hint `if_exists`.
    pub fn create(path: &'a Path, if_exists: String) -> Result<Self, Failure> {
        match OpenOptions::new().create_new(true).write(true).mode(0o600).open(path) {
            Ok(file) => Ok(Self { path, file, is_written: false }),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                let message = format!("{}: the file exists and is not overwritten", path.display());
                Err(Failure::new(Exit::Refused, message).with_hint(if_exists))
            }
            Err(error) => Err(Failure::of_file(path, &error)),
        }
    }

    /// Writes the secret as one line, and returns when it is on the disk.
    pub fn write(mut self, secret: &str) -> Result<(), Failure> {
        let written = writeln!(self.file, "{secret}").and_then(|()| self.file.sync_all());
        self.is_written = written.is_ok();
        written.map_err(|error| Failure::of_file(self.path, &error))
    }
}

impl Drop for SecretFile<'_> {
    fn drop(&mut self) {
        if !self.is_written {
            // The next attempt reports a file that stays.
            let _ = fs::remove_file(self.path);
        }
    }
}
