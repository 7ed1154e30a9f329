//! Several users edit, suggest, comment and decide in a seeded order while the owner is killed. After each step, the
//! text and the markup must equal a model in which every phrase has an identity.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use client::documents::{
    Anchor, Change, Decisions, MarkupOptions, MarkupState, NewComment, NewSuggestion, Place,
    Redline, SuggestionState, TextRange, Unit,
};
use client::{Client, Retry};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tests::Options;
use tokio::sync::Notify;

use super::Draft;
use crate::stage::{on_three_nodes, same};

const SEED: u64 = 7;
const STEPS: usize = 120;
const LINES: usize = 4;
/// Every line begins its life with it, so a search for the words of a comment would find the wrong place.
const REPEATED: &str = "within thirty days";

/// Words that are changed as a whole. Their successor has another serial.
#[derive(Clone)]
struct Phrase {
    serial: usize,
    words: String,
    /// The text up to the next phrase, which never changes.
    tail: String,
}

struct Proposal {
    serial: usize,
    replacement: String,
    state: SuggestionState,
}

#[derive(Default)]
struct Model {
    id: String,
    serials: usize,
    /// Two for each line.
    phrases: Vec<Phrase>,
    /// The serial of the phrase of each comment.
    comments: BTreeMap<u32, usize>,
    suggestions: BTreeMap<u32, Proposal>,
}

impl Model {
    fn word(&mut self) -> String {
        self.serials += 1;
        format!("wö{}rd", self.serials)
    }

    fn insert_line(&mut self, line: usize) {
        for (offset, words, end) in [(0, self.word(), " "), (1, REPEATED.to_owned(), "\n")] {
            let tail = format!(" {} {} {}{end}", self.word(), self.word(), self.word());
            self.phrases.insert(2 * line + offset, Phrase { serial: self.serials, words, tail });
        }
    }

    fn replace(&mut self, serial: usize, words: &str) {
        self.serials += 1;
        for phrase in self.phrases.iter_mut().filter(|it| it.serial == serial) {
            phrase.serial = self.serials;
            phrase.words = words.to_owned();
        }
    }

    fn text(&self) -> String {
        self.phrases.iter().flat_map(|it| [it.words.as_str(), it.tail.as_str()]).collect()
    }

    fn range(&self, serial: usize) -> Option<TextRange> {
        let mut start = 0;
        for phrase in &self.phrases {
            let end = start + phrase.words.chars().count();
            if phrase.serial == serial {
                return Some(TextRange { start, end });
            }
            start = end + phrase.tail.chars().count();
        }
        None
    }

    fn state(&self, proposal: &Proposal) -> SuggestionState {
        if proposal.state == SuggestionState::Open && self.range(proposal.serial).is_none() {
            return SuggestionState::Outdated;
        }
        proposal.state
    }

    async fn step(&mut self, random: &mut StdRng, user: &Client, editor: &Client) -> Result<()> {
        let Phrase { serial, words, .. } = self.phrases.choose(random).context("no text")?.clone();
        let range = self.range(serial).context("no range")?;
        let anchor = Anchor::Range { range, old: Some(words) };
        let replacement = self.word();
        let options = MarkupOptions::default();
        match random.random_range(0..10) {
            0..2 => {
                let new = [NewComment::new(anchor, "Why?")];
                let id = user.add_comments(&self.id, &new, &options).await?.body.ids[0];
                self.comments.insert(id, serial);
            }
            2..5 => {
                let new = [NewSuggestion::new(anchor, &replacement)];
                let id = user.add_suggestions(&self.id, &new, &options).await?.body.ids[0];
                self.suggestions
                    .insert(id, Proposal { serial, replacement, state: SuggestionState::Open });
            }
            5 => {
                self.replace(serial, &replacement);
                let changes = vec![Change { place: Place::Range(range), replacement }];
                editor
                    .redline(&[Redline { id: self.id.clone(), if_version: None, changes }])
                    .await?;
            }
            6 => {
                let line = random.random_range(0..self.phrases.len() / 2);
                match random.random_range(0..4) {
                    0 => self.replace(serial, &replacement),
                    1 if self.phrases.len() > 2 => drop(self.phrases.drain(2 * line..2 * line + 2)),
                    _ => self.insert_line(line),
                }
                editor.put_document_text(&self.id, &self.text(), None).await?;
            }
            _ => self.decide(random, editor).await?,
        }
        Ok(())
    }

