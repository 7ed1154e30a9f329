//! Finds threats in network and log events by named rules, and learns the usual ports and countries of a source.

use api::analyses::Indicator;
use protocol::{Digest, Time};
use serde::{Deserialize, Serialize};

use super::event::Event;
use super::suspects::Suspects;
use super::{History, attacks, rounded, rule};

/// Remote administration and file sharing.
const SUSPICIOUS_PORTS: [u16; 7] = [22, 23, 135, 139, 445, 3389, 5900];
/// A port is usual for a source after this many events.
const USUAL_EVENTS: u32 = 20;
/// Ports and countries that a source remembers, each. It drops the least recently used.
const REMEMBERED_MAX: usize = 64;

/// The score of independent indicators: each takes its weight from the rest that the others leave.
#[must_use]
pub fn combined(indicators: &[Indicator]) -> f64 {
    rounded(1.0 - indicators.iter().map(|indicator| 1.0 - indicator.weight).product::<f64>())
}

/// The recent events of a source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Traffic {
    history: History,
    ports: Vec<(u16, u32)>,
    countries: Vec<(u32, u32)>,
    /// Nodes before protocol 17 cannot read a source without this list.
    #[serde(skip_deserializing)]
    addresses: [(); 0],
}

impl Traffic {
    pub(super) fn observe(
        &mut self,
        event: &Event,
        at: Time,
        suspects: &mut Suspects,
    ) -> Vec<Indicator> {
        let mut found = suspects.observe(event, at);
        found.extend(
            attacks::find(&event.texts)
                .into_iter()
                .map(|attack| rule(attack.name(), 1, 0, attack.weight())),
        );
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
        // A hash has the same size for codes and names.
        let country =
            event.country.as_ref().map(|name| (Digest::blake3(name).prefix() >> 32) as u32);
        if country.is_some_and(|country| count(&mut self.countries, country) == 0) && is_ready {
            found.push(rule("new_country", 1, 0, 0.3));
        }
        self.history.add(at);
        found
    }
}

/// Counts a key, moves it to the front, and returns its count before.
fn count<K: PartialEq>(list: &mut Vec<(K, u32)>, key: K) -> u32 {
    let before = list.iter().position(|(known, _)| *known == key).map_or(0, |at| list.remove(at).1);
    list.truncate(REMEMBERED_MAX - 1);
    list.insert(0, (key, before.saturating_add(1)));
    before
}
