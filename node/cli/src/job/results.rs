//! `skep job tasks|results|summary|document|report`: prints the tasks of a job and the results of its documents.

use bytes::Bytes;
use client::jobs::{Failure as Cause, ResultFilter};
use client::{Client, Unread};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::PAGE;
use crate::Context;
use crate::failure::Failure;
use crate::output::Output;
use crate::shell::CommandLine;
use crate::unread::{Report, Strict};
use crate::windows::{self, Group, Results};

mod table;

use table::Printer;

#[derive(Debug, clap::Args)]
pub struct ResultsArgs {
    /// The job's id
    job: String,
    /// done or failed
    #[arg(long, env = "SKEP_STATUS", value_name = "STATUS")]
    status: Option<String>,
    /// A reason such as pii.email, or its class, pii
    #[arg(long, env = "SKEP_REASON")]
    reason: Option<String>,
    /// The lowest risk, 0 to 100
    #[arg(long, env = "SKEP_RISK_FROM", value_name = "RISK")]
    risk_from: Option<u8>,
    /// Whether the document is quarantined: true or false
    #[arg(long, env = "SKEP_QUARANTINE")]
    quarantine: Option<bool>,
    #[command(flatten)]
    strict: Strict,
}

pub(super) async fn tasks(job: &str, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let mut tasks = Vec::new();
    let mut cursor = None;
    loop {
        let page = client.job_tasks(job, Some(PAGE), cursor.as_deref()).await?.body;
        tasks.extend(page.data);
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    if context.output.is_json() {
        return Ok(tasks.iter().try_for_each(|task| context.output.json(task))?);
    }
    let cause = |cause: Cause| format!("{}: {}", cause.code, cause.detail);
    let rows = tasks.into_iter().map(|task| {
        vec![
            task.number.to_string(),
            task.state,
            task.documents.to_string(),
            task.attempt.to_string(),
            task.node.unwrap_or_default(),
            task.cause.map(cause).unwrap_or_default(),
        ]
    });
    let header = ["TASK", "STATE", "DOCUMENTS", "ATTEMPT", "NODE", "LAST FAILURE"];
    Ok(context.output.table(&header, rows.collect())?)
}

pub(super) async fn summary(job: &str, context: &Context) -> Result<(), Failure> {
    let summary = context.client()?.job_summary(job).await?.body;
    let output = context.output;
    if output.is_json() {
        return Ok(output.json(&summary)?);
    }
    let risks = summary.risks.iter().filter(|band| band.documents > 0);
    let risks = risks.map(|band| (format!("risk {} to {}", band.from, band.to), band.documents));
    let reasons = summary.reasons.into_iter().map(|one| (one.reason, one.documents));
    let totals = [
        ("quarantined".to_owned(), summary.quarantined),
        ("allowed".to_owned(), summary.allowed),
        ("partly read".to_owned(), summary.partly_read),
        ("failed".to_owned(), summary.counts.failed),
    ];
    let rows = totals.into_iter().chain(risks).chain(reasons);
    let rows = rows.map(|(topic, documents)| vec![topic, documents.to_string()]);
    Ok(output.table(&["RESULT", "DOCUMENTS"], rows.collect())?)
}

/// Says how many documents of a job are quarantined, because its status is `completed` all the same.
pub(super) async fn report_quarantined(client: &Client, job: &str, output: Output) {
    let count = match client.job_summary(job).await {
        Ok(summary) => summary.body.quarantined,
        Err(error) => return output.note(&format!("quarantined documents not counted: {error}")),
    };
    let found = match count {
        0 => return,
        1 => "1 document is quarantined. This lists it".to_owned(),
        _ => format!("{count} documents are quarantined. This lists them"),
    };
    let command = CommandLine::of_process().with(&["quarantine", "list", job]);
    output.note(&format!("{found}:\n  {command}"));
}

pub(super) async fn document(job: &str, id: &str, context: &Context) -> Result<(), Failure> {
    let document = context.client()?.job_document(job, id).await?.body;
    match context.output.is_json() {
        true => Ok(context.output.json(&document)?),
        false => Ok(context.output.line(&document.content)?),
    }
}

pub(super) async fn print(wanted: ResultsArgs, context: &Context) -> Result<(), Failure> {
    let ResultsArgs { job, status, reason, risk_from, quarantine, strict } = wanted;
    let filter = ResultFilter { status, reason, risk_from, quarantine };
    let mut lines = context.client()?.find_results_stream(&job, &filter).await?;
    let complete = lines.meta.complete;
    let mut results = Results::default();
    let mut printer = Printer::new(context.output);
    let mut report = Report::default();
    while let Some(line) = lines.body.next_line().await? {
        let of: ResultId = serde_json::from_slice(&line).unwrap_or_default();
        of.report(&mut report, context.output);
        print_results(results.push(&of.doc_id, line), &mut printer)?;
    }
    print_results(results.end(), &mut printer)?;
    printer.end()?;
    if complete == Some(false) {
        context.output.note("The job is not over; these are the results so far.");
    }
    report.check(strict)
}

/// The fields of a result line that identify its document and say whether all of it was read.
#[derive(Default, Deserialize)]
struct ResultId {
    doc_id: String,
    #[serde(default)]
    unread: Vec<Unread>,
    error: Option<String>,
}

impl ResultId {
    fn report(&self, report: &mut Report, output: Output) {
        if !self.doc_id.contains('#') || self.doc_id.ends_with("#1") {
            report.next_file();
        }
        report.print(&self.doc_id, &self.unread, output);
        if let Some(error) = &self.error {
            output.note(&format!("{}: {error}", self.doc_id).replace(char::is_control, " "));
            report.add(1);
        }
    }
}

/// Prints the parts of uploaded files that the server has not read.
pub(super) async fn check_files(
    job: &str,
    strict: Strict,
    context: &Context,
) -> Result<(), Failure> {
    let mut lines = context.client()?.find_results_stream(job, &ResultFilter::default()).await?;
    let mut report = Report::default();
    while let Some(line) = lines.body.next_line().await? {
        let of: ResultId = serde_json::from_slice(&line).unwrap_or_default();
        of.report(&mut report, context.output);
    }
    report.check(strict)
}

fn print_results(groups: Vec<Group<Bytes>>, printer: &mut Printer) -> Result<(), Failure> {
    for group in groups {
        match group {
            Group::Single(line) => printer.push(&line)?,
            Group::Windows(id, windows) => match joined(id, &windows) {
                Some(record) => printer.push(Value::Object(record).to_string().as_bytes())?,
                // If a window has no verdict, the document has none.
                None => windows.iter().try_for_each(|(_, line)| printer.push(line))?,
            },
        }
    }
    Ok(())
}

/// Merges the results of a long document that was split into windows: the record of the window with the highest risk,
/// with the verdict on the whole document.
fn joined(id: String, windows: &[(u64, Bytes)]) -> Option<Map<String, Value>> {
    let finding = |(start, line): &(u64, Bytes)| Some((*start, serde_json::from_slice(line).ok()?));
    let finding = windows::join(id, windows.iter().map(finding).collect::<Option<_>>()?)?;
    let records = windows.iter().filter_map(|(_, line)| serde_json::from_slice(line).ok());
    let mut record = records.max_by_key(|record: &Map<String, Value>| record["risk"].as_u64())?;
    let Ok(Value::Object(verdict)) = serde_json::to_value(finding) else { return None };
    record.extend(verdict);
    Some(record)
}

pub(super) async fn report(job: &str, context: &Context) -> Result<(), Failure> {
    const IDS_SHOWN: usize = 3;
    let report = context.client()?.job_report(job).await?.body;
    let output = context.output;
    if output.is_json() {
        return Ok(output.json(&report)?);
    }
    let count = report.findings.len();
    let documents = report.documents;
    let labelled = report.labelled;
    output
        .line(&format!("{count} findings among {documents} documents, {labelled} with a label"))?;
    if count == 0 {
        return Ok(());
    }
    let rows = report.findings.into_iter().map(|found| {
        let ids = found.doc_ids[..found.doc_ids.len().min(IDS_SHOWN)].join(", ");
        // The texts are an attacker's and may have control characters.
        let texts = [found.phrase, found.label, found.expected_label, Some(ids)];
        let texts = texts.map(|text| text.unwrap_or_default().replace(char::is_control, " "));
        [found.kind, found.doc_ids.len().to_string()].into_iter().chain(texts).collect()
    });
    Ok(output
        .table(&["KIND", "DOCUMENTS", "PHRASE", "LABEL", "EXPECTED", "SUCH AS"], rows.collect())?)
}