    /// Decides any suggestion, also one that is outdated or has this decision already.
    async fn decide(&mut self, random: &mut StdRng, editor: &Client) -> Result<()> {
        let ids = Vec::from_iter(self.suggestions.keys().copied());
        let Some(&id) = ids.choose(random) else { return Ok(()) };
        let mut proposal = self.suggestions.remove(&id).context("no suggestion")?;
        let state = self.state(&proposal);
        let rejects = match state {
            SuggestionState::Open | SuggestionState::Outdated => random.random_range(0..4) == 0,
            SuggestionState::Accepted => false,
            SuggestionState::Rejected => true,
        };
        let accept = Decisions { accept: vec![id], ..Decisions::default() };
        if rejects {
            let reject = Decisions { reject: vec![id], ..Decisions::default() };
            editor.decide_markup(&self.id, &reject).await?;
            proposal.state = SuggestionState::Rejected;
        } else if state == SuggestionState::Outdated {
            let refusal = editor.decide_markup(&self.id, &accept).await.err();
            same("an outdated one", refusal.and_then(|it| it.status()), Some(409))?;
        } else {
            editor.decide_markup(&self.id, &accept).await?;
            self.replace(proposal.serial, &proposal.replacement);
            proposal.state = SuggestionState::Accepted;
        }
        self.suggestions.insert(id, proposal);
        Ok(())
    }

    async fn check(&self, editor: &Client) -> Result<()> {
        same("the text", editor.document(&self.id, None).await?.body.text, Some(self.text()))?;
        let markup = editor.document_markup(&self.id, MarkupState::All, Unit::Char).await?.body;
        same("comments", markup.comments.len(), self.comments.len())?;
        same("suggestions", markup.suggestions.len(), self.suggestions.len())?;
        for comment in markup.comments {
            let wanted = self.range(self.comments[&comment.id]);
            same(&format!("{comment:?}"), (!comment.gone).then_some(comment.range), wanted)?;
        }
        for suggestion in markup.suggestions {
            let proposal = &self.suggestions[&suggestion.id];
            let what = format!("{suggestion:?}");
            same(&what, suggestion.state, self.state(proposal))?;
            if suggestion.state == SuggestionState::Open {
                same(&what, Some(suggestion.changes[0].range), self.range(proposal.serial))?;
            }
        }
        Ok(())
    }
}

#[tier::faults]
async fn markup_stays_on_its_words_and_is_applied_once_while_the_owner_is_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let cluster = &*cluster;
        let mut model = Model::default();
        (0..LINES).for_each(|line| model.insert_line(line));
        let draft = Draft::of_text(cluster, &model.text()).await?;
        model.id.clone_from(&draft.id);
        let mut users = Vec::new();
        for user in draft.share(["editor", "editor", "commenter"]).await? {
            let patient =
                Retry { tries_max: 500, deadline: Duration::from_secs(90), ..Retry::DEFAULT };
            users.push(user.client()?.with_retry(patient));
        }
        let halfway = Notify::new();
        let steps = async {
            let random = &mut StdRng::seed_from_u64(SEED);
            for step in 0..STEPS {
                if step == STEPS / 2 {
                    halfway.notify_one();
                }
                let user = users.choose(random).context("no user")?;
                let editor = &users[step % 2];
                model.step(random, user, editor).await.with_context(|| format!("step {step}"))?;
                model.check(editor).await.with_context(|| format!("after step {step}"))?;
            }
            anyhow::Ok(())
        };
        // The steps go on meanwhile, so the kill meets a request.
        let kill = async {
            halfway.notified().await;
            let owner = draft.client()?.document_head(&draft.id).await?.meta.owner;
            cluster.kill(owner.and_then(|id| cluster.index_of(&id)).context("no owner")?).await
        };
        tokio::try_join!(Box::pin(steps), Box::pin(kill))?;
        for state in [SuggestionState::Accepted, SuggestionState::Outdated] {
            ensure!(
                model.suggestions.values().any(|it| model.state(it) == state),
                "none is {state:?}"
            );
        }
        Ok(())
    })
    .await;
}
