//! Sets the wall clock of single nodes with libfaketime. Invariant: only the time of day changes; the monotonic clocks
//! (`CLOCK_MONOTONIC`, `CLOCK_BOOTTIME`) stay correct.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use launch::{Cluster, Probe, until};
use protocol::Time;

/// Folders that may contain the library, besides those of the architectures below `/usr/lib`.
const FOLDERS: [&str; 3] = ["/usr/lib/faketime", "/usr/lib64/faketime", "/usr/local/lib/faketime"];
const LIBRARY: &str = "libfaketimeMT.so.1";
/// Time limit until a node sees a change of its clock. The library caches its settings for a second.
const SEEN_WITHIN: Duration = Duration::from_secs(10);
/// Tolerance of the check that a clock was set, in seconds.
const EXACT_S: i64 = 60;

/// The clocks of the nodes of a cluster.
#[derive(Debug)]
pub(crate) struct FakeClocks {
    library: PathBuf,
    directory: PathBuf,
}

impl FakeClocks {
    /// Creates clocks that show the right time, for nodes whose files are in `directory`.
    pub(crate) fn hang(library: PathBuf, directory: &Path, nodes: usize) -> Result<FakeClocks> {
        let clocks = FakeClocks { library, directory: directory.to_owned() };
        for node in 0..nodes {
            clocks.write(node, 0)?;
        }
        Ok(clocks)
    }

    /// Environment variables that make a node use its clock.
    pub(crate) fn variables(&self, node: usize) -> Vec<(String, String)> {
        let text = |path: &Path| path.display().to_string();
        let variables = [
            ("LD_PRELOAD", text(&self.library)),
            ("FAKETIME_TIMESTAMP_FILE", text(&self.file(node))),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            // File times stay real.
            ("NO_FAKE_STAT", "1".to_owned()),
        ];
        variables.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Sets the clock of a node to `offset_s` seconds from the right time, and waits until the node shows it.
    pub(crate) async fn set(&self, cluster: &Cluster, node: usize, offset_s: i64) -> Result<()> {
        self.write(node, offset_s)?;
        let admin = cluster.admin_of(node)?;
        let what = format!("a clock of node {node} that is {offset_s} s ahead");
        until(&what, SEEN_WITHIN, async || {
            let time = admin.cluster().await?.body.told_at;
            let is_set =
                offset_text(offset_s - EXACT_S) <= time && time <= offset_text(offset_s + EXACT_S);
            Ok(if is_set { Probe::Done(()) } else { Probe::NotYet(time) })
        })
        .await?;
        Ok(())
    }

    /// Like [`Self::set`], also for a stopped node, without the wait.
    pub(crate) fn write(&self, node: usize, offset_s: i64) -> Result<()> {
        // The file is replaced by a rename, because the node may read it at any moment.
        let file = self.file(node);
        let beside = file.with_extension("new");
        std::fs::write(&beside, format!("{offset_s:+}\n"))?;
        Ok(std::fs::rename(beside, file)?)
    }

    fn file(&self, node: usize) -> PathBuf {
        self.directory.join(format!("wall-{node}"))
    }
}

/// The right time plus `offset_s` seconds, in the format of the API. These texts sort like the times.
pub(crate) fn offset_text(offset_s: i64) -> String {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time((since.as_millis() as u64).saturating_add_signed(offset_s * 1000)).to_string()
}

/// Path of libfaketime, if it is installed.
pub(crate) fn library() -> Result<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let by_architecture = folders.map(|folder| folder.path().join("faketime"));
    let all = by_architecture.chain(FOLDERS.map(PathBuf::from));
    let found = all.map(|folder| folder.join(LIBRARY)).find(|library| library.exists());
    found.with_context(|| format!("{LIBRARY} is not installed (Debian: package faketime)"))
}
