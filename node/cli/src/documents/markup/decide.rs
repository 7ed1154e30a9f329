//! The commands that decide suggestions and comments. `--all` sends the ids that it has listed, so whatever arrives
//! in between stays open.

use client::Client;
use client::documents::{Decisions, Markup, MarkupResult, MarkupState, SuggestionState, Unit};

use crate::failure::{Exit, Failure};

#[derive(Debug, clap::Args)]
pub struct Accept {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// Let --all also accept changes that the other side did not track
    #[arg(long, env = "SKEP_UNTRACKED")]
    untracked: bool,
}

#[derive(Debug, clap::Args)]
pub struct Selection {
    /// The document: its id, title or path
    pub(super) id: String,
    /// Ids from `skep documents markup`
    #[arg(value_name = "NUMBER", required_unless_present = "all")]
    numbers: Vec<u32>,
    /// All that are open
    #[arg(long, env = "SKEP_ALL", conflicts_with = "numbers")]
    all: bool,
    /// Change nothing unless the document has this version
    #[arg(long, env = "SKEP_IF_VERSION", value_name = "N")]
    if_version: Option<u64>,
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The document: its id, title or path
    pub(super) id: String,
    /// Ids from `skep documents markup --all`
    #[arg(value_name = "NUMBER", required = true)]
    numbers: Vec<u32>,
}

impl Accept {
    pub(super) async fn send(self, client: &Client) -> Result<MarkupResult, Failure> {
        let decisions = |accept| Decisions { accept, ..Decisions::default() };
        self.selection.decide(client, |markup| self.acceptable(markup), decisions).await
    }

    fn acceptable(&self, markup: &Markup) -> Result<Vec<u32>, Failure> {
        let open = markup.suggestions.iter().filter(|it| it.state == SuggestionState::Open);
        let untracked = open.clone().filter(|it| it.untracked);
        let untracked = Vec::from_iter(untracked.map(|it| it.id.to_string())).join(", ");
        if !self.untracked && !untracked.is_empty() {
            let why = format!("nothing was accepted: these changes were not tracked: {untracked}");
            return Err(
                Failure::new(Exit::Refused, why).with_hint("decide them first, or add --untracked")
            );
        }
        Ok(open.map(|it| it.id).collect())
    }
}

impl Selection {
    pub(super) async fn reject(self, client: &Client) -> Result<MarkupResult, Failure> {
        let all = |markup: &Markup| Ok(markup.suggestions.iter().map(|it| it.id).collect());
        self.decide(client, all, |reject| Decisions { reject, ..Decisions::default() }).await
    }

    pub(super) async fn resolve(self, client: &Client) -> Result<MarkupResult, Failure> {
        let all = |markup: &Markup| Ok(markup.comments.iter().map(|it| it.id).collect());
        self.decide(client, all, |resolve| Decisions { resolve, ..Decisions::default() }).await
    }

    async fn decide(
        &self,
        client: &Client,
        all: impl FnOnce(&Markup) -> Result<Vec<u32>, Failure>,
        decisions: fn(Vec<u32>) -> Decisions,
    ) -> Result<MarkupResult, Failure> {
        let mut ids = self.numbers.clone();
        if self.all {
            let markup =
                client.document_markup(&self.id, MarkupState::Open, Unit::Char).await?.body;
            ids = all(&markup)?;
            if ids.is_empty() {
                return Ok(MarkupResult { version: markup.version, ids });
            }
        }
        let decisions = Decisions { if_version: self.if_version, ..decisions(ids) };
        Ok(client.decide_markup(&self.id, &decisions).await?.body)
    }
}

impl Named {
    pub(super) async fn reopen(self, client: &Client) -> Result<MarkupResult, Failure> {
        let decisions = Decisions { reopen: self.numbers, ..Decisions::default() };
        Ok(client.decide_markup(&self.id, &decisions).await?.body)
    }

    pub(super) async fn delete(self, client: &Client) -> Result<MarkupResult, Failure> {
        let decisions = Decisions { delete: self.numbers, ..Decisions::default() };
        Ok(client.decide_markup(&self.id, &decisions).await?.body)
    }
}
