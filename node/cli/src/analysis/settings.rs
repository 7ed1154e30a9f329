//! `skep analysis set`: the settings of a source.

use client::Client;
use client::analyses::SourceSettings;
use jiff::{Span, SpanRelativeTo};

use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct SetArgs {
    /// The source
    source: String,
    /// The time without data that opens an incident, such as 15m or 2d; `off`; or `auto` to learn it
    #[arg(long, env = "SKEP_SILENCE_AFTER", value_name = "DURATION", value_parser = silence)]
    silence_after: Option<Silence>,
    /// Whether a finding that repeats the one before is an event too
    #[arg(long, env = "SKEP_EVERY_FINDING", value_name = "BOOL")]
    every_finding: Option<bool>,
}

#[derive(Debug, Clone, Copy)]
struct Silence {
    after_s: Option<u64>,
}

pub(super) async fn run(args: SetArgs, client: &Client, output: Output) -> Result<(), Failure> {
    let has_change = args.silence_after.is_some() || args.every_finding.is_some();
    // The route replaces all settings, and a missing flag must keep its value.
    let mut settings = match client.source(&args.source).await {
        Ok(source) => source.body.settings,
        Err(error) if has_change && error.status() == Some(404) => SourceSettings::default(),
        Err(error) => return Err(error.into()),
    };
    if let Some(silence) = args.silence_after {
        settings.silence_after_s = silence.after_s;
    }
    settings.every_finding = args.every_finding.unwrap_or(settings.every_finding);
    if has_change {
        settings = client.put_source_settings(&args.source, &settings).await?.body.settings;
    }
    if output.is_json() {
        return Ok(output.json(&settings)?);
    }
    let silence = match settings.silence_after_s {
        None => "auto".to_owned(),
        Some(0) => "off".to_owned(),
        Some(seconds) => format!("{seconds}s"),
    };
    let row = vec![args.source, silence, settings.every_finding.to_string()];
    Ok(output.table(&["SOURCE", "SILENCE_AFTER", "EVERY_FINDING"], vec![row])?)
}

fn silence(text: &str) -> Result<Silence, &'static str> {
    let after_s = match text {
        "auto" => None,
        "off" => Some(0),
        _ => Some(seconds(text).ok_or("must be off, auto, or a time such as 90s, 15m or 2d")?),
    };
    Ok(Silence { after_s })
}

fn seconds(text: &str) -> Option<u64> {
    let span: Span = text.parse().ok()?;
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    u64::try_from(duration.as_secs()).ok().filter(|seconds| *seconds > 0)
}
