//! Finds threats in network and log events by named rules. The rules remember recent addresses, ports and countries of
//! a source, in bounded lists that drop their least recently used entry.

use std::net::IpAddr;

use api::analyses::Indicator;
use protocol::{Digest, Time};
use serde::{Deserialize, Serialize};

use super::{History, rounded};

/// Remote administration and file sharing.
const SUSPICIOUS_PORTS: [u16; 7] = [22, 23, 135, 139, 445, 3389, 5900];
const FAILED_LOGINS: [&str; 5] =
    ["failed password", "authentication failure", "login failed", "failed login", "login_failed"];
/// Name, weight and phrases of each rule for texts.
const SIGNATURES: [(&str, f64, &[&str]); 5] = [
    ("exploit_payload", 0.8, &["exploit", "shellcode", "meterpreter", "mimikatz", "${jndi:"]),
    (
        "sql_injection",
        0.7,
        &["union select", "union all select", "' or '1'='1", "' or 1=1", "; drop table"],
    ),
    ("command_injection", 0.7, &["/dev/tcp/", "; rm -rf", "| bash", "$(curl", "powershell -enc"]),
    ("path_traversal", 0.6, &["../../", "..\\..\\", "/etc/passwd", "/etc/shadow"]),
    ("script_injection", 0.6, &["<script", "onerror=", "javascript:"]),
];
/// The time over which the events of one address are counted.
const WINDOW_MS: u64 = 5 * 60_000;
const BRUTE_FORCE_LOGINS: u64 = 10;
const SCAN_PORTS: usize = 12;
/// A port is usual for a source after this many events.
const USUAL_EVENTS: u32 = 20;
/// Addresses, ports and countries that a source remembers, each.
const REMEMBERED_MAX: usize = 64;

/// The score of independent indicators: each takes its weight from the rest that the others leave.
#[must_use]
pub fn combined(indicators: &[Indicator]) -> f64 {
    rounded(1.0 - indicators.iter().map(|indicator| 1.0 - indicator.weight).product::<f64>())
}

/// The fields of an event that rules read.
#[derive(Clone, Debug, Default)]
pub(super) struct Event {
    pub(super) address: Option<IpAddr>,
    pub(super) port: Option<u16>,
    pub(super) failed_logins: Option<u64>,
    /// All other texts: percent-decoded, in lower case, with single spaces.
    pub(super) text: String,
    /// A hash, whose size is the same for codes and names.
    country: Option<u32>,
}

impl Event {
    pub(super) fn set_country(&mut self, name: &str) {
        self.country =
            Digest::blake3(name.to_lowercase()).0.first_chunk().copied().map(u32::from_be_bytes);
    }

    pub(super) fn add_text(&mut self, text: &str) {
        // Escaped separators make the whole text one name of a form.
        let name = text.replace('&', "%26").replace('=', "%3D");
        for (decoded, _) in url::form_urlencoded::parse(name.as_bytes()) {
            self.text
                .extend(decoded.to_lowercase().split_whitespace().flat_map(|word| [word, " "]));
        }
        self.text.push('\n');
    }

    fn count(&self, phrases: &[&str]) -> u64 {
        phrases.iter().filter(|phrase| self.text.contains(**phrase)).count() as u64
    }
}

/// The recent events of a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Traffic {
    history: History,
    ports: Vec<(u16, u32)>,
    countries: Vec<(u32, u32)>,
    addresses: Vec<(Option<IpAddr>, Window)>,
}

/// The events of one address in the current window.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Window {
    since: Time,
    failed: u64,
    ports: Vec<u16>,
}

impl Traffic {
    pub(super) fn observe(&mut self, event: &Event, at: Time) -> Vec<Indicator> {
        let mut found = self.of_address(event, at);
        for (name, weight, phrases) in SIGNATURES {
            let count = event.count(phrases);
            found.extend((count > 0).then(|| rule(name, count, 0, weight)));
        }
        let is_ready = self.history.is_enough(at);
        if let Some(port) = event.port {
            let usual =
                self.ports.iter().max_by_key(|(_, count)| count).map_or(0, |&(port, _)| port);
            let before = count(&mut self.ports, port);
            if SUSPICIOUS_PORTS.contains(&port) && !(is_ready && before >= USUAL_EVENTS) {
                found.push(rule("suspicious_port", port.into(), usual.into(), 0.4));
            }
            if is_ready && before == 0 {
                found.push(rule("new_port", port.into(), usual.into(), 0.2));
            }
        }
        if event.country.is_some_and(|country| count(&mut self.countries, country) == 0) && is_ready
        {
            found.push(rule("new_country", 1, 0, 0.3));
        }
        self.history.add(at);
        found
    }

    fn of_address(&mut self, event: &Event, at: Time) -> Vec<Indicator> {
        let window = recent(&mut self.addresses, event.address);
        // Events without an address may come from different clients, so each counts alone.
        if event.address.is_none() || at.0.abs_diff(window.since.0) >= WINDOW_MS {
            *window = Window { since: at, ..Window::default() };
        }
        let mut found = Vec::new();
        let failed = event.failed_logins.unwrap_or_else(|| event.count(&FAILED_LOGINS).min(1));
        window.failed = window.failed.saturating_add(failed);
        if window.failed >= BRUTE_FORCE_LOGINS {
            found.push(rule("failed_logins", window.failed, 0, 0.7));
        }
        if window.ports.len() < SCAN_PORTS {
            window.ports.extend(event.port.filter(|port| !window.ports.contains(port)));
        }
        if window.ports.len() == SCAN_PORTS {
            found.push(rule("port_scan", SCAN_PORTS as u64, 1, 0.7));
        }
        found
    }
}

fn rule(name: &str, value: u64, expected: u64, weight: f64) -> Indicator {
    let (name, basis) = (name.to_owned(), "rule".to_owned());
    Indicator { name, value: value as f64, expected: expected as f64, weight, basis }
}

/// Counts a key, and returns its count before.
fn count<K: PartialEq>(list: &mut Vec<(K, u32)>, key: K) -> u32 {
    let count = recent(list, key);
    std::mem::replace(count, count.saturating_add(1))
}

/// The entry of a key, moved to the front.
fn recent<K: PartialEq, V: Default>(list: &mut Vec<(K, V)>, key: K) -> &mut V {
    let known = list.iter().position(|(known, _)| *known == key).map(|at| list.remove(at).1);
    list.truncate(REMEMBERED_MAX - 1);
    list.insert(0, (key, known.unwrap_or_default()));
    &mut list[0].1
}
