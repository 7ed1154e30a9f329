//! Sliding windows over the failed logins, the ports and the missing pages of each address. Invariant: the stored form
//! has at most [`BYTES_MAX`], and `bytes` is the sum of [`Suspect::bytes`].

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use api::analyses::Indicator;
use protocol::{Digest, Time};
use serde::{Deserialize, Serialize};

use super::event::{Event, Login};
use super::rule;

mod marks;

use marks::{LONG_S, Mark, SHORT_S, Sign, Suspect};

/// The weight of a login after many failures, which is above that of any other reason.
pub(crate) const BREAK_IN: f64 = 0.95;
const BYTES_MAX: usize = 44 << 10;

const GUESSING: Rule =
    Rule { name: "failed_logins", count: 10, within_s: SHORT_S, expected: 0, weight: 0.7 };
const SLOW_GUESSING: Rule = Rule { count: 20, within_s: LONG_S, ..GUESSING };
const GUESSED: Rule =
    Rule { name: "login_after_failures", within_s: LONG_S, weight: BREAK_IN, ..GUESSING };
const SPRAYING: Rule =
    Rule { name: "password_spraying", count: 8, within_s: LONG_S, expected: 1, weight: 0.7 };
const SPRAYED: Rule = Rule { count: SPRAYING.count, ..GUESSED };
const PORT_SCAN: Rule =
    Rule { name: "port_scan", count: 12, within_s: SHORT_S, expected: 1, weight: 0.7 };
const PATH_SCAN: Rule =
    Rule { name: "path_scan", count: 20, within_s: SHORT_S, expected: 0, weight: 0.5 };

/// A browser asks for such files by itself, so one broken page makes many of them missing.
const ASSETS: [&str; 14] = [
    "avif", "css", "gif", "ico", "jpeg", "jpg", "js", "map", "mjs", "png", "svg", "webp", "woff",
    "woff2",
];

/// Whether a rule counts earlier events, so that it holds again for each further one.
pub(crate) fn is_counted(name: &str) -> bool {
    [GUESSING, SPRAYING, PORT_SCAN, PATH_SCAN].iter().any(|rule| rule.name == name)
}

/// A number of marks within some time.
struct Rule {
    name: &'static str,
    count: u64,
    within_s: u64,
    expected: u64,
    weight: f64,
}

impl Rule {
    fn check(&self, suspect: &Suspect, sign: Sign, at_s: u64) -> Option<Indicator> {
        self.check_until(suspect, sign, suspect.window_end_s(sign, at_s, self.within_s))
    }

    fn check_until(&self, suspect: &Suspect, sign: Sign, end_s: u64) -> Option<Indicator> {
        let count = suspect.count(sign, end_s, self.within_s);
        (count >= self.count).then(|| rule(self.name, count, self.expected, self.weight))
    }
}

/// The addresses that have done something which a rule counts.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Suspects {
    by_address: BTreeMap<IpAddr, Suspect>,
    bytes: usize,
    /// Whether recent failures were dropped for lack of room.
    #[serde(skip)]
    pub(super) has_overflowed: bool,
}

impl Suspects {
    pub(super) fn observe(&mut self, event: &Event, at: Time) -> Vec<Indicator> {
        let at_s = at.0 / 1000;
        if event.login.is_none() && event.port.is_none() && event.missing_path.is_none() {
            return Vec::new();
        }
        // Events without an address may come from different clients, so each counts alone.
        let Some(address) = event.address else {
            return judge(&mut Suspect::default(), event, at_s);
        };
        let mut suspect = self.by_address.remove(&address).unwrap_or_default();
        self.bytes = self.bytes.saturating_sub(suspect.bytes(address));

        let found = judge(&mut suspect, event, at_s);
        if self.bytes + suspect.bytes(address) > BYTES_MAX {
            self.make_room(at_s);
        }
        self.insert(address, suspect);
        found
    }

    /// Drops the addresses whose marks are too old for an event at this time.
    pub(super) fn expire(&mut self, at: Time) {
        for (address, suspect) in std::mem::take(self).by_address {
            if suspect.last_s() + LONG_S >= at.0 / 1000 {
                self.insert(address, suspect);
            }
        }
    }

