//! The findings and incidents of a log. Its first half is for tuning, and its second half is reported.

use std::collections::BTreeMap;
use std::path::Path;

use analyses::Replay;
use analyses::sources::{FINDING, Kind, LineReader};
use anyhow::Result;
use jiff::tz::TimeZone;
use protocol::Time;

use crate::logs::read_lines;
use crate::table::{Table, line};

pub(super) fn list(file: &Path, now: Time) -> Result<()> {
    let lines = read_lines(file)?;
    let mut reader = LineReader::new(Kind::Threat, TimeZone::UTC, now);
    let mut replay = Replay::default();
    let mut counts = BTreeMap::<String, [u64; 2]>::new();
    for (number, text) in lines.iter().enumerate() {
        let half = usize::from(number >= lines.len() / 2);
        let mut count = |row: &str| counts.entry(row.to_owned()).or_default()[half] += 1;
        count("all");
        let Ok(observation) = reader.read(text) else {
            count("unreadable");
            continue;
        };
        let assessment = replay.observe(&observation)?.assessment;
        if assessment.score >= FINDING {
            count("findings");
            for indicator in &assessment.indicators {
                count(&format!("findings: {}", indicator.name));
            }
        }
    }
    line(&format!("\n{}", file.display()));
    let mut table = Table::new(&["lines", "first half", "second half"]);
    for (row, [first, second]) in counts {
        table.row(vec![row, first.to_string(), second.to_string()]);
    }
    table.print();
    print_incidents(&replay);
    Ok(())
}

fn print_incidents(replay: &Replay) {
    let incidents = replay.incidents();
    line(&format!("{} incidents", incidents.len()));
    let mut table = Table::new(&["subject", "since", "score", "findings", "reasons"]);
    for incident in incidents {
        table.row(vec![
            incident.subject,
            incident.first_at,
            format!("{:.2}", incident.score),
            incident.findings.to_string(),
            incident.reasons.join(", "),
        ]);
    }
    table.print();
}
