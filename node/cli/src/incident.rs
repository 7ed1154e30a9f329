//! `skep incident`: the incidents of analyses, their evidence and their status.

use std::cmp::Ordering;
use std::io;

use client::incidents::{Incident, IncidentStatus, IncidentSummary};
use client::{Client, all_pages};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

pub(crate) const COLUMNS: &[&str] =
    &["id", "source", "subject", "status", "score", "findings", "last_at", "reasons"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The open and the acknowledged incidents, worst first
    List(Filter),
    /// One incident with its evidence
    Get {
        /// The incident
        id: String,
    },
    /// Acknowledge an incident; a graver reason opens it again
    Ack(Change),
    /// Mark an incident as expected; it then takes findings of the same kind without an event
    Expect(Change),
    /// Close an incident, or end an expectation
    Close(Change),
    /// Delete an incident and its evidence
    Delete {
        /// The incident
        id: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Filter {
    /// Those with this status instead
    #[arg(
        long,
        env = "SKEP_INCIDENT_STATUS",
        value_name = "STATUS",
        value_parser = ["open", "acknowledged", "expected", "closed", "all"]
    )]
    status: Option<String>,
    /// Only those of this source
    #[arg(long, env = "SKEP_INCIDENT_SOURCE", value_name = "SOURCE")]
    source: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct Change {
    /// The incident
    id: String,
    /// A remark that stays with the incident
    #[arg(long, env = "SKEP_NOTE", value_name = "TEXT")]
    note: Option<String>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::List(filter) => list(filter, &client, output).await?,
        Command::Get { id } => show(&client.incident(&id).await?.body, output)?,
        Command::Ack(change) => set(change, IncidentStatus::Acknowledged, &client, output).await?,
        Command::Expect(change) => set(change, IncidentStatus::Expected, &client, output).await?,
        Command::Close(change) => set(change, IncidentStatus::Closed, &client, output).await?,
        Command::Delete { id } => {
            client.delete_incident(&id).await?;
            output.note("the incident is deleted");
        }
    }
    Ok(())
}

pub(crate) fn worst_first(a: &IncidentSummary, b: &IncidentSummary) -> Ordering {
    b.score.total_cmp(&a.score).then_with(|| b.findings.cmp(&a.findings))
}

/// Attackers write parts of a log, so control codes and changes of direction are spelled out.
pub(crate) fn escaped(text: &str) -> String {
    let mut shown = String::new();
    for character in text.chars() {
        let is_directional = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if character.is_control() || is_directional {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}

async fn list(filter: Filter, client: &Client, output: Output) -> Result<(), Failure> {
    let source = filter.source.as_deref();
    let mut incidents = Vec::new();
    for (name, status) in IncidentStatus::NAMES {
        let is_listed = match filter.status.as_deref() {
            Some(asked) => asked == name || asked == "all",
            None => matches!(status, IncidentStatus::Open | IncidentStatus::Acknowledged),
        };
        if is_listed {
            let pages =
                all_pages(async |cursor| client.incidents(Some(status), source, cursor).await);
            incidents.extend(pages.await?.into_iter().map(|incident| incident.summary));
        }
    }
    incidents.sort_by(worst_first);
    output.list(&incidents, COLUMNS)?;
    if filter.status.is_none() && !output.is_json() {
        output.note("--status all adds the closed and the expected incidents");
    }
    Ok(())
}

async fn set(
    change: Change,
    status: IncidentStatus,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let changed = client.set_incident_status(&change.id, status, change.note.as_deref()).await?;
    Ok(output.items(&[changed.body.summary], COLUMNS)?)
}

fn show(incident: &Incident, output: Output) -> io::Result<()> {
    if output.is_json() {
        return output.json(incident);
    }
    output.items(&[&incident.summary], COLUMNS)?;
    output.line(&format!("since: {}", incident.summary.first_at))?;
    if let Some(note) = &incident.summary.note {
        output.line(&format!("note: {}", escaped(note)))?;
    }
    for line in &incident.lines {
        output.line(&format!("{}  {}", line.at, escaped(&line.text)))?;
    }
    if incident.points.is_empty() {
        return Ok(());
    }
    output.items(&incident.points, &["at", "value", "expected", "finding"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_codes_are_spelled_out() {
        assert_eq!(escaped("é\u{1b}[2J\r\u{9b}\u{202e}"), r"é\u{1b}[2J\r\u{9b}\u{202e}");
    }
}
