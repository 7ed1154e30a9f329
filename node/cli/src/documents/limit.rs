//! The flag `--limit` of lists that may have many pages.

use std::num::NonZero;

use client::{Answer, ClientError, List};
use serde::Serialize;

use crate::output::Output;

#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Limit {
    /// How many at most [default: 50 in a table on a terminal, else all]
    #[arg(long, env = "SKEP_DOCUMENTS_LIMIT", value_name = "N")]
    limit: Option<NonZero<usize>>,
}

impl Limit {
    /// Reads pages until they exceed the limit, which shows that the list goes on.
    pub(super) async fn read<T>(
        self,
        output: Output,
        page: impl AsyncFn(Option<&str>) -> Result<Answer<List<T>>, ClientError>,
    ) -> Result<Vec<T>, ClientError> {
        let mut items = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let list = page(cursor.as_deref()).await?.body;
            items.extend(list.data);
            cursor = list.next_cursor;
            if cursor.is_none() || items.len() > self.rows_max(output) {
                return Ok(items);
            }
        }
    }

    pub(super) fn print(
        self,
        output: Output,
        items: &[impl Serialize],
        fields: &[&str],
    ) -> std::io::Result<()> {
        let shown = items.len().min(self.rows_max(output));
        output.items(&items[..shown], fields)?;
        if shown < items.len() {
            output.omitted(&format!("these are the first {shown}; --limit N shows more"))?;
        }
        Ok(())
    }

    fn rows_max(self, output: Output) -> usize {
        self.limit.map_or_else(|| output.rows_max(), NonZero::get)
    }
}
