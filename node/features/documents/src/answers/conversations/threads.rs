//! Conversations with titles and times, for clients that show a list of them.

use std::cmp::Reverse;
use std::ops::Range;

use axum::http::StatusCode;
use base::grant::Grant;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::Time;
use protocol::records::{Check, RecordId, RecordKey, RecordVersion, Write};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::boxed;
use web::error::{Problem, internal};
use web::grants::Viewpoint;
use web::idempotency::IdempotentWrite;
use web::optimistic::{Cost, replacing};
use web::query::Consistency;

use super::{Conversation, KEPT_MS, Turn, key_of, of_owner, shown_to, turns_of};

const READS_AT_ONCE: usize = 8;

/// A conversation as its owner sees it.
#[derive(Debug)]
pub struct Thread {
    pub name: RecordKey,
    pub title: Option<String>,
    pub created_at: Time,
    pub updated_at: Time,
    /// The turns that quote no hidden document, the oldest first.
    pub turns: Vec<Turn>,
}

impl Thread {
    /// A conversation of the caller; 404 if there is none.
    #[boxed]
    pub async fn named(
        app: &App,
        viewpoint: &Viewpoint,
        name: &RecordKey,
    ) -> Result<Self, Problem> {
        let id = RecordId::of::<Conversation>(key_of(viewpoint.user_id().as_ref(), name));
        let (record, _) = app.record(viewpoint.tenant, id, Consistency::Linearizable).await?;
        Self::of(app, viewpoint, record.value().map_err(internal)?, record.version()).await
    }

    /// A range of the caller's conversations, the last changed one first.
    #[boxed]
    pub async fn list(
        app: &App,
        viewpoint: &Viewpoint,
        range: Range<usize>,
    ) -> Result<Vec<Self>, Problem> {
        let own = of_owner(viewpoint.user_id().as_ref());
        let mut all = app.all_records::<Conversation>(viewpoint.tenant, Some(own)).await?;
        all.sort_by_key(|(_, stored)| Reverse(stored.version));
        let page = all.into_iter().skip(range.start).take(range.len());
        let reads: Vec<_> =
            page.map(|(one, stored)| Self::of(app, viewpoint, one, stored)).collect();
        stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await
    }

    /// Stores a conversation without turns, and gives its new name.
    #[boxed]
    pub async fn create(
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        grant: Grant,
        title: Option<String>,
        write: &IdempotentWrite,
    ) -> Result<(CommittedWrite, RecordKey), Problem> {
        let conversation = Conversation {
            name: RecordKey::of_id(base::clock::new_id()),
            user: caller.viewpoint().user_id(),
            title,
            turns: app.system.blobs.put_json(grant, &Vec::<Turn>::new()).await?,
            until: base::clock::now().plus_ms(KEPT_MS),
        };
        let decide = || async { Ok((replacing(&conversation, 0)?, conversation.name.clone())) };
        app.commit_decision(caller, write, (StatusCode::CREATED, Cost::Units(0)), decide).await
    }

    /// Changes the title of a conversation.
    #[boxed]
    pub async fn retitle(
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        name: &RecordKey,
        title: &str,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let key = key_of(caller.viewpoint().user_id().as_ref(), name);
        let decide = || async {
            let found = app.find::<Conversation>(caller.tenant, key.clone()).await?;
            let (stored, version) = found.ok_or_else(Problem::not_found)?;
            Ok((replacing(&Conversation { title: Some(title.to_owned()), ..stored }, version)?, ()))
        };
        let terms = (StatusCode::OK, Cost::Units(0));
        Ok(app.commit_decision(caller, write, terms, decide).await?.0)
    }

    /// Deletes a conversation; 404 if there is none.
    #[boxed]
    pub async fn delete(
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        name: &RecordKey,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let user = caller.viewpoint().user_id();
        let id = RecordId::of::<Conversation>(key_of(user.as_ref(), name));
        let checks = vec![(id.clone(), Check::Exists)];
        app.transact(caller, checks, vec![Write::Delete(id)], write).await
    }

    async fn of(
        app: &App,
        viewpoint: &Viewpoint,
        conversation: Conversation,
        RecordVersion { created_at, updated_at, .. }: RecordVersion,
    ) -> Result<Self, Problem> {
        let turns = turns_of(app, viewpoint.tenant, &conversation).await?;
        let turns = shown_to(app, viewpoint, turns).await?;
        let Conversation { name, title, .. } = conversation;
        Ok(Self { name, title, created_at, updated_at, turns })
    }
}
