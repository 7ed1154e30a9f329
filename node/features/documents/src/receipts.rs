//! Removes the results of changes that are kept for Idempotency-Keys, when they quote a deleted document.

use actors::documents::Changed;
use actors::indexes::unless_lost;
use protocol::documents::Receipt;
use protocol::records::Write;
use web::error::Problem;
use web::sweep::{Sweep, deletion_of};

pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    sweep.rewrite(None, |receipt| swept(sweep, receipt)).await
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
