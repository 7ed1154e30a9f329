//! The allocated blocks of a node's data directory, by store.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use crate::table::Table;

/// The name that `du` gives to the whole directory.
const TOTAL: &str = ".";
/// Smaller entries, such as keys, count only in the total.
const SHOWN_KIB_MIN: u64 = 64;

/// The size of each entry of the directory at one number of documents.
#[derive(Debug)]
pub(super) struct Usage {
    documents: usize,
    kib: BTreeMap<String, u64>,
}

impl Usage {
    pub(super) async fn read(data: &Path, documents: usize) -> Result<Usage> {
        // The status is ignored, because a file that the node deletes meanwhile makes it a failure.
        let output = Command::new("du").args(["-ak", "-d1"]).current_dir(data).output().await?;
        Usage::parse(&String::from_utf8_lossy(&output.stdout), documents)
    }

    pub(super) fn total_mib(&self) -> u64 {
        self.kib[TOTAL] >> 10
    }

    /// Prints the bytes for each document. The growth since `first` leaves out fixed costs, such as the ballast.
    pub(super) fn print(&self, first: &Usage) {
        let growth = format!("bytes for each from {} to {}", first.documents, self.documents);
        let mut table = Table::new(&["skep's disk", "KiB", "bytes a document", growth.as_str()]);
        for (store, &kib) in &self.kib {
            if kib >= SHOWN_KIB_MIN {
                table.row(self.cells(store, first));
            }
        }
        table.print();
    }

    fn parse(listing: &str, documents: usize) -> Result<Usage> {
        let mut kib: BTreeMap<String, u64> = BTreeMap::new();
        for row in listing.lines() {
            let (size, path) = row.split_once('\t').context("du gave no size")?;
            kib.insert(path.trim_start_matches("./").to_owned(), size.parse()?);
        }
        ensure!(kib.contains_key(TOTAL), "du gave no total");
        Ok(Usage { documents, kib })
    }

    fn cells(&self, store: &str, first: &Usage) -> Vec<String> {
        let bytes = |usage: &Usage| usage.kib.get(store).map_or(0.0, |&kib| kib as f64 * 1024.0);
        let name = if store == TOTAL { "total" } else { store };
        let each = bytes(self) / self.documents as f64;
        let mut cells = vec![name.to_owned(), self.kib[store].to_string(), format!("{each:.0}")];
        if self.documents > first.documents {
            let growth = (bytes(self) - bytes(first)) / (self.documents - first.documents) as f64;
            cells.push(format!("{growth:.0}"));
        }
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::{TOTAL, Usage};

    #[test]
    fn growth_is_divided_among_the_added_documents() {
        let first = Usage::parse("30\t./wal\n30\t.\n", 10).unwrap();
        let last = Usage::parse("20\t./wal\n40\t./index\n60\t.\n", 20).unwrap();
        assert_eq!(last.cells("wal", &first), ["wal", "20", "1024", "-1024"]);
        assert_eq!(last.cells("index", &first), ["index", "40", "2048", "4096"]);
        assert_eq!(last.cells(TOTAL, &last), ["total", "60", "3072"]);
    }
}
