//! Scans, anonymizing, jobs, uploads, data sets, manifests and schedules.

use protocol::jobs::JobType;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;

pub mod anonymize;
mod anonymizer;
pub mod copies;
mod datasets;
mod jobs;
pub mod mbom;
pub mod recurring;
pub mod runs;
pub mod scan;
pub mod schedules;
pub mod uploads;

pub use jobs::{
    Named, Reports, TaskTotals, estimate, events, inputs, kept_until, pages, result_lines, results,
    submission, unread,
};

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<uploads::File>(
            Export::With(uploads::portable::kind()),
            Erase::With(|it| Box::pin(uploads::portable::sweep(it))),
        )
        .collection::<datasets::Dataset>(Export::With(datasets::portable()), Erase::Kept)
        .collection::<jobs::quarantine::Review>(Export::AsHistory, Erase::Kept)
        .collection::<jobs::unique::UniqueJob>(Export::Never, Erase::NoPersonalData)
        .merge(recurring::declaration::<schedules::Schedule>(schedules::portable::kind()))
        .workload(JobType::Anonymize, &anonymizer::workload::Anonymize)
        .state(|start| {
            start.keep(uploads::Uploads::start(start.config, start.data));
            start.keep(TaskTotals::default());
            start.keep(Reports::default());
            Ok(())
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(scan::operations())
        .merge(anonymize::operations())
        .merge(mbom::operations())
        .merge(uploads::operations())
        .merge(jobs::operations())
        .merge(datasets::operations())
        .merge(schedules::operations())
}
