//! Help beyond that of clap: commands by topic, lines that fit the terminal, and a tip for a misplaced command.

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use cli::output::help;

/// Every command that the help shows, under its heading.
const GROUPS: [(&str, &[&str]); 11] = [
    ("Get started", &["dev", "demo", "whoami", "completions"]),
    (
        "Documents",
        &["documents", "search", "ask", "feedback", "index", "extract", "crawl", "watch"],
    ),
    (
        "Scans and analyses",
        &["scan", "anonymize", "file", "quarantine", "dataset", "mbom", "analysis", "incident"],
    ),
    ("Data protection", &["erasure", "collection"]),
    ("Background work", &["job", "pipeline", "run", "schedule", "events", "webhook", "outbox"]),
    ("Other programs", &["mcp", "proxy"]),
    ("Accounts", &["tenant", "plan", "key", "limits", "usage", "audit", "export"]),
    ("Money", &["account", "invoice", "credit", "payment", "billing", "books"]),
    ("People", &["user", "group", "role", "sso", "sign-in-rules"]),
    ("Signing in", &["signup", "login", "logout", "session", "password", "email", "second-factor"]),
    (
        "Operate a cluster",
        &["serve", "renderer", "init", "cluster", "operator-key", "model", "doctor", "config"],
    ),
];

/// Replaces the list of subcommands in the help by one with headings.
pub(super) fn grouped(command: Command) -> Command {
    let bold = *command.get_styles().get_literal();
    let header = *command.get_styles().get_header();
    let names = GROUPS.iter().flat_map(|(_, names)| names.iter());
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            template += &format!("  {bold}{name:width$}{bold:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    template += "Run `skep help COMMAND` for the flags of a command.";
    command.help_template(template)
}

/// Ends the process with the help that was asked for, or with the error in the command line.
pub(super) fn exit(mut error: clap::Error, command: &Command) -> ! {
    if error.kind() == ErrorKind::DisplayHelp
        && let Some(width) = help::width()
        && help::print(&error.render(), width).is_ok()
    {
        std::process::exit(error.exit_code());
    }
    if let Some(meant) = meant_for_documents(&error, command) {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(vec![meant]));
    }
    error.exit()
}

/// `documents import` for `skep import`, where clap would suggest `export`.
fn meant_for_documents(error: &clap::Error, command: &Command) -> Option<String> {
    let typed = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let meant = command.find_subcommand("documents")?.find_subcommand(&typed)?;
    let is_first = std::env::args_os().nth(1)? == typed.as_str();
    is_first.then(|| format!("documents {}", meant.get_name()))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Cli;

    #[test]
    fn every_visible_command_is_in_one_group() {
        let command = Cli::command();
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }
}
