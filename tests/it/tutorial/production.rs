//! Follows the guide to production. `tests/deploy/bin/ssh` makes each machine a file system of its own on a loopback
//! address, where a stand-in for `systemctl` runs the command line of the shipped unit as its user.

use std::process::Command;

use anyhow::Result;
use tests::free_ports;
use tests::tree::{read, root};

use super::{COMMANDS_WITHIN, Reader, compare, steps};
use crate::stage::skipped;

const PAGE: &str = "node/docs/guides/production.md";
const NEEDS: &str = "hash curl jq openssl setpriv useradd && unshare --mount true";

#[tier::programs]
async fn the_commands_of_the_guide_to_production_print_what_it_shows() -> Result<()> {
    let tools = Command::new("bash").args(["-c", NEEDS]).output()?;
    if !tools.status.success() {
        skipped(PAGE, String::from_utf8_lossy(&tools.stderr).trim());
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    let reader = Reader::new(directory.path())?;
    let ports = &free_ports(1)?[0];
    let page = read(&root().join(PAGE))
        .replace("10.0.0.", "127.0.0.")
        .replace("0.0.0.0", "$host")
        .replace(":7700", &format!(":{}", ports.http))
        .replace(":7800", &format!(":{}", ports.peer));
    let mut steps = steps(&page)?;
    steps[0].commands.insert_str(0, "source \"$MANUAL/../../tests/deploy/machines.sh\"\n");
    compare(&steps, &reader.run(&steps, COMMANDS_WITHIN).await?)
}
