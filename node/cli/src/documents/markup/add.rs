//! `skep documents suggest`, `comment` and `reply`.

use client::Client;
use client::documents::{
    Anchor, Choice, MarkupOptions, MarkupResult, NewComment, NewSuggestion, Target,
};

use crate::failure::Failure;

#[derive(Debug, clap::Args)]
pub struct Suggest {
    /// The document: its id, title or path
    pub(super) id: String,
    #[command(flatten)]
    words: Words,
    /// The new text
    replacement: String,
    /// The reason; it is internal without --shared
    #[arg(long, env = "SKEP_COMMENT", value_name = "TEXT")]
    comment: Option<String>,
    #[command(flatten)]
    message: MessageFlags,
}

#[derive(Debug, clap::Args)]
pub struct Comment {
    /// The document: its id, title or path
    pub(super) id: String,
    #[command(flatten)]
    words: Words,
    /// The comment
    text: String,
    #[command(flatten)]
    message: MessageFlags,
}

#[derive(Debug, clap::Args)]
pub struct Reply {
    /// The document: its id, title or path
    pub(super) id: String,
    /// The id of the comment or the suggestion
    number: u32,
    /// The reply
    text: String,
    #[command(flatten)]
    message: MessageFlags,
}

#[derive(Debug, clap::Args)]
struct Words {
    /// Words of the document
    target: String,
    /// The number of the occurrence, if there are several
    #[arg(long, env = "SKEP_OCCURRENCE")]
    occurrence: Option<usize>,
    /// Skip occurrences that begin or end inside a word or a number
    #[arg(long, env = "SKEP_WHOLE_WORDS")]
    whole_words: bool,
    /// Accept any white space, curly quotes, and hyphens at the ends of lines
    #[arg(long, env = "SKEP_LOOSE")]
    loose: bool,
}

#[derive(Debug, clap::Args)]
struct MessageFlags {
    /// Show the comment in exports, and to all who may read the document
    #[arg(long, env = "SKEP_SHARED")]
    shared: bool,
    /// The name to show instead of your own
    #[arg(long, env = "SKEP_AUTHOR", value_name = "NAME")]
    author: Option<String>,
}

impl Suggest {
    pub(super) async fn send(self, client: &Client) -> Result<MarkupResult, Failure> {
        let mut suggestion = NewSuggestion::new(self.words.into_anchor(), self.replacement);
        suggestion.comment = self.comment;
        suggestion.internal = !self.message.shared;
        Ok(client
            .add_suggestions(&self.id, &[suggestion], &self.message.into_options())
            .await?
            .body)
    }
}

impl Comment {
    pub(super) async fn send(self, client: &Client) -> Result<MarkupResult, Failure> {
        let comment = NewComment::new(self.words.into_anchor(), self.text);
        self.message.send(client, &self.id, comment).await
    }
}

impl Reply {
    pub(super) async fn send(self, client: &Client) -> Result<MarkupResult, Failure> {
        self.message.send(client, &self.id, NewComment::reply(self.number, self.text)).await
    }
}

impl Words {
    fn into_anchor(self) -> Anchor {
        let Self { target: text, occurrence, whole_words, loose } = self;
        let choice = occurrence.map_or(Choice::Unique, Choice::Occurrence);
        Anchor::Target { target: Target { text, choice, whole_words, loose } }
    }
}

impl MessageFlags {
    async fn send(
        self,
        client: &Client,
        id: &str,
        mut comment: NewComment,
    ) -> Result<MarkupResult, Failure> {
        comment.internal = !self.shared;
        Ok(client.add_comments(id, &[comment], &self.into_options()).await?.body)
    }

    fn into_options(self) -> MarkupOptions {
        let mut options = MarkupOptions::default();
        options.author = self.author;
        options
    }
}
