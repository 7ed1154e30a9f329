//! The APIs of other products, on top of the features.

use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

mod anno;
mod anno_semantic;
mod apfa;
mod checkout;
mod guardrail;
mod interfaces;
mod mcp;
mod messages;
mod openai;
mod redline;
mod sentinel;
mod smartcompute;

pub use interfaces::INTERFACES;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<apfa::background::AdviceRequest>(
            Export::Never,
            Erase::With(|it| Box::pin(apfa::background::sweep(it))),
        )
        .collection::<sentinel::background::JobFiles>(Export::Never, Erase::NoPersonalData)
        .collection::<sentinel::quarantined::QuarantineCount>(Export::Never, Erase::NoPersonalData)
        .task("quarantine", |app| Box::pin(sentinel::quarantined::run(app)))
}

fn operations() -> Operations {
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
