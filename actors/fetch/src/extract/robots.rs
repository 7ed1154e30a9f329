//! The rules of a robots.txt for skep, by RFC 9309.

use url::Url;

use super::sitemap::SITEMAPS_MAX;
use super::spelling::normalize;

const AGENT: &str = "skep";
/// The part of a file that is read.
const BYTES_MAX: usize = 512 << 10;

/// The content of a robots.txt. Without rules everything is allowed.
#[derive(Debug, Default)]
pub(super) struct Robots {
    rules: Vec<Rule>,
    sitemaps: Vec<String>,
}

#[derive(Debug)]
struct Rule {
    pattern: String,
    allows: bool,
}

impl Robots {
    /// Reads the groups that name skep, or else those for all agents.
    pub(super) fn parse(mut file: &[u8]) -> Self {
        if file.len() > BYTES_MAX {
            // The beginning of a line would be a wider rule than the whole line.
            file = &file[..memchr::memrchr2(b'\r', b'\n', &file[..=BYTES_MAX]).unwrap_or(0)];
        }
        let text = String::from_utf8_lossy(file);
        let text = text.trim_start_matches('\u{feff}');
        let rules = rules(text, AGENT).or_else(|| rules(text, "*")).unwrap_or_default();
        let sitemaps = fields(text).filter(|(name, url)| name == "sitemap" && !url.is_empty());
        // One more than a crawl reads, so that it notices the excess.
        let sitemaps = sitemaps.take(SITEMAPS_MAX + 1).map(|(_, url)| url.to_owned()).collect();
        Self { rules, sitemaps }
    }

    /// The longest matching pattern decides; of two equally long ones, that which allows.
    pub(super) fn allows(&self, url: &Url) -> bool {
        let target = Target::of(url);
        let matching = self.rules.iter().filter(|rule| target.matches(&rule.pattern));
        let longest = matching.map(|rule| (rule.pattern.len(), rule.allows)).max();
        longest.is_none_or(|(_, allows)| allows)
            || (url.path(), url.query()) == ("/robots.txt", None)
    }

    pub(super) fn sitemaps(&self) -> &[String] {
        &self.sitemaps
    }

    pub(super) fn bytes(&self) -> usize {
        let rules = self.rules.iter().map(|rule| size_of_val(rule) + rule.pattern.len());
        rules.chain(self.sitemaps.iter().map(String::len)).sum()
    }
}

/// The rules of all groups that name an agent; `None` if there is no such group.
fn rules(text: &str, agent: &str) -> Option<Vec<Rule>> {
    let mut rules = Vec::new();
    let mut is_named = false;
    let mut applies = false;
    let mut follows_agent = false;
    for (field, value) in fields(text) {
        if field == "user-agent" {
            let name = value.split(['/', ' ', '\t']).next().unwrap_or_default();
            applies = (applies && follows_agent) || name.eq_ignore_ascii_case(agent);
            is_named |= applies;
            follows_agent = true;
        } else if field == "allow" || field == "disallow" {
            follows_agent = false;
            if applies && !value.is_empty() {
                rules.push(Rule { pattern: pattern(value), allows: field == "allow" });
            }
        }
    }
    is_named.then_some(rules)
}

/// The name of each line in lower case, with its value.
fn fields(text: &str) -> impl Iterator<Item = (String, &str)> {
    let lines = text.split(['\r', '\n']).filter_map(|line| line.split('#').next()?.split_once(':'));
    lines.map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim()))
}

/// The normal form of a pattern, in which `*` is any text and a last `$` is the end. `%2A` and `%24` stand for the
/// characters themselves.
pub fn pattern(text: &str) -> String {
    let (start, end) = text.strip_suffix('$').map_or((text, ""), |start| (start, "$"));
    normalize(start).replace('$', "%24") + end
}

/// The path and the query of a URL, in each spelling that a pattern may have for them.
#[derive(Debug)]
pub struct Target(Vec<String>);

impl Target {
    pub fn of(url: &Url) -> Self {
        let literal = |text: &str| normalize(text).replace('*', "%2A").replace('$', "%24");
        let path = literal(url.path());
        let Some(query) = url.query().map(literal) else { return Self(vec![path]) };
        // By section 2.2.2, a URL inside a query matches with and without its encoding.
        let encoded = query.replace(':', "%3A").replace('/', "%2F");
        let decoded = query.replace("%3A", ":").replace("%2F", "/");
        let mut spellings =
            Vec::from([encoded, query, decoded].map(|query| format!("{path}?{query}")));
        spellings.dedup();
        Self(spellings)
    }

    /// Whether the target begins like a pattern in its normal form.
    pub fn matches(&self, pattern: &str) -> bool {
        self.0.iter().any(|spelling| matches(pattern, spelling))
    }
}

fn matches(pattern: &str, target: &str) -> bool {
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
            ("Disallow: /a-%2A.html\nDisallow: /{x}", "/a-b.html /x", "/a-*.html /a-%2a.html /{x}"),
            ("Disallow: /a-%24\nDisallow: /b$c", "/a- /b", "/a-$ /a-$b /b$c /b%24c"),
            ("Disallow: /a|b\nDisallow: /?q='", "/a /?q=", "/a%7Cb /a|b /?q='"),
            ("Disallow: /a%2Fb\nDisallow: /c/d", "/a/b /c%2Fd", "/a%2fb /c/d"),
            (
                "Disallow: /a?u=http://b\nDisallow: /c?u=http%3A%2F%2Fb",
                "/a?u=http /c?u=http",
                "/a?u=http%3A%2F%2Fb /a?u=http://b /c?u=http://b",
            ),
            ("Disallow: /", "/robots.txt", "/ /robots.txt.old"),
        ] {
            let robots = Robots::parse(format!("\u{feff}User-agent: *\n{rules}").as_bytes());
            let allows = |path| robots.allows(&format!("http://a.test{path}").parse().unwrap());
            assert!(allowed.split(' ').all(allows) && !refused.split(' ').any(allows), "{rules}");
        }
    }

    #[test]
    fn a_line_that_crosses_the_size_limit_is_dropped() {
        let start = "User-agent: *\nDisallow: /\n#";
        let comment = " ".repeat(BYTES_MAX - start.len() - "\nAllow: /".len());
        let robots = Robots::parse(format!("{start}{comment}\nAllow: /public").as_bytes());
        assert!(!robots.allows(&"http://a.test/private".parse().unwrap()));
    }

    #[test]
    fn sitemaps_belong_to_no_group() {
        let robots =
            Robots::parse(b"SITEMAP: http://a.test/1\nUser-agent: b\nSitemap: /2\nSitemap:");
        assert_eq!(robots.sitemaps(), ["http://a.test/1", "/2"]);
    }
}
