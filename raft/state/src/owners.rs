//! Finds what refers to a blob, by the name that a user knows. Reports of lost content use it.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound::{Excluded, Included};

use protocol::documents::search::Vectors;
use protocol::documents::{Document, Verdicts, Version};
use protocol::jobs::Job;
use protocol::records::{Collection as _, RecordId};
use protocol::{Digest, JobId, Name, TenantId};

use super::table::{Rows as _, Value as _};
use super::{Direction, StateMachine};

/// Rows that one call of [`StateMachine::owners`] reads. Entries cannot be applied meanwhile.
const ROWS_MAX: usize = 256;

/// What refers to a blob. It is shown as `document doc_…`, `job job_…`, `model mood@2` or `record files/…`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlobOwner {
    /// The text, the metadata, an earlier version or the vectors of the document with this id.
    Document(String),
    /// The input or the result of a task.
    Job(JobId),
    Model {
        name: Name,
        version: u32,
    },
    Record(RecordId),
}

/// A blob and one of its owners.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnedBlob {
    pub tenant: TenantId,
    pub owner: BlobOwner,
    pub digest: Digest,
}

/// Position in the search for owners. The default is its start.
#[derive(Clone, Debug, Default)]
pub struct OwnerCursor {
    /// The rows of this many of the wanted tenants were read.
    tenants_done: usize,
    next: Step,
}

/// The next rows of a tenant: those after this one.
#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Models,
    Jobs(Option<JobId>),
    Records(Option<RecordId>),
}

impl StateMachine {
    /// The next owners of these blobs, and the position after them if there may be more. It reads the rows of their
    /// tenants only. A blob may have several owners, and an owner may be listed more than once.
    #[must_use]
    pub fn owners(
        &self,
        blobs: &BTreeSet<(TenantId, Digest)>,
        cursor: OwnerCursor,
    ) -> (Vec<OwnedBlob>, Option<OwnerCursor>) {
        let tenants: BTreeSet<TenantId> = blobs.iter().map(|&(tenant, _)| tenant).collect();
        let OwnerCursor { tenants_done, next } = cursor;
        let Some(&tenant) = tenants.iter().nth(tenants_done) else { return (Vec::new(), None) };
        let mut found = Vec::new();
        let mut note = |digest, owner: &dyn Fn() -> BlobOwner| {
            if blobs.contains(&(tenant, digest)) {
                found.push(OwnedBlob { tenant, owner: owner(), digest });
            }
        };
        let next = match next {
            Step::Models => self.visit_models(&mut note),
            Step::Jobs(after) => self.visit_jobs(tenant, after, &mut note),
            Step::Records(after) => self.visit_records(tenant, after, &mut note),
        };
        let cursor = match next {
            Some(next) => OwnerCursor { tenants_done, next },
            None => OwnerCursor { tenants_done: tenants_done + 1, next: Step::Models },
        };
        (found, Some(cursor))
    }

    fn visit_models(&self, note: &mut Note<'_>) -> Option<Step> {
        for (name, model) in self.nodes.map().into_iter().flat_map(|map| &map.models.models) {
            for (&version, stored) in &model.versions {
                for part in &stored.artefact.parts {
                    note(part.digest, &|| BlobOwner::Model { name: name.clone(), version });
                }
            }
        }
        Some(Step::Jobs(None))
    }

    fn visit_jobs(
        &self,
        tenant: TenantId,
        after: Option<JobId>,
        note: &mut Note<'_>,
    ) -> Option<Step> {
        for (count, job) in (1..).zip(self.jobs.of_tenant(tenant, after, Direction::Ascending)) {
            for blob in Job::BLOBS.into_iter().flat_map(|blobs| blobs(&job)) {
                note(blob.digest, &|| BlobOwner::Job(job.id));
            }
            if count == ROWS_MAX {
                return Some(Step::Jobs(Some(job.id)));
            }
        }
        Some(Step::Records(None))
    }

    fn visit_records(
        &self,
        tenant: TenantId,
        after: Option<RecordId>,
        note: &mut Note<'_>,
    ) -> Option<Step> {
        let first = Included((tenant, RecordId::default()));
        let rows = self.records.records.rows_from(after.map_or(first, |id| Excluded((tenant, id))));
        for (count, ((_, id), record)) in (1..).zip(rows.take_while(|((of, _), _)| *of == tenant)) {
            for blob in &record.content.blobs {
                note(blob.digest, &|| BlobOwner::of_record(&id));
            }
            if count == ROWS_MAX {
                return Some(Step::Records(Some(id)));
            }
        }
        None
    }
}

/// Takes each blob of a row, and a function that names the row.
type Note<'a> = dyn FnMut(Digest, &dyn Fn() -> BlobOwner) + 'a;

impl BlobOwner {
    fn of_record(id: &RecordId) -> Self {
        if ![Document::NAME, Version::NAME, Vectors::NAME, Verdicts::NAME]
            .contains(&id.collection.as_str())
        {
            return Self::Record(id.clone());
        }
        let key = id.key.as_str();
        Self::Document(key.split_once('/').map_or(key, |(document, _)| document).to_owned())
    }
}

impl fmt::Display for BlobOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Document(id) => write!(f, "document {id}"),
            Self::Job(id) => write!(f, "job {id}"),
            Self::Model { name, version } => write!(f, "model {name}@{version}"),
            Self::Record(id) => write!(f, "record {}/{}", id.collection, id.key),
        }
    }
}
