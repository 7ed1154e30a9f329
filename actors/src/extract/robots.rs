//! The rules of a robots.txt for skep, by RFC 9309.

use std::fmt::Write as _;

use url::{Position, Url};

const AGENT: &str = "skep";
/// The part of a file that is read.
const BYTES_MAX: usize = 512 << 10;

/// Patterns, each with whether it allows. Without rules everything is allowed.
#[derive(Debug, Default)]
pub(super) struct Robots(Vec<(String, bool)>);

impl Robots {
    /// Reads the groups that name skep, or else those for all agents.
    pub(super) fn parse(file: &[u8]) -> Self {
        let text = String::from_utf8_lossy(&file[..file.len().min(BYTES_MAX)]);
        let text = text.trim_start_matches('\u{feff}');
        Self::of_agent(text, AGENT).or_else(|| Self::of_agent(text, "*")).unwrap_or_default()
    }

    fn of_agent(text: &str, agent: &str) -> Option<Self> {
        let mut rules = Vec::new();
        let (mut is_named, mut applies, mut follows_agent) = (false, false, false);
        let lines = text.split(['\r', '\n']);
        for (field, value) in lines.filter_map(|line| line.split('#').next()?.split_once(':')) {
            let (field, value) = (field.trim().to_ascii_lowercase(), value.trim());
            if field == "user-agent" {
                let name = value.split(['/', ' ']).next().unwrap_or_default();
                applies = (applies && follows_agent) || name.eq_ignore_ascii_case(agent);
                (is_named, follows_agent) = (is_named || applies, true);
            } else if field == "allow" || field == "disallow" {
                follows_agent = false;
                if applies && !value.is_empty() {
                    rules.push((normalize(value), field == "allow"));
                }
            }
        }
        is_named.then_some(Self(rules))
    }

    /// The longest matching pattern decides; of two equally long ones, that which allows.
    pub(super) fn allows(&self, url: &Url) -> bool {
        let target = target(url);
        let matching = self.0.iter().filter(|(pattern, _)| matches(pattern, &target));
        let longest = matching.map(|(pattern, allows)| (pattern.len(), *allows)).max();
        longest.is_none_or(|(_, allows)| allows)
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|rule| size_of_val(rule) + rule.0.len()).sum()
    }
}

/// The path and the query of a URL in their normal form.
pub(crate) fn target(url: &Url) -> String {
    normalize(&url[Position::BeforePath..Position::AfterQuery])
}

/// Whether a target begins like a pattern, in which `*` is any text and a last `$` is the end.
pub(crate) fn matches(pattern: &str, target: &str) -> bool {
    let anchored = pattern.strip_suffix('$');
    let mut parts = anchored.unwrap_or(pattern).split('*');
    let mut rest = parts.next().and_then(|first| target.strip_prefix(first));
    if anchored.is_some() {
        let Some(last) = parts.next_back() else { return rest == Some("") };
        rest = rest.and_then(|rest| rest.strip_suffix(last));
    }
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

/// Gives all spellings of a path the same percent-encoding.
pub(crate) fn normalize(path: &str) -> String {
    let (mut normal, mut at) = (String::new(), 0);
    while let Some(&first) = path.as_bytes().get(at) {
        let digits = path.get(at + 1..at + 3).filter(|_| first == b'%');
        let decoded = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let byte = decoded.unwrap_or(first);
        let is_unreserved = byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if is_unreserved || (decoded.is_none() && byte.is_ascii_graphic()) {
            normal.push(byte.into());
        } else {
            // Writing to a `String` cannot fail.
            let _ = write!(normal, "%{byte:02X}");
        }
        at += if decoded.is_some() { 3 } else { 1 };
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_rule_of_the_closest_group_decides() {
        for (rules, allowed, refused) in [
            ("Disallow: /a # note\rAllow: /a/b", "/ /A /a/bc", "/a /ab /%61"),
            (
                "Disallow: /*.pdf$\nDisallow: /$\nDisallow: /*?*x=",
                "/a.pdf?y /x=",
                "/ /a.pdf.pdf /a?b&x=1",
            ),
            ("Disallow: /ä\nDisallow: /a\nAllow: /a\nDisallow:", "/a /b", "/%c3%a4"),
            ("Disallow: /\nUser-agent: Skep/1\nUser-agent: b\nDisallow: /a", "/b", "/a"),
            ("Disallow: /a\nUser-agent: skeptic\nDisallow: /", "/b", "/a"),
        ] {
            let robots = Robots::parse(format!("\u{feff}User-agent: *\n{rules}").as_bytes());
            let allows = |path| robots.allows(&format!("http://a.test{path}").parse().unwrap());
            assert!(allowed.split(' ').all(allows) && !refused.split(' ').any(allows), "{rules}");
        }
    }
}
