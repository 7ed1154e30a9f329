//! Finds attacks in the texts of an event: splits each text into the inputs of a client, decodes them, and reads them
//! as SQL, HTML, a shell command and a path. The time is linear in the length of the texts.

mod commands;
mod decoding;
mod exploits;
mod parameters;
mod paths;
mod scripts;
mod sql;
#[cfg(test)]
mod tests;
mod words;

use std::collections::BTreeSet;

use self::decoding::{normalized, percent_decoded};
use self::parameters::Parameter;
use super::event::Place;

/// Levels of forms, URLs and JSON inside each other that are split. A deeper one is read as one input.
const DEPTH_MAX: usize = 3;
/// The parameters in which search engines pass on the words of a visitor.
const SEARCH_PARAMETERS: [&str; 8] = ["q", "oq", "as_q", "p", "query", "search", "text", "wd"];

/// A kind of attack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Attack {
    ExploitPayload,
    SqlInjection,
    CommandInjection,
    PathTraversal,
    ScriptInjection,
}

impl Attack {
    /// The name of its indicator in the API.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::ExploitPayload => "exploit_payload",
            Self::SqlInjection => "sql_injection",
            Self::CommandInjection => "command_injection",
            Self::PathTraversal => "path_traversal",
            Self::ScriptInjection => "script_injection",
        }
    }

    pub(super) fn weight(self) -> f64 {
        match self {
            Self::ExploitPayload => 0.8,
            Self::SqlInjection | Self::CommandInjection => 0.7,
            Self::PathTraversal | Self::ScriptInjection => 0.6,
        }
    }
}

/// The kinds of attacks in the texts, each once, in the order of [`Attack`].
pub(super) fn find(texts: &[(Place, String)]) -> Vec<Attack> {
    let mut found = Findings::default();
    for (place, text) in texts {
        match place {
            Place::Target => found.read_target(text, *place, 0),
            Place::Payload | Place::Value => found.read_value(text, *place, 0),
            Place::Header if parameters::is_url(text) => found.read_target(text, *place, 0),
            Place::Header => found.read_input(text, *place),
            Place::Message => found.read_message(text),
        }
    }
    Vec::from_iter(found.0)
}

#[derive(Default)]
struct Findings(BTreeSet<Attack>);

impl Findings {
    fn read_target(&mut self, text: &str, place: Place, depth: usize) {
        if parameters::is_form(text) {
            return self.read_form(text, place, depth);
        }
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        self.read_input(path, place);
        self.read_form(query, place, depth);
    }

    fn read_form(&mut self, text: &str, place: Place, depth: usize) {
        let place = if place == Place::Target { Place::Value } else { place };
        for Parameter { name, value } in parameters::of_form(text) {
            if place == Place::Header && SEARCH_PARAMETERS.contains(&name) {
                // A visitor may search for anything, but a lookup attacks the program that logs the referrer.
                self.note(Attack::ExploitPayload, exploits::has_lookup(&normalized(value)));
                continue;
            }
            self.read_input(name, place);
            self.read_value(&percent_decoded(&value.replace('+', " ")), place, depth + 1);
        }
    }

    fn read_value(&mut self, text: &str, place: Place, depth: usize) {
        if depth >= DEPTH_MAX {
            self.read_input(text, place);
        } else if let Some(strings) = parameters::of_json(text) {
            strings.iter().for_each(|string| self.read_value(string, place, depth + 1));
        } else if parameters::is_form(text) || parameters::is_url(text) {
            self.read_target(text, place, depth);
        } else {
            self.read_input(text, place);
        }
    }

    fn read_input(&mut self, text: &str, place: Place) {
        if text.len() < 3 {
            return;
        }
        let mut text = normalized(text);
        if text.contains('+') {
            // The sign is an operator or an encoded space.
            self.note(Attack::SqlInjection, sql::is_in_input(&text));
            text = text.replace('+', " ");
        }
        self.note(Attack::ExploitPayload, exploits::is_in(&text, place));
        self.note(Attack::SqlInjection, sql::is_in_input(&text));
        self.note(Attack::CommandInjection, commands::is_in_input(&text, place));
        self.note(Attack::PathTraversal, paths::is_in_input(&text));
        self.note(Attack::ScriptInjection, scripts::is_in_input(&text));
    }

    fn read_message(&mut self, original: &str) {
        for target in parameters::targets_in(original) {
            self.read_target(target, Place::Target, 0);
        }
        let text = normalized(original).replace('+', " ");
        let text = Vec::from_iter(text.split_ascii_whitespace()).join(" ");
        self.note(Attack::ExploitPayload, exploits::is_in(&text, Place::Message));
        self.note(Attack::CommandInjection, commands::runs_remote_code(&text));
        if commands::is_command_line(original) {
            return;
        }
        self.note(Attack::SqlInjection, sql::is_in_message(&text));
        self.note(Attack::CommandInjection, commands::is_in_message(&text));
        self.note(Attack::PathTraversal, paths::is_in_message(&text));
        self.note(Attack::ScriptInjection, scripts::is_in_message(&text));
    }

    fn note(&mut self, attack: Attack, is_found: bool) {
        if is_found {
            self.0.insert(attack);
        }
    }
}
