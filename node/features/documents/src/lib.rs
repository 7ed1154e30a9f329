//! Documents with their versions and redlines, search, and answers.

use protocol::documents::search::{Generations, Vectors};
use protocol::documents::{
    Document, ExternalId, Lineage, PendingScan, Receipt, SourceUpload, Verdicts, Version,
};
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

pub mod answers;
mod documents;
mod receipts;
pub mod scopes;
pub mod search;

use answers::{LanguageModel, conversations, feedback, log};
pub use documents::{
    Commenter, Create, Granted, NUMBER_MAX, Named, NewText, Parts, PutAccess, Redliner, all,
    change_as_system, change_documents, check_access, check_title, history, metadata, new_id,
    old_ids, read, redline, remove, required_version, show_access, store_batch, store_new,
    stored_document, text,
};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    let [documents, versions, sources, lineages] = documents::portable::kinds();
    Declaration::of(operations)
        .owned::<Document>()
        .collection::<Document>(Export::With(documents), Erase::WithDocument)
        .collection::<Version>(Export::With(versions), Erase::WithDocument)
        .collection::<SourceUpload>(Export::With(sources), Erase::WithDocument)
        .collection::<Lineage>(Export::With(lineages), Erase::WithDocument)
        .collection::<documents::refused::Refused>(
            Export::With(documents::refused::portable()),
            Erase::Kept,
        )
        .collection::<PendingScan>(Export::Never, Erase::WithDocument)
        .collection::<ExternalId>(Export::Derived, Erase::WithDocument)
        .collection::<Vectors>(Export::Derived, Erase::WithDocument)
        .collection::<Verdicts>(Export::Derived, Erase::WithDocument)
        .collection::<Generations>(Export::Never, Erase::NoPersonalData)
        .collection::<documents::SentMails>(Export::Never, Erase::NoPersonalData)
        .collection::<Receipt>(Export::Never, Erase::With(|it| Box::pin(receipts::sweep(it))))
        .collection::<conversations::Conversation>(
            Export::With(conversations::portable::kind()),
            Erase::With(|it| Box::pin(conversations::sweep(it))),
        )
        .collection::<feedback::Feedback>(
            Export::With(feedback::portable()),
            Erase::With(|it| Box::pin(feedback::sweep(it))),
        )
        .collection::<log::Question>(
            Export::With(log::portable()),
            Erase::With(|it| Box::pin(log::sweep(it))),
        )
        .journaled::<documents::moves::Move>()
        .timer(documents::ocr::TIMERS)
        .retention(|it| Box::pin(log::expire(it)))
        .state(|start| {
            if let Some(model) = LanguageModel::of(&start.config.answers)? {
                start.keep(model);
            }
            Ok(())
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(documents::operations())
        .merge(search::operations())
        .merge(answers::operations())
}
