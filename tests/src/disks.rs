//! Small file systems in memory for the data directories of nodes, so that a test can fill a disk.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

/// The file with which [`SmallDisk::fill`] takes the free space.
const FILLER: &str = "filler";

/// A mounted tmpfs. Dropping it unmounts it, also while a node still uses it.
#[derive(Debug)]
pub struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    /// Mounts a disk at a directory, which is created if it is missing. Fails where mounting is not allowed.
    pub fn mount(path: &Path, mib: u64) -> Result<Self> {
        fs::create_dir_all(path)?;
        let options = format!("size={mib}m,mode=0700");
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &options, "skep"])
            .arg(path)
            .output()?;
        ensure!(mount.status.success(), "{}", String::from_utf8_lossy(&mount.stderr));
        Ok(Self { path: path.to_owned() })
    }

    /// Whether this process may mount disks; the error says why not.
    pub fn check_allowed() -> Result<()> {
        let place = tempfile::tempdir()?;
        Self::mount(place.path(), 1).map(drop)
    }

    /// Takes every free byte, as another program might.
    pub fn fill(&self) -> Result<()> {
        let mut file = File::options().create(true).append(true).open(self.path.join(FILLER))?;
        let zeros = vec![0; 1 << 20];
        loop {
            match file.write_all(&zeros) {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(()),
                written => written?,
            }
        }
    }

    /// Frees what [`Self::fill`] has taken.
    pub fn free(&self) -> Result<()> {
        Ok(fs::remove_file(self.path.join(FILLER))?)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A drop has no way to report a failure.
        let _ = Command::new("umount").arg("--lazy").arg(&self.path).status();
    }
}
