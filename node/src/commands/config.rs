//! `skep config`: show the settings in force, or check them.

use cli::failure::{Exit, Failure};
use cli::output::Output;
use config::{ConfigError, Remarks};

use super::settings::Settings;

/// What to do with the settings.
#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Print every setting with the value that would be used
    Dump(Settings),
    /// Check a file, the environment and flags
    Check(Settings),
}

/// Prints or checks.
#[expect(clippy::print_stdout, reason = "this is what the command is for")]
pub(super) fn run(command: Command, output: Output) -> Result<(), Failure> {
    let (Command::Dump(settings) | Command::Check(settings)) = &command;
    let sources = settings.sources(&[]);
    let wrong = |error: ConfigError| Failure::new(Exit::Usage, error.to_string());
    let mut table = config::merged(&sources).map_err(wrong)?;
    config::mask_passwords(&mut table);
    let config = config::load(&sources).map_err(wrong)?;
    let filter = telemetry::filter_from_environment(&config.log.filter);
    telemetry::admits_access_lines(&filter)
        .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;
    let Remarks { ignored, encoding } = config.remarks;
    if !ignored.is_empty() {
        output.note(&format!("ignored, because they are no settings: {}", ignored.join(" ")));
    }
    if let Some(encoding) = encoding {
        output.note(&format!("the file is read as {encoding}"));
    }
    match command {
        Command::Dump(_) => print!("{table}"),
        Command::Check(_) => println!("ok"),
    }
    Ok(())
}
