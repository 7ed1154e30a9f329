//! Finds IP addresses of version 4 and 6.

use std::{
    net::{Ipv4Addr, Ipv6Addr},
    ops::Range,
};

use super::{labels::is_one_of, text::Text};

/// Bytes of the longest address, with a port or a punctuation mark after it.
const BYTES_MAX: usize = 52;
const GROUP_BYTES_MAX: usize = 4;
/// Words after which four numbers with dots are no address.
const NUMBERINGS: &str = "version|ver|v|release|build|firmware|section|chapter|clause|oid";
/// Words after which even four small numbers are an address.
const NAMES: &str =
    "ip|ipv4|address|addr|host|server|client|dns|nameserver|gateway|ping|from|at|http|https";
const NAME_REACH: usize = 24;

/// The addresses that count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Addresses in the internet, which can identify a person.
    Public,
    /// Also addresses in private networks, which tell about an organisation.
    Private,
}

/// The addresses of a text, in order.
pub(super) fn find(text: Text<'_>, scope: Scope) -> impl Iterator<Item = Range<usize>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        while at < text.bytes.len() {
            // An address has its first dot or colon right after its first group, so most words need no look.
            let sign = text.bytes[at..].iter().position(|byte| matches!(byte, b'.' | b':'))?;
            let start = at + sign.saturating_sub(GROUP_BYTES_MAX);
            at = start + 1;
            let can_begin = (text.bytes[start].is_ascii_hexdigit() || text.has(start, "::"))
                && text.begins_word(start)
                && !b"._$".contains(&text.byte_before(start));
            if can_begin
                && let Some(end) = v4_end(text, start, scope).or_else(|| v6_end(text, start, scope))
            {
                at = end;
                return Some(start..end);
            }
        }
        None
    })
}

fn v4_end(text: Text<'_>, start: usize, scope: Scope) -> Option<usize> {
    let written = run(text, start, |c| c.is_ascii_digit() || c == '.')?.trim_end_matches('.');
    let address: Ipv4Addr = written.parse().ok()?;
    let word = word_before(text, start);
    // 1.2.3.4 is a version or a section more often than a host.
    let is_version =
        matches!(address.octets(), [..10, ..32, ..32, ..32]) && !is_one_of(word, NAMES);
    let counts = match scope {
        Scope::Public => written.len() >= 9 && is_public(address),
        Scope::Private => {
            !is_version && !matches!(address.octets(), [0 | 255, ..] | [127, 0, 0, _])
        }
    };
    (counts && !is_one_of(word, NUMBERINGS)).then_some(start + written.len())
}

fn v6_end(text: Text<'_>, start: usize, scope: Scope) -> Option<usize> {
    // An address that begins inside a longer run is a part of a fingerprint.
    if text.byte_before(start) == b':' && is_group(text.before(start - 1, 5)) {
        return None;
    }
    let run =
        run(text, start, |c| c.is_ascii_hexdigit() || ":.".contains(c))?.trim_end_matches('.');
    let written = if run.ends_with("::") { run } else { run.trim_end_matches(':') };
    let address: Ipv6Addr = written.parse().ok()?;
    let is_global = (0x2000..0x4000).contains(&address.segments()[0]);
    // Other ranges are not in use, and would take paths in code such as `add::face` for addresses.
    let is_local = address.is_unique_local() || address.is_unicast_link_local();
    let is_whole = written.len() >= 30 && !written.contains("::");
    let is_prefix = written.ends_with("::");
    let counts = is_global || scope == Scope::Private && (is_local || is_whole);
    (counts && !is_prefix).then_some(start + written.len())
}

/// The run of accepted characters at `start`, unless a word goes on after it.
fn run(text: Text<'_>, start: usize, accepts: fn(char) -> bool) -> Option<&str> {
    let after = text.part(start..start + BYTES_MAX);
    let run = &after[..after.len() - after.trim_start_matches(accepts).len()];
    (run.ends_with(['.', ':']) || !text.continues_word(start + run.len())).then_some(run)
}

/// Whether a text ends with a group of an address or of a fingerprint.
fn is_group(before: &str) -> bool {
    let word = before.rsplit(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default();
    word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn word_before(text: Text<'_>, start: usize) -> &str {
    let before = text.before(start, NAME_REACH);
    let mut words = before.rsplit(|c: char| !c.is_ascii_alphanumeric());
    words.find(|word| !word.is_empty() && !is_one_of(word, "is|now|was")).unwrap_or_default()
}

/// Whether an address can belong to a person: not a private one, a mask or a group.
fn is_public(address: Ipv4Addr) -> bool {
    let reserved = matches!(address.octets(), [0 | 224.., ..] | [100, 64..=127, ..]);
    !(reserved || address.is_private() || address.is_loopback() || address.is_link_local())
}
