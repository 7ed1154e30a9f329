//! Roles for S3 and KMS against moto, which issues the credentials and checks their rights.

use anyhow::{Result, ensure};
use tests::free_ports;
use tests::tree::root;
use tokio::process::Command;

use crate::stage::skipped;

#[tier::programs]
async fn s3_and_kms_each_work_with_their_own_role_and_not_with_that_of_the_other() -> Result<()> {
    let Some(python) = std::env::var_os("SKEP_MOTO_PYTHON") else {
        skipped("roles in moto's STS", "SKEP_MOTO_PYTHON is not set");
        return Ok(());
    };
    let ports = free_ports(2)?;
    let mut command = Command::new(python);
    command.arg("-B").arg(root().join("tests/deploy/roles.py")).arg(tests::binary()?);
    command.args([ports[0].http, ports[0].peer, ports[1].http].map(|port| port.to_string()));
    let output = command.env_clear().output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
