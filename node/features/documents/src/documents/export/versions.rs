//! Reads the texts of two versions, and the edits, authors and comments of the versions between them.

use formats::export::Revision;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::TenantId;
use protocol::documents::markup::{Signature, SignedSplice, date_of};
use protocol::documents::{Document, Version};
use protocol::id::DocumentId;
use protocol::people::User;
use web::app::App;
use web::error::Problem;
use web::query::{Consistency, Order};

use crate::documents::history::{authors, text_at};
use crate::documents::{content_of, store};

/// Bytes of stored edits that an export reads. The changes of older versions lose their authors.
const EDIT_BYTES_MAX: u64 = 32 << 20;
const VERSIONS_AT_ONCE: usize = 100;
const BLOBS_AT_ONCE: usize = 16;

/// The way from one version to a later one.
pub(super) struct History {
    pub(super) from: u64,
    pub(super) old: String,
    pub(super) new: String,
    /// The versions after `from` that have an edit or a comment, oldest first.
    pub(super) steps: Vec<Step>,
}

/// One version of a [`History`].
pub(super) struct Step {
    pub(super) revision: Revision,
    /// The splices that give the text before. `None` if they were not read.
    pub(super) undo: Option<Vec<SignedSplice>>,
}

impl History {
    /// Without `from`, it begins at the oldest kept version.
    pub(super) async fn read(
        app: &App,
        tenant: TenantId,
        document: &Document,
        from: Option<u64>,
        to: u64,
        unnamed: Option<&str>,
    ) -> Result<Self, Problem> {
        let id = document.id;
        let mut versions = versions(app, tenant, id, from.unwrap_or(1), to).await?;
        let from = from.or_else(|| Some(versions.first()?.version)).unwrap_or(to);
        let old = text_at(app, tenant, document, from).await?.text;
        let new = text_at(app, tenant, document, to).await?.text;
        versions
            .retain(|it| it.version > from && (it.undo.is_some() || it.remark.comment.is_some()));
        let mut room = Some(EDIT_BYTES_MAX);
        let mut reads = Vec::new();
        let authors = authors(app, tenant, &versions).await?;
        for mut version in versions.into_iter().rev() {
            let display_name = authors.get(&version.author).and_then(User::readable_name);
            version.remark.author_name = version.remark.author_name.or(display_name);
            if !version.author.starts_with("user:") && version.remark.author_name.is_none() {
                version.remark.author_name = unnamed.map(str::to_owned);
            }
            room = room.and_then(|room| room.checked_sub(version.undo.map_or(0, |it| it.bytes)));
            reads.push(Box::pin(Step::read(app, tenant, version, room.is_some())));
        }
        reads.reverse();
        let steps = stream::iter(reads).buffered(BLOBS_AT_ONCE).try_collect().await?;
        Ok(Self { from, old, new, steps })
    }

    /// The authors of the accepted suggestions.
    pub(super) fn signatures(&self) -> impl Iterator<Item = &Signature> {
        self.steps
            .iter()
            .flat_map(|step| step.undo.iter().flatten())
            .filter_map(|it| it.by.as_ref())
    }
}

impl Step {
    async fn read(
        app: &App,
        tenant: TenantId,
        version: Version,
        has_room: bool,
    ) -> Result<Self, Problem> {
        let undo = match version.undo {
            _ if !has_room => None,
            None => Some(Vec::new()),
            Some(undo) => {
                Some(content_of(version.document, app.system.blobs.of(tenant).json(undo).await)?)
            }
        };
        let date = date_of(version.created_at);
        let author = version.remark.author_name.unwrap_or(version.author);
        Ok(Self { revision: Revision { author, date, comment: version.remark.comment }, undo })
    }
}

/// The kept versions from `first` to `last`.
async fn versions(
    app: &App,
    tenant: TenantId,
    id: DocumentId,
    first: u64,
    last: u64,
) -> Result<Vec<Version>, Problem> {
    let mut all: Vec<Version> = Vec::new();
    let mut after = first - 1;
    while after < last {
        let start = Some(Version::record(id, after));
        let query = store::query::<Version>(start, VERSIONS_AT_ONCE, Order::Ascending);
        let page = store::values::<Version>(app, tenant, query, Consistency::Linearizable).await?;
        all.extend(page.values.into_iter().filter(|it| it.document == id && it.version <= last));
        match all.last().filter(|newest| newest.version > after) {
            Some(newest) => after = newest.version,
            None => break,
        }
    }
    Ok(all)
}
