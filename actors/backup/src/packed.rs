//! Backups of format 4. The rows of a state are cut into chunks; chunks and blobs are the items of packs; and the
//! catalog of a backup names its packs, most of which earlier backups have written.

pub(crate) mod catalog;
mod chunks;
pub(crate) mod pack;
mod packer;
pub(crate) mod read;
pub(crate) mod reusable;
pub(crate) mod write;
