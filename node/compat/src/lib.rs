//! The APIs of other products, on top of the features.

use web::operations::Operations;
use web::sweep::Sweeper;

mod anno;
mod anno_semantic;
mod apfa;
mod checkout;
mod guardrail;
mod mcp;
mod messages;
mod openai;
mod redline;
mod sentinel;
mod smartcompute;

/// Removes what the records of this crate keep of deleted documents and erased users.
pub const SWEEPER: Sweeper = |sweep| Box::pin(apfa::background::sweep(sweep));

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(anno::operations())
        .merge(redline::operations())
        .merge(apfa::operations())
        .merge(anno_semantic::operations())
        .merge(smartcompute::operations())
        .merge(sentinel::operations())
        .merge(guardrail::operations())
        .merge(mcp::operations())
        .merge(openai::operations())
}
