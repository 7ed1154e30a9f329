//! Reads the markup of a document, and the Word file that gives a version its formatting.

use std::collections::BTreeSet;

use formats::export::Basis;
use protocol::TenantId;
use protocol::documents::Document;
use protocol::documents::markup::Markup;
use protocol::jobs::Blob;
use web::app::App;
use web::error::Problem;

use crate::documents::content_of;

pub(in crate::documents) async fn read(
    app: &App,
    tenant: TenantId,
    document: &Document,
) -> Result<Markup, Problem> {
    let Some(stored) = &document.markup else { return Ok(Markup::default()) };
    content_of(document.id, app.system.blobs.of(tenant).json(stored.marks).await)
}

/// A [`Basis`] whose file is not read yet.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::documents) struct StoredBasis {
    file: Option<Blob>,
    accepted: Option<BTreeSet<u32>>,
}

impl StoredBasis {
    /// The comparison of the newest round from which the version has a change, unless a later file has replaced it.
    pub(in crate::documents) fn of(document: &Document, markup: &Markup, version: u64) -> Self {
        let kept = document.docx_of(version);
        let since = kept.map(|it| it.version).filter(|&since| since <= version).unwrap_or(0);
        let files = document.markup.as_ref().map_or(&[][..], |stored| &stored.files);
        for (round, files) in markup.rounds.iter().zip(files).rev() {
            let accepted = round.accepted_in(version);
            if since <= round.base_version && files.comparison.is_some() && !accepted.is_empty() {
                return Self { file: files.comparison, accepted: Some(accepted) };
            }
        }
        Self { file: kept.map(|it| it.file.blob), accepted: None }
    }

    /// Appends its file to the body of a request to a parser.
    pub(in crate::documents) async fn append(
        self,
        app: &App,
        tenant: TenantId,
        document: &Document,
        body: &mut Vec<u8>,
    ) -> Result<Basis, Problem> {
        let Some(file) = self.file else { return Ok(Basis::default()) };
        let content = content_of(document.id, app.system.blobs.of(tenant).get(file).await)?;
        body.extend_from_slice(&content);
        Ok(Basis { bytes: content.len(), accepted: self.accepted })
    }
}
