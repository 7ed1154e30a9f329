//! Disks that fail: slow ones by a preloaded library, and file systems that lose their unsynced writes.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use launch::Cluster;

const IMAGE_BYTES: u64 = 16 << 30;
/// Calls `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`. In Rust that would be unsafe code.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// Delays the syncs of single nodes.
#[derive(Debug)]
pub(crate) struct SlowDisks {
    directory: PathBuf,
}

impl SlowDisks {
    /// Compiles the library, and makes the nodes load it at their next start.
    pub(crate) fn install(cluster: &mut Cluster) -> Result<SlowDisks> {
        let disks = SlowDisks { directory: cluster.directory().to_owned() };
        let source = disks.directory.join("slow_syncs.c");
        let library = source.with_extension("so");
        std::fs::write(&source, include_str!("slow_syncs.c"))?;
        run("cc", [&source, Path::new("-shared"), Path::new("-fPIC"), Path::new("-o"), &library])?;
        for node in 0..cluster.len() {
            let variables = [("LD_PRELOAD", &library), ("SYNC_DELAY_FILE", &disks.file(node))];
            let texts = variables.map(|(name, path)| (name.to_owned(), path.display().to_string()));
            cluster.set_variables(node, texts.into());
        }
        Ok(disks)
    }

    pub(crate) fn delay(&self, node: usize, by: Duration) -> Result<()> {
        Ok(std::fs::write(self.file(node), by.as_millis().to_string())?)
    }

    fn file(&self, node: usize) -> PathBuf {
        self.directory.join(format!("sync-delay-{node}"))
    }
}

/// An ext4 image on a loop device. Dropping it unmounts it.
#[derive(Debug)]
pub(crate) struct LoopDisk {
    image: PathBuf,
    path: PathBuf,
}

impl LoopDisk {
    /// Mounts a new file system at a directory. It needs root.
    pub(crate) fn create(path: &Path) -> Result<LoopDisk> {
        std::fs::create_dir_all(path)?;
        let disk = LoopDisk { image: path.with_extension("img"), path: path.to_owned() };
        std::fs::File::create(&disk.image)?.set_len(IMAGE_BYTES)?;
        run("mkfs.ext4", [Path::new("-q"), &disk.image])?;
        disk.mount()?;
        Ok(disk)
    }

    /// Drops every write that is not synced, and fails all later ones.
    pub(crate) fn cut_power(&self) -> Result<()> {
        run("python3", [Path::new("-c"), Path::new(SHUT_DOWN), &self.path])
    }

    /// Mounts what the disk has kept. No process may use it.
    pub(crate) fn power_on(&self) -> Result<()> {
        run("umount", [&self.path])?;
        self.mount()
    }

    fn mount(&self) -> Result<()> {
        run("mount", [Path::new("-oloop"), &self.image, &self.path])
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        // A drop has no way to report a failure.
        let _ = run("umount", [Path::new("--lazy"), &self.path]);
    }
}

fn run(program: &str, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Result<()> {
    let output = Command::new(program).args(arguments).output().context(program.to_owned())?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
