//! The type, name and callback of a job, and the attempts of its tasks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::kind::StoredType;
use super::{FailureCause, Job, JobLifecycle, JobType, TaskState};
use crate::models::Source;
use crate::{Name, NodeId};

/// The properties that a job is submitted with. A retry has the same profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredProfile", into = "StoredProfile")]
pub struct JobProfile {
    pub kind: JobType,
    /// The source of the documents of a scan. Other types have [`Source::Auto`].
    pub source: Source,
    /// Price of a document of this type, in per cent of the prices of the plan.
    pub price_percent: u16,
    pub name: Option<Name>,
    /// Gets a message when the job ends.
    pub callback_url: Option<String>,
}

/// Stored form of a [`JobProfile`]. A schedule stores it as JSON, so the field names are data.
#[derive(Serialize, Deserialize)]
struct StoredProfile {
    kind: StoredType,
    price_percent: u16,
    name: Option<Name>,
    callback_url: Option<String>,
}

impl From<JobProfile> for StoredProfile {
    fn from(JobProfile { kind, source, price_percent, name, callback_url }: JobProfile) -> Self {
        Self { kind: StoredType::new(kind, source), price_percent, name, callback_url }
    }
}

impl From<StoredProfile> for JobProfile {
    fn from(StoredProfile { kind, price_percent, name, callback_url }: StoredProfile) -> Self {
        Self { kind: kind.kind(), source: kind.source(), price_percent, name, callback_url }
    }
}

/// The profile of a job without details.
static PLAIN_SCAN: JobProfile = JobProfile {
    kind: JobType::Scan,
    source: Source::Auto,
    price_percent: 100,
    name: None,
    callback_url: None,
};

impl Default for JobProfile {
    fn default() -> Self {
        PLAIN_SCAN.clone()
    }
}

impl JobLifecycle {
    /// The type, name and callback of the job.
    #[must_use]
    pub fn profile(&self) -> &JobProfile {
        self.details.as_ref().map_or(&PLAIN_SCAN, |details| &details.profile)
    }

    /// The properties of the job that decide about the price of its documents.
    #[must_use]
    pub fn unit(&self) -> crate::prices::Unit {
        let profile = self.profile();
        let urgency = self.spec.priority.urgency();
        crate::prices::Unit { meter: profile.kind.meter(), urgency, percent: profile.price_percent }
    }
}

/// The profile and the attempts of a job. Jobs that were submitted before protocol version 6 have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobDetails {
    pub profile: JobProfile,
    /// Number of tasks, also in copies of the job without its tasks.
    pub tasks: u32,
    /// Tasks that were leased at least once, by task number.
    pub leases: BTreeMap<u32, TaskLeases>,
}

/// The leases of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskLeases {
    /// Node of the latest lease.
    pub node: NodeId,
    /// Cause of the last failed attempt. It stays after a later attempt has succeeded.
    pub cause: Option<FailureCause>,
}

impl JobDetails {
    /// Details of a new job.
    #[must_use]
    pub fn new(profile: JobProfile, tasks: usize) -> Self {
        Self { profile, tasks: u32::try_from(tasks).unwrap_or(u32::MAX), leases: BTreeMap::new() }
    }

    /// A copy without the leases.
    #[must_use]
    pub fn without_leases(&self) -> Self {
        Self { profile: self.profile.clone(), tasks: self.tasks, leases: BTreeMap::new() }
    }

    /// Records a lease. `lost` is the cause if it replaces a lease without a result.
    pub fn record_lease(&mut self, task: u32, node: NodeId, lost: Option<FailureCause>) {
        let leases = self.leases.entry(task).or_insert(TaskLeases { node, cause: None });
        leases.node = node;
        if lost.is_some() {
            leases.cause = lost;
        }
    }

    /// Records a failed attempt.
    pub fn record_failure(&mut self, task: u32, cause: &FailureCause) {
        if let Some(leases) = self.leases.get_mut(&task) {
            leases.cause = Some(cause.clone());
        }
    }
}

impl Job {
    /// The name, if the client gave one.
    #[must_use]
    pub fn name(&self) -> Option<&Name> {
        self.lifecycle.profile().name.as_ref()
    }

    /// Number of tasks. `None` for a copy without tasks of a job without details.
    #[must_use]
    pub fn task_count(&self) -> Option<u32> {
        let details = self.lifecycle.details.as_ref().map(|details| details.tasks);
        details.or_else(|| u32::try_from(self.tasks.len()).ok().filter(|&tasks| tasks > 0))
    }

    /// Whether the name contains a text, ignoring case.
    #[must_use]
    pub fn is_named_like(&self, part: &Name) -> bool {
        let part = part.as_str().to_lowercase();
        self.name().is_some_and(|name| name.as_str().to_lowercase().contains(&part))
    }

    /// Node of the latest lease of a task, as far as known.
    #[must_use]
    pub fn node_of(&self, task: u32) -> Option<NodeId> {
        let leases = self.lifecycle.details.as_ref().and_then(|details| details.leases.get(&task));
        leases.map(|leases| leases.node).or_else(|| match self.tasks.get(task as usize)?.state {
            TaskState::Leased(worker) => Some(worker.node),
            TaskState::Queued | TaskState::Done(_) | TaskState::Failed => None,
        })
    }

    /// Why a task is a dead letter. For another task, the cause of its last failed attempt.
    #[must_use]
    pub fn cause_of(&self, task: u32) -> Option<&FailureCause> {
        let JobLifecycle { failed_attempts, failure, details, .. } = &self.lifecycle;
        let failed = failed_attempts.get(&task).map(|failed| &failed.cause);
        let leases = details.as_ref().and_then(|details| details.leases.get(&task));
        let last = leases.and_then(|leases| leases.cause.as_ref());
        match self.tasks.get(task as usize)?.state {
            // The failure of the job is the passed deadline, if that ended the task.
            TaskState::Failed => failed.or(failure.as_ref()).or(last),
            TaskState::Queued | TaskState::Leased(_) | TaskState::Done(_) => last.or(failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_without_a_source_has_the_json_of_released_schedules() {
        let json = r#"{"kind":"Scan","price_percent":100,"name":null,"callback_url":null}"#;
        assert_eq!(serde_json::to_string(&JobProfile::default()).unwrap(), json);
        assert_eq!(serde_json::from_str::<JobProfile>(json).unwrap(), JobProfile::default());
    }
}