    /// Frees a quarter at once, so that a new address has the time to collect marks.
    fn make_room(&mut self, at_s: u64) {
        let mut all = Vec::from_iter(std::mem::take(self).by_address);
        all.sort_by_cached_key(|(_, suspect)| {
            Reverse((suspicion(suspect, at_s), suspect.last_s()))
        });
        for (address, mut suspect) in all {
            if self.bytes < BYTES_MAX / 4 * 3 {
                suspect.condense();
                self.insert(address, suspect);
            } else {
                self.has_overflowed |=
                    Sign::FAILURES.into_iter().any(|sign| suspect.count(sign, at_s, LONG_S) > 0);
            }
        }
    }

    fn insert(&mut self, address: IpAddr, suspect: Suspect) {
        if !suspect.marks.is_empty() {
            self.bytes += suspect.bytes(address);
            self.by_address.insert(address, suspect);
        }
    }
}

/// One failed login of the last hour counts more than the few ports and missing pages of a visitor.
fn suspicion(suspect: &Suspect, at_s: u64) -> u64 {
    let weight = |mark: &Mark| match (mark.sign.is_of_login(), mark.at_s.abs_diff(at_s)) {
        (true, ..=SHORT_S) => 50,
        (true, ..=LONG_S) => 5,
        (false, ..=SHORT_S) => 1,
        _ => 0,
    };
    suspect.marks.iter().map(|mark| weight(mark) * u64::from(mark.times)).sum()
}

fn judge(suspect: &mut Suspect, event: &Event, at_s: u64) -> Vec<Indicator> {
    let mut found = Vec::new();
    let user = event.user.as_deref().map(hash);
    let is_own_failure =
        |mark: &Mark| mark.sign.is_of_login() && Some(mark.key) == user && mark.at_s <= at_s;
    let mut guessed_user = None;
    match event.login {
        Some(Login::Failed { times: times @ 1.., stage }) => {
            let sign = Sign::of(stage);
            suspect.add_failure(
                Mark { sign, at_s, key: user.unwrap_or_default(), times },
                SLOW_GUESSING.count,
            );
            found.extend(
                [GUESSING, SLOW_GUESSING].iter().find_map(|rule| rule.check(suspect, sign, at_s)),
            );
            guessed_user = user;
        }
        Some(Login::Succeeded) => {
            found.extend(break_in(suspect, at_s));
            // Otherwise the typing errors of an office behind one address would add up.
            suspect.marks.retain(|mark| !is_own_failure(mark));
        }
        Some(Login::Served) if suspect.marks.iter().any(is_own_failure) => {
            found.extend(break_in(suspect, at_s))
        }
        Some(Login::Failed { .. } | Login::Served) | None => {}
    }
    let path = event.missing_path.as_deref().filter(|path| !is_asset(path)).map(hash);
    for (rule, sign, key) in [
        (SPRAYING, Sign::User, guessed_user),
        (PORT_SCAN, Sign::Port, event.port),
        (PATH_SCAN, Sign::Path, path),
    ] {
        let Some(key) = key else { continue };
        suspect.add_distinct(Mark { sign, at_s, key, times: 1 }, rule.count);
        found.extend(rule.check(suspect, sign, at_s));
    }
    found
}

fn break_in(suspect: &Suspect, at_s: u64) -> Option<Indicator> {
    let guessed =
        Sign::FAILURES.into_iter().find_map(|sign| GUESSED.check_until(suspect, sign, at_s));
    guessed.or_else(|| SPRAYED.check_until(suspect, Sign::User, at_s))
}

fn is_asset(path: &str) -> bool {
    path.rsplit_once('.')
        .is_some_and(|(_, ending)| ASSETS.iter().any(|asset| asset.eq_ignore_ascii_case(ending)))
}

/// A window has at most 20 names, so 16 bits rarely take two for one.
fn hash(name: &str) -> u16 {
    Digest::blake3(name).prefix() as u16
}
