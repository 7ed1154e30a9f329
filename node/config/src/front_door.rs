//! The settings for browsers, proxies and failed authentications, each checked as it is read.

use protocol::addresses::{AddressRange, Addresses};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use url::Url;

/// The settings `auth.limiter.*`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limiter {
    pub failures_max: u32,
    pub window_s: u16,
    pub sources_max: u32,
    #[serde(deserialize_with = "exempt")]
    pub exempt: Addresses,
}

/// The header in which trusted proxies name the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum ProxyHeader {
    Either,
    Forwarded,
    XForwardedFor,
}

impl TryFrom<String> for ProxyHeader {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.to_ascii_lowercase().as_str() {
            "either" => Ok(Self::Either),
            "forwarded" => Ok(Self::Forwarded),
            "x-forwarded-for" => Ok(Self::XForwardedFor),
            _ => Err("http.proxy_header must be either, forwarded or x-forwarded-for"),
        }
    }
}

/// Reads `http.cors_origins` into the form in which browsers send origins.
pub(crate) fn cors_origins<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    let origin = |text: &str| {
        if text == "*" {
            return Ok(text.to_owned());
        }
        let url = http_url(text).filter(|url| url.path() == "/" && !text.contains('*'));
        let url =
            url.ok_or("must be * or an origin such as https://app.example.com, without a path");
        url.map(|url| url.origin().ascii_serialization())
    };
    list("http.cors_origins", input, origin)
}

pub(crate) fn trusted_proxies<'de, D: Deserializer<'de>>(input: D) -> Result<Addresses, D::Error> {
    list("http.trusted_proxies", input, AddressRange::parse).map(Addresses)
}

pub(crate) fn public_url<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    let text = String::deserialize(input)?;
    if text.is_empty() {
        return Ok(text);
    }
    let wrong = "http.public_url must be an http or https URL without a user, a query or a \
                 fragment, such as https://skep.example.com";
    let url = http_url(&text).ok_or_else(|| D::Error::custom(wrong))?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

fn exempt<'de, D: Deserializer<'de>>(input: D) -> Result<Addresses, D::Error> {
    list("auth.limiter.exempt", input, AddressRange::parse).map(Addresses)
}

/// Reads a list with commas. An error names the setting and its wrong entry.
fn list<'de, D: Deserializer<'de>, T, E: std::fmt::Display>(
    key: &str,
    input: D,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<Vec<T>, D::Error> {
    let text = String::deserialize(input)?;
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    let read = |entry: &str| {
        parse(entry).map_err(|wrong| D::Error::custom(format!("{key}: {entry} {wrong}")))
    };
    entries.map(read).collect()
}

/// A URL of HTTP or HTTPS that has only a host, a port and a path.
fn http_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok()?;
    let has_user = !url.username().is_empty() || url.password().is_some();
    let has_more = has_user || url.query().is_some() || url.fragment().is_some();
    (matches!(url.scheme(), "http" | "https") && !has_more).then_some(url)
}

#[cfg(test)]
mod tests {
    use crate::{Config, ConfigError, Sources, load};

    fn loaded(key: &str, value: &str) -> Result<Config, ConfigError> {
        load(&Sources { flags: vec![(key.to_owned(), value.to_owned())], ..Sources::default() })
    }

    #[test]
    fn origins_get_the_form_that_browsers_send() {
        let text = "HTTPS://App.Example:443/, http://[::1]:3000,https://bücher.example,*";
        assert_eq!(
            loaded("http.cors_origins", text).unwrap().http.cors_origins,
            ["https://app.example", "http://[::1]:3000", "https://xn--bcher-kva.example", "*"]
        );
    }

    #[test]
    fn a_wrong_value_is_refused_with_the_name_of_its_setting() {
        for (key, value) in [
            ("http.cors_origins", "app.example"),
            ("http.cors_origins", "localhost:3000"),
            ("http.cors_origins", "null"),
            ("http.cors_origins", "https://app.example/page"),
            ("http.cors_origins", "https://*.example"),
            ("http.trusted_proxies", "10.0.0.1, proxy.example"),
            ("http.proxy_header", "x-real-ip"),
            ("http.public_url", "skep.example"),
            ("http.public_url", "ftp://skep.example"),
            ("http.public_url", "https://skep.example/?a=1"),
            ("auth.limiter.exempt", "10.0.0.0/33"),
        ] {
            let error = loaded(key, value).unwrap_err().to_string();
            assert!(error.starts_with(key), "{value}: {error}");
        }
    }
}
