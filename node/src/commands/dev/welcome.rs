//! The output of `skep dev` once its nodes are ready: addresses, keys, and the first commands to try.

use std::io;
use std::path::Path;

use cli::output::Output;
use cli::shell::quoted;

use super::{DevFile, Start, samples};

pub(super) fn print(dev: &DevFile<'_>, start: &Start<'_>, output: Output) -> io::Result<()> {
    let urls: Vec<_> = dev.nodes.iter().map(|node| node.http.as_str()).collect();
    if output.is_json() {
        return output.json(&serde_json::json!({ "ready": start.ready_file, "nodes": urls }));
    }
    let url = urls.first().copied().unwrap_or_default();
    output.table(&["skep", "is ready; ^C stops it"], rows(dev, url, start.ready_file, output))?;
    let page = if start.has_samples { samples::page() } else { "quickstart".to_owned() };
    // The fragment is not sent to the node: the page reads the key out of it. A table would break the link.
    let link = format!("{url}/console/#key={}&tenant={}&go={page}", dev.admin_key, dev.tenant.id);
    output.line(&format!("\nOpen the console:\n\n  {link}\n"))?;
    print_commands(start, output)
}

fn rows(dev: &DevFile<'_>, url: &str, ready_file: &Path, output: Output) -> Vec<Vec<String>> {
    let row = |name: &str, value: String| vec![name.to_owned(), value];
    let nodes = dev.nodes.iter().map(|node| row(&format!("node {}", node.id), node.http.clone()));
    let mut rows: Vec<_> = nodes.collect();
    // Scripts read this row. A person gets the link below the table.
    if !output.is_for_person() {
        rows.push(row("console", format!("{url}/console/#key={}", dev.admin_key)));
    }
    rows.push(row("docs", format!("{url}/docs")));
    rows.push(row("metrics", format!("{url}/metrics")));
    rows.push(row("tenant", dev.tenant.id.clone()));
    rows.push(row("key", dev.tenant.api_key.clone()));
    rows.push(row("files", ready_file.display().to_string()));
    rows.extend(dev.ca.map(|file| row("trust", assignment("SKEP_CA", file))));
    rows
}

fn print_commands(start: &Start<'_>, output: Output) -> io::Result<()> {
    let skep = std::env::args().next().unwrap_or_else(|| "skep".to_owned());
    let key_file = assignment("SKEP_KEY_FILE", &std::path::absolute(start.ready_file)?);
    output.line(&format!("Or ask in another terminal:\n\n  export {key_file}"))?;
    if !start.has_samples {
        output
            .line(&format!("  echo 'The warranty lasts 24 months.' | {skep} documents import -"))?;
    }
    output.line(&format!("  {skep} ask '{}'\n", samples::QUESTION))?;
    output.line("Answers get better with a reranker and a reader. This installs both:\n")?;
    output.line(&format!("  {skep} model install answers\n"))?;
    if !start.has_samples {
        output.line("Start with --samples to get three documents to try.\n")?;
    }
    Ok(())
}

fn assignment(variable: &str, file: &Path) -> String {
    format!("{variable}={}", quoted(&file.display().to_string()))
}
