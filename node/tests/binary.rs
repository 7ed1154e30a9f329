//! Runs the binary. Because of this file, `cargo test` builds the `skep` that the package `tests` starts.

use std::process::Command;

#[test]
fn the_binary_prints_its_version() {
    let output = Command::new(env!("CARGO_BIN_EXE_skep")).arg("--version").output().unwrap();
    let expected = format!("skep {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}
