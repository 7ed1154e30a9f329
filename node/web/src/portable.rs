//! The collections that move with a tenant to another cluster. Each of them is declared with a [`Kind`].
//!
//! Invariant: an import stores only a value that its type has parsed and its kind has checked. Index entries, blobs and
//! timers come from that value and never from the file.

use std::fmt;

use bytes::Bytes;
use futures::future::BoxFuture;
use protocol::jobs::Blob;
use protocol::people::UserId;
use protocol::records::{Collection, Record, RecordId, RecordKey, Write};
use protocol::{TenantId, Time};
use raft::boxed;
use serde_json::value::{RawValue, to_raw_value};

use crate::app::App;
use crate::error::{Problem, internal};
use crate::grants::Viewpoint;

/// The clock of another cluster may be so far ahead.
const SKEW_MS: u64 = 86_400_000;

/// Declares how the records of one collection leave and arrive.
pub struct Kind {
    pub name: &'static str,
    /// Whether the export of a user may have such records.
    pub has_owners: bool,
    check: Box<Check>,
    is_owner: Box<IsOwner>,
    show: Box<Show>,
    revise: Option<Revise>,
}

type Check = dyn Fn(&RawValue, &mut ImportContext<'_>) -> Result<Write, Problem> + Send + Sync;
type IsOwner = dyn Fn(&Record, &UserId) -> Result<bool, Problem> + Send + Sync;
type Show = dyn Fn(&Record) -> Result<Exported, Problem> + Send + Sync;
/// Removes what the caller of an export may not see from a record.
pub type Revise = for<'a> fn(&'a App, &'a Viewpoint, &'a Record) -> Revised<'a>;
pub type Revised<'a> = BoxFuture<'a, Result<Exported, Problem>>;
/// Checks the content of the blob at a place of [`Collection::blobs`]. It gets each blob once, in that order.
pub type ContentCheck = Box<dyn FnMut(usize, &[u8]) -> Result<(), Problem> + Send>;

impl Kind {
    /// `check` refuses a value that the API would refuse, and replaces what is valid only in the other cluster.
    pub fn new<C: Collection + 'static>(
        check: fn(&mut C, &mut ImportContext<'_>) -> Result<(), Problem>,
    ) -> Self {
        let check = move |value: &RawValue, import: &mut ImportContext<'_>| {
            // The error of the parser may quote content.
            let mut value: C = serde_json::from_str(value.get()).map_err(|_| invalid("value"))?;
            check(&mut value, import)?;
            require(value.key() == *import.key, "key")?;
            Write::put(&value).map_err(internal)
        };
        Self {
            name: C::NAME,
            has_owners: false,
            check: Box::new(check),
            is_owner: Box::new(|_, _| Ok(false)),
            show: Box::new(Exported::as_stored),
            revise: None,
        }
    }

    /// Selects the records for the export of a user.
    #[must_use]
    pub fn owned<C: Collection + 'static>(self, is_owner: fn(&C, &UserId) -> bool) -> Self {
        let is_owner = move |record: &Record, user: &UserId| {
            Ok(is_owner(&record.value().map_err(internal)?, user))
        };
        Self { has_owners: true, is_owner: Box::new(is_owner), ..self }
    }

    /// Removes secrets from each exported value.
    #[must_use]
    pub fn cleaned<C: Collection + 'static>(self, clean: fn(&mut C)) -> Self {
        let show = move |record: &Record| {
            let mut value = record.value().map_err(internal)?;
            clean(&mut value);
            Exported::of(&value)
        };
        Self { show: Box::new(show), ..self }
    }

    #[must_use]
    pub fn revised(self, revise: Revise) -> Self {
        Self { revise: Some(revise), ..self }
    }

    pub fn is_owner(&self, record: &Record, user: &UserId) -> Result<bool, Problem> {
        (self.is_owner)(record, user)
    }

    /// A record as the export of a caller has it.
    #[boxed]
    pub async fn export(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
        record: &Record,
    ) -> Result<Exported, Problem> {
        match self.revise {
            Some(revise) => revise(app, viewpoint, record).await,
            None => (self.show)(record),
        }
    }

    /// The write that stores a value of a file.
    pub fn import(
        &self,
        value: &RawValue,
        import: &mut ImportContext<'_>,
    ) -> Result<Write, Problem> {
        (self.check)(value, import)
    }
}

impl fmt::Debug for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// A record in an export.
#[derive(Debug)]
pub struct Exported {
    pub value: Box<RawValue>,
    pub blobs: Vec<Blob>,
    /// The content of the only blob, if it was made for the export.
    pub made: Option<Bytes>,
}

