//! The shared parts of all commands: the global flags, the files that they read, their output, and their failures.

mod context;
pub mod failure;
pub mod input;
pub mod output;
pub mod plain;
pub mod secret_file;
pub mod shell;
pub mod unread;

pub use context::{Context, Global, NODE};
