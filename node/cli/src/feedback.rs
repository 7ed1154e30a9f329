//! `skep feedback`: rates answers, and lists the ratings.

use client::feedback::Rating;

use crate::Context;
use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Say that an answer has helped
    Up(Remark),
    /// Say that an answer is wrong or has not helped
    Down(Remark),
    /// All feedback, by the time of the answer
    List {
        /// Only feedback with this rating
        #[arg(long, env = "SKEP_RATING", value_parser = ["up", "down"])]
        rating: Option<String>,
    },
    /// Delete the feedback on an answer
    Delete {
        /// The id of the answer
        answer: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Remark {
    /// The id of the answer, which `skep --output json ask` prints
    answer: String,
    /// A comment of at most 2,000 characters
    #[arg(long, env = "SKEP_COMMENT", value_name = "TEXT")]
    comment: Option<String>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let rate = async |rating, Remark { answer, comment }| {
        client.rate_answer(&answer, rating, comment.as_deref()).await
    };
    let all = match command {
        Command::Up(remark) => vec![rate(Rating::Up, remark).await?.body],
        Command::Down(remark) => vec![rate(Rating::Down, remark).await?.body],
        Command::List { rating } => {
            let is_named = |known: &Rating| rating.as_deref() == Some(known.name());
            let rating = [Rating::Up, Rating::Down].into_iter().find(is_named);
            client::all_pages(async |cursor| client.feedback(rating, cursor).await).await?
        }
        Command::Delete { answer } => {
            client.delete_feedback(&answer).await?;
            context.output.note("the feedback is deleted");
            return Ok(());
        }
    };
    Ok(context.output.list(&all, &["answer_id", "rating", "updated_at", "comment"])?)
}
