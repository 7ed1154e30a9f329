//! Follows the guide to the example application, with the SDKs packed as for a release.

use anyhow::{Context, Result, ensure};
use tests::tree::{read, root};
use tokio::process::Command;

use super::{COMMANDS_WITHIN, Reader, Step, compare, steps};
use crate::stage::skipped;

const PAGE: &str = "node/docs/guides/application.md";
const NEEDS: &str = "hash git jq node npm && python3 -c 'import ensurepip'";

#[tier::programs]
async fn the_commands_of_the_guide_to_applications_print_what_it_shows() -> Result<()> {
    let tools = Command::new("bash").args(["-c", NEEDS]).output().await?;
    if !tools.status.success() {
        skipped(PAGE, String::from_utf8_lossy(&tools.stderr).trim());
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    let reader = Reader::new(directory.path())?;
    unpack(&reader).await?;
    let mut steps = steps(&read(&root().join(PAGE)))?;
    steps[0].commands.insert_str(0, "source environment.sh\n");
    // The guide has installed the tarball and a compiler, which this check needs too.
    let commands = "bash \"$MANUAL/../../tests/fixtures/sdk/commonjs.sh\"\n".to_owned();
    steps.push(Step { commands, shown: String::new() });
    let _dev = reader.start_dev().await?;
    compare(&steps, &reader.run(&steps, COMMANDS_WITHIN).await?)
}

/// Gives the reader the folders `sdk` and `examples` of the package.
async fn unpack(reader: &Reader) -> Result<()> {
    let mut script = Command::new("bash");
    script.arg(root().join("tests/fixtures/sdk/package.sh"));
    script.current_dir(&reader.folder).kill_on_drop(true);
    let ended = tokio::time::timeout(COMMANDS_WITHIN, script.output()).await;
    let output = ended.context("packing the SDKs takes too long")??;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}
