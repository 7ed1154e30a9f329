//! Damages files of a node.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Log segments of a node, oldest first.
pub fn segments(data: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(data.join("wal"))? {
        found.push(entry?.path());
    }
    found.retain(|path| path.extension().is_some_and(|extension| extension == "seg"));
    found.sort();
    Ok(found)
}

/// Flips one bit in each intact blob that has a text, and returns their number. The node may be running.
pub fn flip_bit_in_blobs(data: &Path, text: &str) -> Result<usize> {
    let found = crate::disk::blobs_with(&data.join("blobs"), text.as_bytes());
    for (path, at) in &found {
        let pack = std::fs::File::options().read(true).write(true).open(path)?;
        let mut byte = [0];
        pack.read_exact_at(&mut byte, *at)?;
        pack.write_all_at(&[byte[0] ^ 1], *at)?;
    }
    Ok(found.len())
}

/// Flips one bit in the middle of the oldest segment. Returns the file and its content before the change.
pub fn flip_bit_in_log(data: &Path) -> Result<(PathBuf, Vec<u8>)> {
    let segment = segments(data)?.into_iter().next().context("the log has no segment")?;
    let before = std::fs::read(&segment)?;
    let end = before.iter().rposition(|&byte| byte != 0).context("the segment is empty")?;
    let mut bytes = before.clone();
    bytes[end / 2] ^= 0x10;
    std::fs::write(&segment, bytes)?;
    Ok((segment, before))
}
