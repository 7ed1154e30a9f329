//! `skep demo tour`: the full demonstration, which runs all steps on a temporary cluster.

use cli::failure::Failure;

use super::progress::StepPrinter;
use super::steps::Stage;

pub(super) async fn run(steps: &mut StepPrinter, stage: &mut Stage) -> Result<(), Failure> {
    let output = steps.output();
    steps.step("form a cluster", stage.form()).await?;
    steps.step("create a tenant", stage.create_tenant("acme")).await?;
    steps.step("scan one text through two nodes", stage.scan_twice()).await?;
    steps.step("scan a batch", stage.scan_batch()).await?;
    steps.step("submit a job", stage.submit()).await?;
    steps.step("kill -9 the owner of the job", stage.kill_owner(output)).await?;
    steps.step("write again", stage.repeat_write()).await?;
    steps.step("the job completes", stage.complete(output)).await?;
    steps.step("usage", stage.usage_is_exact()).await?;
    steps.step("restart the killed node", stage.restart_killed()).await?;
    steps.step("stop all, start all", stage.restart_all()).await?;
    steps.step("stop", stage.stop()).await
}
