//! The `skep` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;
use node::commands;

/// `mimalloc` keeps objects of one size together, so the data that many tenants use at once is on fewer pages.
#[global_allocator]
static MEMORY: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    commands::main()
}
