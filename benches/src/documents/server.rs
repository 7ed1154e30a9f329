//! The same calls for each server that stores and searches documents. Documents are numbered from 0 in the order in
//! which they were added.

use anyhow::Result;

use super::meilisearch::Meilisearch;
use super::node::Node;
use super::postgres::Postgres;
use crate::cpu;

#[derive(Debug)]
pub(super) enum Server {
    Skep(Box<Node>),
    Postgres(Box<Postgres>),
    Meilisearch(Box<Meilisearch>),
}

impl Server {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Server::Skep(_) => "skep",
            Server::Postgres(_) => "PostgreSQL",
            Server::Meilisearch(_) => "Meilisearch",
        }
    }

    /// CPU time of all its processes so far.
    pub(super) fn cpu_ms(&self) -> Result<f64> {
        cpu::with_children_ms(match self {
            Server::Skep(node) => node.pid()?,
            Server::Postgres(postgres) => postgres.pid()?,
            Server::Meilisearch(meilisearch) => meilisearch.pid()?,
        })
    }

    /// Opens a new connection, because an HTTP server closes one that was idle during the turns of the others.
    pub(super) async fn connect(&mut self) -> Result<()> {
        match self {
            Server::Skep(node) => node.connect().await,
            Server::Postgres(_) => Ok(()),
            Server::Meilisearch(meilisearch) => meilisearch.connect().await,
        }
    }

    /// Adds a batch whose first document has the number `first`.
    pub(super) async fn add(&mut self, first: usize, texts: &[String]) -> Result<()> {
        match self {
            Server::Skep(node) => node.add(texts).await,
            Server::Postgres(postgres) => postgres.add(first, texts).await,
            Server::Meilisearch(meilisearch) => meilisearch.add(first, texts).await,
        }
    }

    /// Makes the added documents ready for searches. A search of skep waits for them by itself.
    pub(super) async fn finish_load(&mut self, query: &str) -> Result<()> {
        match self {
            Server::Skep(node) => node.session.find_words(query).await,
            Server::Postgres(postgres) => postgres.vacuum().await,
            Server::Meilisearch(meilisearch) => meilisearch.wait_for_tasks().await,
        }
    }

    /// Asks for the best ten documents with their texts.
    pub(super) async fn search(&mut self, query: &str) -> Result<()> {
        match self {
            Server::Skep(node) => node.session.search(query).await,
            Server::Postgres(postgres) => postgres.search(query).await,
            Server::Meilisearch(meilisearch) => meilisearch.search(query).await,
        }
    }

    /// The texts that the last search found.
    pub(super) fn hits(&self) -> Result<Vec<String>> {
        match self {
            Server::Skep(node) => node.session.hits(),
            Server::Postgres(postgres) => Ok(postgres.rows()),
            Server::Meilisearch(meilisearch) => meilisearch.hits(),
        }
    }

    /// Puts a word before the `text` of a document, and returns when a search would find it.
    pub(super) async fn prepend(&mut self, document: usize, word: &str, text: &str) -> Result<()> {
        match self {
            Server::Skep(node) => node.prepend(document, word).await,
            Server::Postgres(postgres) => postgres.prepend(document, word).await,
            Server::Meilisearch(meilisearch) => {
                meilisearch.add(document, &[format!("{word} {text}")]).await?;
                meilisearch.wait_for_tasks().await
            }
        }
    }

    pub(super) async fn stop(self) -> Result<()> {
        match self {
            Server::Skep(node) => node.skep.stop().await,
            Server::Postgres(postgres) => postgres.stop().await,
            Server::Meilisearch(meilisearch) => meilisearch.stop().await,
        }
    }
}
