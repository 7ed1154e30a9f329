//! Uploads in the export and the erasure of a user.

use protocol::hash::Sha256;
use protocol::id::FileId;
use protocol::{Digest, JobId};
use web::error::Problem;
use web::portable::{ImportContext, Kind, is_short, is_within, require};
use web::sweep::Sweep;

use super::announce::{BYTES_MAX, NAME_CHARACTERS_MAX};
use super::file::{Content, File};

pub(crate) fn kind() -> Kind {
    Kind::new(check).owned(|file: &File, user| file.user.as_ref() == Some(user))
}

/// Deletes the uploads of an erased user.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    if sweep.user().is_none() {
        return Ok(());
    }
    sweep.delete(None, |file: &File| sweep.erases(file.user.as_ref())).await
}

fn check(file: &mut File, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    require(FileId::parse(file.id.as_str()).is_ok(), "id")?;
    require(JobId::parse(&file.job).is_ok(), "job")?;
    require(is_short(file.name.as_deref(), NAME_CHARACTERS_MAX), "name")?;
    require(file.bytes_max.max(file.size.unwrap_or(0)) <= BYTES_MAX, "size")?;
    require(is_within(file.announced_at, 0), "announced_at")?;
    let Some(Content { parts, size, sha256 }) = file.content.clone() else {
        return require(!file.is_complete, "content");
    };
    require(size <= BYTES_MAX && size == parts.iter().map(|part| part.bytes).sum::<u64>(), "size")?;
    // Later uploads with this hash share the content, so it must be the true one.
    require(file.sha256.is_none_or(|announced| announced == sha256), "sha256")?;
    require(!parts.is_empty() || sha256 == Digest::of(""), "sha256")?;
    let mut hasher = Sha256::new();
    import.content(move |place, content| {
        hasher.update(content);
        let is_last = place + 1 == parts.len();
        require(!is_last || std::mem::take(&mut hasher).finish() == sha256, "sha256")
    });
    Ok(())
}
