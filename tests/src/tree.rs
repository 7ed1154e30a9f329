//! Reads the source tree.

use std::fs;
use std::path::{Path, PathBuf};

/// The folders at the top that have crates.
const FOLDERS: [&str; 7] = ["actors", "benches", "chaos", "node", "protocol", "raft", "tests"];

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Every Rust file of every crate, as its path from the root and its text.
pub fn sources() -> Vec<(String, String)> {
    let root = root();
    let mut files = Vec::new();
    for name in FOLDERS {
        collect(&root.join(name), &mut files);
    }
    files.sort();
    let relative = |path: &Path| {
        let path = path.strip_prefix(&root).expect("found below the root");
        path.to_str().expect("names are ASCII").to_owned()
    };
    files.iter().map(|path| (relative(path), read(path))).collect()
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a folder of a crate") {
        let path = entry.expect("its entries can be read").path();
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}
