//! The documents that the collection has before an import.

use std::collections::{BTreeMap, HashMap};

use client::documents::{DocumentFilter, StoredDocument, WriteOptions};
use client::{Client, ClientError};

use super::names::with_row;
use crate::documents::calls::patiently;
use crate::output::Output;

const PAGE_DOCUMENTS: usize = 1_000;
/// Up to this number, documents are read one by one, which is cheaper than the list of a large collection.
pub(super) const LOOKUPS_MAX: usize = 20;

/// The collection of an import, and the way to it.
#[derive(Clone, Copy)]
pub(super) struct Remote<'a> {
    pub(super) client: &'a Client,
    pub(super) collection: Option<&'a str>,
    pub(super) options: WriteOptions,
    pub(super) output: Output,
}

impl Remote<'_> {
    /// A page of the collection, newest first, and the cursor of the next one.
    pub(super) async fn page(
        &self,
        cursor: Option<&str>,
    ) -> Result<(Vec<StoredDocument>, Option<String>), ClientError> {
        let collection = self.collection;
        let filter = DocumentFilter {
            collection,
            title: None,
            limit: Some(PAGE_DOCUMENTS),
            newest_first: true,
        };
        let mut page =
            patiently(self.output, || self.client.filter_documents(filter, cursor)).await?.body;
        // Without a collection, the list has the documents of all collections.
        page.data.retain(|document| document.collection.as_deref() == collection);
        Ok((page.data, page.next_cursor))
    }

    async fn look_up(&self, external_id: &str) -> Result<Option<StoredDocument>, ClientError> {
        let call = || self.client.document_by_external_id(self.collection, external_id);
        Ok(patiently(self.output, call).await?.body)
    }
}

/// Documents of a collection, without their texts.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) by_external_id: BTreeMap<String, StoredDocument>,
    /// The ids of the documents without an external id, by the hashes of their texts.
    pub(super) unnamed: HashMap<String, String>,
}

impl Known {
    /// Lists the collection. If it is large and only a few files matter, looks those up instead. With `seeks_renames`,
    /// a new one among them needs the list.
    pub(super) async fn read(
        remote: Remote<'_>,
        only: Option<&[&str]>,
        seeks_renames: bool,
    ) -> Result<Self, ClientError> {
        let mut known = Self::default();
        let mut few = only.filter(|file_ids| file_ids.len() <= LOOKUPS_MAX);
        let mut cursor = None;
        loop {
            let (documents, next) = remote.page(cursor.as_deref()).await?;
            known.extend(documents);
            cursor = next;
            if cursor.is_none() {
                return Ok(known);
            }
            if let Some(file_ids) = few.take()
                && known.look_up_all(remote, file_ids).await?
                && (!seeks_renames
                    || file_ids.iter().all(|&id| known.by_external_id.contains_key(id)))
            {
                return Ok(known);
            }
        }
    }

    /// Returns `false` if one of the files has rows, which only the list finds in few requests.
    async fn look_up_all(
        &mut self,
        remote: Remote<'_>,
        file_ids: &[&str],
    ) -> Result<bool, ClientError> {
        for file_id in file_ids {
            let whole = remote.look_up(file_id).await?;
            if whole.is_none() && remote.look_up(&with_row(file_id, Some(1))).await?.is_some() {
                return Ok(false);
            }
            self.extend(whole);
        }
        Ok(true)
    }

    fn extend(&mut self, documents: impl IntoIterator<Item = StoredDocument>) {
        for document in documents {
            if let Some(external_id) = document.external_id.clone() {
                self.by_external_id.insert(external_id, document);
            } else {
                self.unnamed.insert(document.sha256, document.id);
            }
        }
    }
}
