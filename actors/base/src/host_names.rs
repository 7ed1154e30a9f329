//! Host names and mail addresses, in the form that all their spellings share.

use protocol::Name;

const LABEL_BYTES_MAX: usize = 63;

/// The text is no host name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be a host name like example.com, without scheme, port or path, and no IP address")]
pub struct BadDomain;

/// Reads a host name, and gives it in lower case and in ASCII.
pub fn parse(text: &str) -> Result<Name, BadDomain> {
    // The parser of URLs would decode percent signs and drop invisible characters.
    if text.contains('%') || Name::parse(text).is_err() {
        return Err(BadDomain);
    }
    let Ok(url::Host::Domain(host)) = url::Host::parse(text) else { return Err(BadDomain) };
    let host = host.strip_suffix('.').unwrap_or(&host);
    if !host.split('.').all(is_label) {
        return Err(BadDomain);
    }
    Name::parse(host).map_err(|_| BadDomain)
}

/// The form that all spellings of a mail address share. Browsers send a domain in ASCII, and people type it in Unicode.
#[must_use]
pub fn folded_address(address: &str) -> String {
    let lower = address.trim().to_lowercase();
    let normal = Name::parse(&lower).map_or(lower, |normal| normal.to_string());
    let in_ascii = normal
        .rsplit_once('@')
        .and_then(|(local, domain)| Some(format!("{local}@{}", parse(domain).ok()?)));
    in_ascii.unwrap_or(normal)
}

fn is_label(label: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&label.len())
        && label.trim_matches('-') == label
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_is_read_in_lower_case_and_in_ascii() {
        let read = ["Shop.EXAMPLE", "Bücher.example", "a-1.example.", "intranet"]
            .map(|text| parse(text).unwrap().to_string());
        assert_eq!(read, ["shop.example", "xn--bcher-kva.example", "a-1.example", "intranet"]);
    }
}
