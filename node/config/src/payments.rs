//! The settings `payments.*`: the provider through which tenants pay.

use serde::Deserialize;

use crate::{ConfigError, Secret};

/// The settings `payments.*`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Payments {
    pub provider: PaymentProvider,
    pub api_key: Secret,
    pub api_base: String,
    pub webhook_secret: Secret,
    pub checkout_url: String,
    pub return_url: String,
    /// Names of plans, with commas.
    pub plans: String,
    pub export_every_s: u32,
    /// Whether `/metrics` has the sums of the books. It needs no credential, so the operator must ask for that.
    pub metrics: bool,
}

/// The kind of the provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PaymentProvider {
    #[serde(rename = "")]
    None,
    Stripe,
    Signed,
}

impl Payments {
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let urls = [
            ("api_base", &self.api_base),
            ("checkout_url", &self.checkout_url),
            ("return_url", &self.return_url),
        ];
        for (name, url) in urls.into_iter().filter(|(_, url)| !url.is_empty()) {
            fetch::outbound::parse_url(url)
                .map_err(|error| ConfigError::Value(format!("payments.{name} {error}")))?;
        }
        let is_stripe = self.provider == PaymentProvider::Stripe;
        let wrong = if self.export_every_s == 0 {
            "payments.export_every_s must be at least 1"
        } else if self.provider != PaymentProvider::None && self.webhook_secret.expose().is_none() {
            "payments.provider needs payments.webhook_secret"
        } else if is_stripe && (self.api_key.expose().is_none() || self.api_base.is_empty()) {
            "the provider stripe needs payments.api_key and payments.api_base"
        } else {
            return Ok(());
        };
        Err(ConfigError::Value(wrong.to_owned()))
    }
}
