//! Sorts the reasons of failed pages by their meaning for a stored copy.

use fetch::extract::ExtractError;

/// Why a page has no text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The site no longer offers it at this URL.
    Gone,
    /// The site has answered, but with nothing that can be stored.
    Unusable,
    /// Nothing is known about the page.
    Outage,
}

impl Cause {
    /// The cause of the `error` of a result.
    #[must_use]
    pub fn of(reason: &str) -> Self {
        let (word, detail) = reason.split_once(": ").unwrap_or((reason, ""));
        match word {
            "duplicate" | "excluded" => Self::Gone,
            "robots" if detail == ExtractError::Robots.to_string() => Self::Gone,
            "empty" | "unreadable" | "too_large" | "redirects" => Self::Unusable,
            "status" => match detail.rsplit(' ').next().and_then(|it| it.parse::<u16>().ok()) {
                Some(404 | 410) => Self::Gone,
                Some(408 | 429) => Self::Outage,
                Some(400..=499) => Self::Unusable,
                Some(_) | None => Self::Outage,
            },
            _ => Self::Outage,
        }
    }
}

/// The `error` in the result of a page.
#[must_use]
pub fn reason_of(error: &ExtractError) -> String {
    format!("{}: {error}", error.reason())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_answer_of_the_site_makes_a_page_gone() {
        let of = |error| Cause::of(&reason_of(&error));
        let of_status = |status| of(ExtractError::Status(status));
        assert_eq!([404, 410].map(of_status), [Cause::Gone; 2]);
        assert_eq!([401, 403].map(of_status), [Cause::Unusable; 2]);
        assert_eq!([408, 429, 503].map(of_status), [Cause::Outage; 3]);
        assert_eq!(of(ExtractError::Robots), Cause::Gone);
        assert_eq!(of(ExtractError::RobotsStatus(503)), Cause::Outage);
        assert_eq!(Cause::of("the job is cancelled"), Cause::Outage);
    }
}
