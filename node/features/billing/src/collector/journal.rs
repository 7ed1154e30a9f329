//! Copies the changes of a customer to the journal, so that they outlive a restore.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use protocol::TenantId;
use protocol::billing::books::{Booking, Change, Condition, Statement};
use protocol::id::BUCKETS;
use protocol::records::Write;
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use web::error::{Code, Problem, internal};
use web::journal::{Journaled, Repetition, Restored};
use web::timers::Due;

/// Rows of the books, in base64.
#[derive(Serialize, Deserialize)]
pub(crate) struct Image {
    rows: String,
}

/// Writes the rows that the journal lacked at the statement, as this replica has them now.
pub(super) async fn save(
    Due { app, group, .. }: &Due,
    statement: &Statement,
) -> Result<(), Problem> {
    if !app.has_journal() {
        return Ok(());
    }
    let (at, images) = {
        // The shard may have got another owner.
        let view = group.read().await.map_err(|_| Code::NotReady)?;
        (view.time, view.images_of_books(statement.id).map_err(internal)?)
    };
    // Not under the key of the tenant, which goes with its deletion.
    let map = app.map()?;
    let part = (0..BUCKETS).map(TenantId::directory_in).find(|&it| map.shard_of(it) == group.id());
    for image in images {
        // Customers of a shard can have the same time and revision.
        let number = statement.customer.revision << 40 | rand::random::<u64>() >> 24;
        let image = Image { rows: BASE64_STANDARD.encode(image) };
        app.journal_now(part.ok_or_else(|| internal(()))?, at, number, image).await?;
    }
    Ok(())
}

impl Journaled for Image {
    const KIND: &'static str = "books";

    fn repeat(self, restored: &Restored<'_>) -> serde_json::Result<Repetition> {
        let rows = BASE64_STANDARD.decode(self.rows).map_err(serde_json::Error::custom)?;
        let booking =
            Booking { condition: Condition::Revision(0), changes: vec![Change::Restore(rows)] };
        let (writes, remark) = match restored.state.billing.terms() {
            Some(_) => (
                vec![Write::Book(booking)],
                "later invoices, payments and plans of customers are kept",
            ),
            None => (
                Vec::new(),
                "later invoices and payments are LOST: the backup is older than the books",
            ),
        };
        Ok(Repetition { writes, path: "/v1/books".to_owned(), remarks: vec![remark.to_owned()] })
    }
}
