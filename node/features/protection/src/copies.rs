//! Removes the copies of deleted documents from the records of a tenant.

use actors::documents::Changed;
use actors::indexes::unless_lost;
use protocol::documents::Receipt;
use protocol::records::Write;
use web::error::Problem;
use web::sweep::{Sweep, Sweeper, deletion_of};

/// Sweeps all collections that may quote a document. `facades` has those of the crates above this one.
pub(crate) async fn sweep(sweep: &Sweep, facades: Sweeper) -> Result<(), Problem> {
    documents::answers::sweep(sweep).await?;
    web::replies::sweep(sweep).await?;
    sweep.rewrite(None, |receipt| swept(sweep, receipt)).await?;
    facades(sweep).await
}

async fn swept(sweep: &Sweep, receipt: Receipt) -> Result<Vec<Write>, Problem> {
    let deletion = deletion_of(&receipt);
    let documents = match receipt.documents {
        Some(documents) => documents,
        None => {
            let result =
                sweep.app.system.blobs.of(sweep.tenant).json::<Changed>(receipt.blob).await;
            unless_lost(result)?.unwrap_or_default().quoted()
        }
    };
    Ok(Vec::from_iter(sweep.is_gone(&documents).then_some(deletion)))
}
