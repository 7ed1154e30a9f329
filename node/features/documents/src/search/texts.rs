//! Reads the texts in which a search has hits, within the memory and the time of a request.

use std::cell::OnceCell;
use std::sync::LazyLock;

use actors::indexes::{Locator, stored_blocks, unless_lost};
use base::shares::{CpuTime, Pool, compute, share_of_cores};
use protocol::TenantId;
use protocol::documents::search::Match;
use search::IsLate;
use structure::Structure;
use web::app::{App, unanswered};
use web::error::{Problem, internal};
use web::memory::READ_WAIT;

/// A longer text is searched on another thread.
pub(super) const INLINE_BYTES_MAX: u64 = 8 << 10;
const LONG_TEXTS_MAX: usize = 12;

/// Long texts that a node holds and searches at a time.
static LONG_TEXTS: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("searched_texts", LONG_TEXTS_MAX, share_of_cores()));

/// A text in which hits are looked for. Its blocks are inferred only if there is one.
pub(super) struct Searched {
    pub(super) text: String,
    structure: OnceCell<Structure>,
    is_from_file: bool,
}

impl Searched {
    pub(super) fn locator(&self) -> Locator<'_> {
        Locator::new(&self.text, self.structure())
    }

    pub(super) fn structure(&self) -> &Structure {
        self.structure.get_or_init(|| Structure::inferred(&self.text))
    }

    /// The blocks along which its passages are cut.
    pub(super) fn file_structure(&self) -> Option<&Structure> {
        self.structure.get().filter(|_| self.is_from_file)
    }
}

/// Reads a text and searches it within the time that the request has left. `None` if the text is lost.
pub(super) async fn in_text<T: Send + 'static>(
    app: &App,
    tenant: TenantId,
    Match { text, blocks, .. }: Match,
    time: &mut CpuTime,
    search: impl FnOnce(&Searched, IsLate<'_>) -> Option<T> + Send + 'static,
) -> Result<Option<T>, Problem> {
    let is_long = text.bytes > INLINE_BYTES_MAX;
    let place = if is_long { Some(LONG_TEXTS.take(tenant, 1, READ_WAIT).await?) } else { None };
    let Some(text) = unless_lost(app.system.blobs.of(tenant).text(text).await)? else {
        return Ok(None);
    };
    let stored = stored_blocks(&app.system.blobs.of(tenant), blocks).await?;
    let bytes = text.len();
    let mut left = *time;
    let run = move || {
        let _place = place;
        let own = stored.and_then(|stored| Structure::decode(&stored, &text));
        let searched = Searched {
            is_from_file: own.is_some(),
            structure: own.map_or_else(OnceCell::new, OnceCell::from),
            text,
        };
        let found = left.spend(|is_late| search(&searched, is_late));
        (found, left)
    };
    let (found, left) = if is_long { compute(bytes, run).await.map_err(internal)? } else { run() };
    *time = left;
    found.map(Some).ok_or_else(|| unanswered(&actors::OwnerError::Deadline))
}
