//! The variables of a path.

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::request::Parts;
use protocol::outbox::WebhookId;
use protocol::{BackupId, GroupId, JobId, KeyId, Name, NodeId, TenantId};

use crate::error::Problem;

/// A type that can be parsed from one segment of a path; a failure is 404.
pub trait FromSegment: Sized {
    /// Reads a decoded segment.
    fn from_segment(segment: &str) -> Option<Self>;
}

impl FromSegment for String {
    fn from_segment(segment: &str) -> Option<Self> {
        Some(segment.to_owned())
    }
}

impl FromSegment for GroupId {
    fn from_segment(segment: &str) -> Option<Self> {
        let canonical = segment == "0" || !segment.starts_with('0');
        let digits = segment.bytes().all(|byte| byte.is_ascii_digit());
        (canonical && digits).then(|| segment.parse().ok().map(Self)).flatten()
    }
}

impl FromSegment for u32 {
    fn from_segment(segment: &str) -> Option<Self> {
        let plain = !segment.starts_with(['+', '0']);
        segment.parse().ok().filter(|_| plain)
    }
}

impl FromSegment for WebhookId {
    fn from_segment(segment: &str) -> Option<Self> {
        KeyId::from_segment(segment).map(|number| Self(number.0))
    }
}

macro_rules! parsed_segments {
    ($($id:ty),+) => {$(
        impl FromSegment for $id {
            fn from_segment(segment: &str) -> Option<Self> {
                Self::parse(segment).ok()
            }
        }
    )+};
}

parsed_segments!(
    BackupId,
    JobId,
    KeyId,
    NodeId,
    TenantId,
    Name,
    protocol::id::AnswerId,
    protocol::id::FileId,
    protocol::id::DocumentId,
    protocol::id::MessageId,
    protocol::records::RecordKey
);

/// The variables of a path, in order: `Segments<(TenantId,)>`, `Segments<(JobId, u64)>`. A malformed id is 404,
/// like a missing one.
#[derive(Debug, Clone, Copy)]
pub struct Segments<T>(pub T);

/// A path whose one variable is a `T`, by default the key of a record.
pub type Keyed<T = protocol::records::RecordKey> = Result<Segments<(T,)>, Problem>;

/// The one variable of a path.
pub fn key<T>(path: Keyed<T>) -> Result<T, Problem> {
    path.map(|Segments((key,))| key)
}

macro_rules! segments {
    ($($name:ident),+) => {
        impl<State: Sync + Send, $($name: FromSegment),+> FromRequestParts<State> for Segments<($($name,)+)> {
            type Rejection = Problem;

            async fn from_request_parts(parts: &mut Parts, state: &State) -> Result<Self, Problem> {
                let raw = RawPathParams::from_request_parts(parts, state).await;
                let raw = raw.map_err(|_undecodable| Problem::not_found())?;
                let mut raw = raw.iter();
                Ok(Self(($(
                    raw.next()
                        .and_then(|(_, text)| $name::from_segment(text))
                        .ok_or_else(Problem::not_found)?,
                )+)))
            }
        }
    };
}

segments!(A);
segments!(A, B);
