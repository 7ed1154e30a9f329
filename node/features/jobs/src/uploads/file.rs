//! The record of an uploaded file.

use api::records::{Resource, Versioned};
use protocol::admission::Upload;
use protocol::documents::UPLOAD_KEPT_MS;
use protocol::id::FileId;
use protocol::jobs::Blob;
use protocol::people::UserId;
use protocol::records::timers::Timer;
use protocol::records::{Check, Collection, IndexEntry, RecordId, RecordKey, Write};
use protocol::{Digest, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::{Code, Problem};
use web::grants::{Viewpoint, user_entry};
use web::query::Consistency;

/// Most files of one upload or job.
pub const FILES_MAX: usize = 1_000;
/// A file that is not complete is deleted so long after its announcement.
pub(super) const ABANDONED_MS: u64 = 86_400_000;

/// A file as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct File {
    pub id: RecordKey,
    /// The `job_id` of its upload.
    pub job: String,
    pub name: Option<String>,
    /// The announced size.
    pub(super) size: Option<u64>,
    /// The announced hash.
    pub(super) sha256: Option<Digest>,
    pub(super) bytes_max: u64,
    pub(super) content: Option<Content>,
    pub is_complete: bool,
    pub(super) announced_at: Time,
    /// The user who has announced it. A file may be the source of a restricted document, so a user who is no admin
    /// reaches only its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
}

/// Content that has arrived and was checked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Content {
    pub(super) parts: Vec<Blob>,
    pub(super) size: u64,
    pub(super) sha256: Digest,
}

impl File {
    /// The id of a file's record.
    pub fn record(id: FileId) -> RecordId {
        RecordId::of::<Self>(key(id))
    }

    /// The file with the content that it has now, for good.
    #[must_use]
    pub fn completed(self) -> Self {
        Self { is_complete: true, ..self }
    }

    /// The check that the content is still the one of the record with this version.
    pub(super) fn same_content(&self, version: u64) -> Check {
        if self.is_fixed() { Check::Exists } else { Check::Unchanged(version) }
    }

    /// The write that stores this record.
    pub fn write(&self) -> Result<Write, Problem> {
        Write::put(self).map_err(|_| Code::Internal.into())
    }

    /// How the next content counts.
    pub(super) fn next_upload(&self) -> Upload {
        if self.content.is_some() { Upload::Repeated } else { Upload::First }
    }

    pub(super) fn stored_bytes(&self) -> u64 {
        self.content.as_ref().map_or(0, |content| content.size)
    }

    pub(super) fn expires_at(&self) -> Time {
        self.announced_at.plus_ms(if self.is_complete { UPLOAD_KEPT_MS } else { ABANDONED_MS })
    }

    pub(super) fn content_hash(&self) -> Option<Digest> {
        self.content.as_ref().map(|content| content.sha256)
    }

    fn is_fixed(&self) -> bool {
        self.is_complete || self.sha256.is_some()
    }
}

/// Ids and hashes are always valid keys.
fn key(value: impl ToString) -> RecordKey {
    RecordKey::parse(&value.to_string()).unwrap_or_default()
}

/// Finds the files of a user that have a content, or those of the whole tenant.
pub(super) fn by_hash(user: Option<&UserId>, sha256: Digest) -> IndexEntry {
    match user {
        Some(user) => user_entry(user, &sha256.to_string()),
        None => IndexEntry { index: RecordKey::constant("sha256"), value: key(sha256) },
    }
}

pub(super) fn by_user(user: &UserId) -> IndexEntry {
    user_entry(user, "")
}

impl Collection for File {
    const NAME: &'static str = "files";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    /// Other files share only content that can no longer change.
    fn indexes(&self) -> Vec<IndexEntry> {
        let fixed = self.content_hash().filter(|_| self.is_fixed());
        let mut entries = Vec::from_iter(fixed.map(|sha256| by_hash(None, sha256)));
        if let Some(user) = &self.user {
            entries.push(by_user(user));
            entries.extend(fixed.map(|sha256| by_hash(Some(user), sha256)));
        }
        entries
    }

    fn blobs(&self) -> Vec<Blob> {
        self.content.iter().flat_map(|content| content.parts.clone()).collect()
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at()))
    }
}

impl Resource for File {
    type Shown = api::uploads::UploadedFile;

    fn show(self, versioned: Versioned) -> api::uploads::UploadedFile {
        let status = match &self.content {
            None => "pending",
            Some(_) if self.is_complete => "complete",
            Some(_) => "uploaded",
        };
        api::uploads::UploadedFile {
            file_id: self.id.to_string(),
            status: status.to_owned(),
            size: self.content.as_ref().map(|content| content.size),
            sha256: self.content.as_ref().map(|content| content.sha256.to_string()),
            expires_at: self.expires_at().to_string(),
            name: self.name,
            versioned,
        }
    }
}

/// A file and the version of its record.
pub(super) async fn stored_file(
    app: &App,
    tenant: TenantId,
    id: FileId,
) -> Result<(File, u64), Problem> {
    let (record, _) = app.record(tenant, File::record(id), Consistency::Linearizable).await?;
    Ok((record.value().map_err(|_| Code::Internal)?, record.version))
}

/// Like [`stored_file`]; 404 also if the caller does not reach the file.
pub(super) async fn reached_file(
    app: &App,
    viewpoint: &Viewpoint,
    id: FileId,
) -> Result<(File, u64), Problem> {
    let (file, version) = stored_file(app, viewpoint.tenant, id).await?;
    if viewpoint.reaches(file.user.as_ref()) {
        Ok((file, version))
    } else {
        Err(Problem::not_found())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_expires_after_a_day_and_a_complete_one_after_a_week() {
        let record = File::record(FileId(1));
        let file = File {
            id: record.key.clone(),
            job: String::new(),
            name: None,
            size: None,
            sha256: None,
            bytes_max: 0,
            content: None,
            is_complete: false,
            announced_at: Time(5),
            user: None,
        };
        for (file, days) in [(file.clone(), 1), (file.completed(), 7)] {
            assert_eq!(file.timer(), Some(record.clone().expiry(Time(5 + days * 86_400_000))));
        }
    }
}
