//! The sections of the API reference, in the order in which a new user needs them.

use utoipa::openapi::tag::{Tag, TagBuilder};

/// The `tag` of each operation, with its description.
const SECTIONS: &[(&str, &str)] = &[
    ("documents", "Store texts and files, with versions, redlines, comments and grants"),
    ("uploads", "Send a file, for a document or a job"),
    ("search", "Find passages by their words or their meaning"),
    ("answers", "Ask a question, and get an answer with citations"),
    ("conversations", "The earlier questions on which a question builds"),
    ("feedback", "Ratings of answers"),
    ("collections", "Named sets of documents, and who may use them"),
    ("indexes", "The state of the search indexes, and rebuilds"),
    ("tenants", "Your customers; the data of each is apart from that of the others"),
    ("users", "The people of a tenant"),
    ("sign-in", "Passwords, single sign-on and tokens"),
    ("sessions", "The sessions, the address and the password of a user"),
    ("groups", "Sets of users, for grants"),
    ("roles", "Named sets of scopes"),
    ("keys", "The API keys of a tenant"),
    ("extract", "Read web pages, and crawl sites"),
    ("watches", "Follow the changes of a web page"),
    ("scan", "Find prompt injections and personal data in texts"),
    ("jobs", "Work in the background, and its results"),
    ("quarantine", "Review the documents that a job has marked"),
    ("datasets", "Named data sets for jobs"),
    ("pipelines", "Steps that documents go through"),
    ("runs", "The runs of pipelines"),
    ("schedules", "Work that repeats"),
    ("analyses", "Find anomalies and threats in logs and metrics"),
    ("sources", "The baselines of analyses"),
    ("incidents", "The findings of analyses that need a person"),
    ("webhooks", "Have events sent to your URL"),
    ("outbox", "Messages that wait for their delivery"),
    ("feed", "Read the events of a tenant in order"),
    ("consumers", "The positions of the feed's readers"),
    ("usage", "The usage and the service level of a tenant"),
    ("limits", "Rate limits and quotas"),
    ("plans", "The limits and prices that tenants share"),
    ("flags", "The feature flags and the configuration of a tenant"),
    ("billing", "The account, invoices, credits and payments of a tenant"),
    ("books", "The operator's accounting over all tenants"),
    ("provider", "Events that the payment provider sends"),
    ("audit", "The hash-chained record of changes"),
    ("erasures", "Erase personal data"),
    ("exports", "Tables for analysts"),
    ("signed", "Links whose signature takes the place of a key"),
    ("openai", "For the clients of OpenAI's API"),
    ("mcp", "Tools for agents, by the Model Context Protocol"),
    ("guardrails", "For gateways that call a guardrail"),
    ("facades", "The APIs of the products that skep replaces"),
    ("models", "Install models and choose their versions"),
    ("cluster", "Nodes, shards, backups and operator keys"),
    ("operations", "Health, metrics and this reference"),
];

pub(super) fn tags() -> Vec<Tag> {
    let mut tags = Vec::new();
    for &(name, description) in SECTIONS {
        tags.push(TagBuilder::new().name(name).description(Some(description)).build());
    }
    tags
}
