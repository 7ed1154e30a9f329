//! Fields of responses that hold one of a few words, for the API document. The fields themselves are texts, so that
//! our client also reads the words of newer servers.

use std::borrow::Cow;

use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

use crate::{jobs, keys, limits, models, nodes, operators, tenants, usage};

macro_rules! words {
    ($($type:ty, $name:literal: $words:expr;)+) => {$(
        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                let text = ObjectBuilder::new().schema_type(Type::String);
                text.enum_values(Some($words)).into()
            }
        }

        impl ToSchema for $type {
            fn name() -> Cow<'static, str> {
                $name.into()
            }
        }
    )+};
}

/// State of a backup.
pub(super) enum BackupState {}
/// State of a node, as another node sees it.
pub(super) enum NodeState {}
/// What happens to a replica.
pub(super) enum MoveDirection {}
/// A change of the placement.
pub(super) enum PlacementChange {}
/// Whether a document has a result.
pub(super) enum DocumentStatus {}
/// A limit that a request may reach.
pub(super) enum LimitName {}
/// What to do with a document.
pub(super) enum Action {}
/// Severity of a finding.
pub(super) enum Severity {}
/// The part of a scan that caused a quarantine.
pub(super) enum Decider {}
/// A kind of poisoning of a data set.
pub(super) enum PoisoningKind {}

words! {
    jobs::Status, "JobStatus": jobs::Status::ALL.map(jobs::Status::name);
    jobs::Priority, "Priority": {
        use jobs::Priority::{High, Low, Normal, Urgent};
        [Low, Normal, High, Urgent].map(jobs::Priority::name)
    };
    jobs::FailureCode, "FailureCode": {
        use jobs::FailureCode::{DeadlineExceeded, TaskFailed, WorkerLost};
        [WorkerLost, TaskFailed, DeadlineExceeded].map(jobs::FailureCode::name)
    };
    keys::Scope, "Scope": keys::Scope::ALL.map(keys::Scope::name);
    operators::Right, "Right": operators::Right::EACH.map(operators::Right::name);
    limits::Policy, "Policy": limits::Policy::ALL.map(limits::Policy::name);
    LimitName, "LimitName": {
        limits::Policy::ALL.map(limits::Policy::name).into_iter().chain(["max_documents", "max_backlog"])
    };
    limits::Scope, "LimitScope": [limits::Scope::Tenant, limits::Scope::Key].map(limits::Scope::name);
    tenants::Status, "TenantStatus": {
        use tenants::Status::{Active, Expired, Suspended, Trial};
        [Trial, Active, Suspended, Expired].map(tenants::Status::name)
    };
    nodes::State, "PlannedNodeState": {
        use nodes::State::{Active, Drained, Draining, Removing};
        [Active, Draining, Drained, Removing].map(nodes::State::name)
    };
    models::Task, "ModelTask": {
        use models::Task::{Classifier, Detector, Encoder};
        [Encoder, Classifier, Detector].map(models::Task::name)
    };
    usage::Period, "Period": {
        use usage::Period::{CurrentMonth, LastMonth, YearToDate};
        [CurrentMonth, LastMonth, YearToDate].map(usage::Period::name)
    };
    BackupState, "BackupState": ["running", "complete", "failed", "cut_off", "damaged"];
    NodeState, "NodeState": ["up", "draining", "drained", "removing", "down", "lost"];
    MoveDirection, "MoveDirection": ["joining", "leaving"];
    PlacementChange, "PlacementChange": ["add_replica", "remove_replica", "lead", "remove_node"];
    DocumentStatus, "DocumentStatus": ["done", "failed"];
    Action, "Action": ["allow", "quarantine"];
    Decider, "Decider": ["model", "rules"];
    PoisoningKind, "PoisoningKind": ["backdoor", "flipped_labels", "flood"];
    Severity, "Severity": ["low", "medium", "high", "critical"];
}
