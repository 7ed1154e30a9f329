//! Authenticated encryption of values and files, with AES-256-GCM from `ring`.
//!
//! Invariant: a value decrypts only with its key and for the place that it was encrypted for, so a changed or
//! exchanged one is noticed.

pub mod file;
mod key;
mod keyring;

pub use key::{Key, KeyId};
pub use keyring::{Keyring, Undecryptable};
