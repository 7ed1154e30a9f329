//! Backups of formats 2 and 3: a file and a list of blobs for each group, and an object for each blob. They are written
//! only while the cluster may have nodes of earlier releases.

pub(crate) mod read;
pub(crate) mod sweep;
pub(crate) mod write;
