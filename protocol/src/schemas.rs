//! Schemas of texts that have a type of their own: names, times, ids, hashes, and words of a fixed set.

use utoipa::PartialSchema;
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use utoipa::openapi::{KnownFormat, RefOr, SchemaFormat};

use crate::name::NAME_CHARS_MAX;
use crate::{
    BackupId, Digest, JobId, Name, NodeId, TenantId, Time, jobs, keys, limits, models, nodes,
    operators, tenants, usage,
};

fn text() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String)
}

impl PartialSchema for Name {
    fn schema() -> RefOr<Schema> {
        let name = text().min_length(Some(1)).max_length(Some(NAME_CHARS_MAX));
        name.pattern(Some(r"^\S(.*\S)?$")).into()
    }
}

impl PartialSchema for Time {
    fn schema() -> RefOr<Schema> {
        text().format(Some(SchemaFormat::KnownFormat(KnownFormat::DateTime))).into()
    }
}

macro_rules! patterns {
    ($($type:ty: $pattern:literal, $example:expr;)+) => {$(
        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                text().pattern(Some($pattern)).examples([$example]).into()
            }
        }
    )+};
}

patterns! {
    TenantId: "^tnt_[0-9A-Za-z]{22}$", "tnt_02sLnVnz7VDqzZbNlRbnC7";
    JobId: "^job_[0-9A-Za-z]{22}$", "job_02sLnVnz7VDqzZbNlRbnC7";
    BackupId: "^bkp_[0-9A-Za-z]{22}$", "bkp_02sLnVnz7VDqzZbNlRbnC7";
    NodeId: "^n[1-9][0-9]{0,8}$", "n1";
    Digest: "^[0-9a-f]{64}$", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
}

/// Gives types the schema of a text that is one of a few words: `Type, "Name": words;`.
#[macro_export]
macro_rules! words {
    ($($type:ty, $name:literal: $words:expr;)+) => {$(
        impl utoipa::PartialSchema for $type {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                let text = utoipa::openapi::ObjectBuilder::new().schema_type(utoipa::openapi::Type::String);
                text.enum_values(Some($words)).into()
            }
        }

        impl utoipa::ToSchema for $type {
            fn name() -> std::borrow::Cow<'static, str> {
                $name.into()
            }
        }
    )+};
}

words! {
    jobs::Status, "JobStatus": jobs::Status::ALL.map(jobs::Status::name);
    jobs::Priority, "Priority": {
        use crate::jobs::Priority::{High, Low, Normal, Urgent};
        [Low, Normal, High, Urgent].map(jobs::Priority::name)
    };
    jobs::FailureCode, "FailureCode": {
        use crate::jobs::FailureCode::{DeadlineExceeded, TaskFailed, WorkerLost};
        [WorkerLost, TaskFailed, DeadlineExceeded].map(jobs::FailureCode::name)
    };
    keys::Scope, "Scope": keys::Scope::ALL.map(keys::Scope::name);
    operators::Right, "Right": operators::Right::EACH.map(operators::Right::name);
    limits::Policy, "Policy": limits::Policy::ALL.map(limits::Policy::name);
    limits::Scope, "LimitScope": [limits::Scope::Tenant, limits::Scope::Key, limits::Scope::User].map(limits::Scope::name);
    tenants::Status, "TenantStatus": {
        use tenants::Status::{Active, Expired, Suspended, Trial};
        [Trial, Active, Suspended, Expired].map(tenants::Status::name)
    };
    nodes::State, "PlannedNodeState": {
        use nodes::State::{Active, Drained, Draining, Removing};
        [Active, Draining, Drained, Removing].map(nodes::State::name)
    };
    models::Task, "ModelTask": {
        use models::Task::{Classifier, Detector, Encoder, Reader, Reranker, Tagger};
        [Encoder, Classifier, Detector, Reranker, Reader, Tagger].map(models::Task::name)
    };
    usage::Period, "Period": {
        use usage::Period::{CurrentMonth, LastMonth, YearToDate};
        [CurrentMonth, LastMonth, YearToDate].map(usage::Period::name)
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example<T: PartialSchema>() -> String {
        let schema = serde_json::to_value(T::schema()).unwrap();
        schema["examples"][0].as_str().unwrap().to_owned()
    }

    #[test]
    fn examples_have_the_text_form_of_their_type() {
        assert_eq!(
            TenantId::parse(&example::<TenantId>()).unwrap().to_string(),
            example::<TenantId>()
        );
        assert!(JobId::parse(&example::<JobId>()).is_ok());
        assert!(BackupId::parse(&example::<BackupId>()).is_ok());
        assert!(NodeId::parse(&example::<NodeId>()).is_ok());
        assert_eq!(Digest::parse(&example::<Digest>()), Ok(Digest::of(b"")));
    }
}
