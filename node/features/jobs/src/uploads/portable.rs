//! Checks the uploaded files of an import.

use protocol::hash::Sha256;
use protocol::id::FileId;
use protocol::{Digest, JobId};
use web::error::Problem;
use web::portable::{Arrival, Kind, is_short, is_within, require};

use super::announce::{BYTES_MAX, NAME_CHARACTERS_MAX};
use super::file::{Content, File};

pub(crate) fn kind() -> Kind {
    Kind::new(check).owned(|file: &File, user| file.user.as_ref() == Some(user))
}

fn check(file: &mut File, arrival: &mut Arrival<'_>) -> Result<(), Problem> {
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
    arrival.content(move |place, content| {
        hasher.update(content);
        let is_last = place + 1 == parts.len();
        require(!is_last || std::mem::take(&mut hasher).finish() == sha256, "sha256")
    });
    Ok(())
}