impl Exported {
    pub fn as_stored(record: &Record) -> Result<Self, Problem> {
        let value = record.value().map_err(internal)?;
        Ok(Self { value, blobs: record.content.blobs.clone(), made: None })
    }

    pub fn of(value: &impl Collection) -> Result<Self, Problem> {
        Ok(Self { value: to_raw_value(value).map_err(internal)?, blobs: value.blobs(), made: None })
    }
}

/// The context of one record of an import, and the things that its kind asks for.
pub struct ImportContext<'a> {
    pub app: &'a App,
    pub tenant: TenantId,
    pub key: &'a RecordKey,
    /// The largest request that the plan of the tenant allows.
    pub request_bytes_max: Option<u64>,
    pub steps: ImportSteps,
}

/// The things that an import must do for one record.
#[derive(Default)]
pub struct ImportSteps {
    pub content: Option<ContentCheck>,
    /// Records that follow from this one. Like the record itself, they must not exist yet.
    pub derived: Vec<Write>,
    /// Why this cluster cannot use the record. The import goes on without it.
    pub skip: Option<&'static str>,
    /// A record that must have arrived earlier.
    pub parent: Option<Parent>,
    /// The record is skipped unless the node may call these addresses.
    pub urls: Vec<String>,
    /// Runs before the records are written, and not in a dry run.
    pub preparation: Option<BoxFuture<'static, Result<(), Problem>>>,
}

/// A record that another one refers to, and a condition on its JSON.
pub struct Parent {
    pub id: RecordId,
    pub fits: Box<Fits>,
}

type Fits = dyn Fn(&[u8]) -> bool + Send + Sync;

impl ImportContext<'_> {
    /// Sets the check of the record's blobs.
    pub fn content(
        &mut self,
        check: impl FnMut(usize, &[u8]) -> Result<(), Problem> + Send + 'static,
    ) {
        self.steps.content = Some(Box::new(check));
    }

    pub fn derive(&mut self, value: &impl Collection) -> Result<(), Problem> {
        self.steps.derived.push(Write::put(value).map_err(internal)?);
        Ok(())
    }

    /// Demands a record that has arrived earlier and fits.
    pub fn needs<P: Collection>(
        &mut self,
        key: RecordKey,
        fits: impl Fn(&P) -> bool + Send + Sync + 'static,
    ) {
        let fits = move |json: &[u8]| serde_json::from_slice(json).is_ok_and(|value| fits(&value));
        self.steps.parent = Some(Parent { id: RecordId::of::<P>(key), fits: Box::new(fits) });
    }

    /// Checks the form of an address that the record makes the node call.
    pub fn calls(&mut self, url: &str) -> Result<(), Problem> {
        let parsed = fetch::outbound::parse_url(url).map_err(|_| invalid("url"))?;
        self.steps.urls.push(url.to_owned());
        require(parsed.as_str() == url, "url")
    }

    /// 413 for content that no request of the tenant could have brought.
    pub fn check_size(&self, bytes: u64) -> Result<(), Problem> {
        let exceeded = self.request_bytes_max.filter(|&most| bytes > most);
        exceeded.map_or(Ok(()), |most| Err(Problem::too_large(most, bytes)))
    }
}

impl fmt::Debug for ImportContext<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ImportContext")
    }
}

impl fmt::Debug for ImportSteps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ImportSteps")
    }
}

impl fmt::Debug for Parent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a record of {}", self.id.collection)
    }
}

/// 422 that names a field, unless a condition on it holds.
pub fn require(holds: bool, field: &str) -> Result<(), Problem> {
    if holds { Ok(()) } else { Err(invalid(field)) }
}

/// 422 for a field of a record.
#[must_use]
pub fn invalid(field: &str) -> Problem {
    Problem::invalid(format!("/{field}"), "is not valid").detail(format!("{field} is not valid"))
}

/// Whether a time lies at most `ahead_ms` in the future.
#[must_use]
pub fn is_within(time: Time, ahead_ms: u64) -> bool {
    time <= base::clock::now().plus_ms(ahead_ms + SKEW_MS)
}

/// Whether a text is absent or has at most so many characters.
#[must_use]
pub fn is_short(text: Option<&str>, characters_max: usize) -> bool {
    text.is_none_or(|text| text.chars().count() <= characters_max)
}

/// Like [`is_short`], for a text that is shown on one line.
#[must_use]
pub fn is_line(text: Option<&str>, characters_max: usize) -> bool {
    is_short(text, characters_max) && text.is_none_or(|text| !text.contains(char::is_control))
}
