//! The payment provider that the settings of a node name.

use base::shares::Pool;
use config::{Config, PaymentProvider};
use protocol::Name;
use protocol::billing::terms::charge_minor_min;
use protocol::plans::Plan;
use web::app::App;
use web::error::{Code, Problem};

use crate::stripe::{Client, Stripe};

/// Calls to Stripe that the requests to a node wait for at a time: of all tenants, and of one.
const CALLS_MAX: usize = 32;
const TENANT_CALLS_MAX: usize = 4;

/// State of this feature, if a provider is configured.
pub struct Provider {
    /// `None` for the signed gateway.
    pub(crate) stripe: Option<Stripe>,
    pub(crate) webhook_secret: String,
    /// The page of the signed gateway.
    pub(crate) checkout_url: Option<url::Url>,
    return_url: Option<String>,
    public_url: Option<String>,
    plans: Vec<Name>,
    pub(crate) export_every_ms: u64,
    pub(crate) calls: Pool,
}

impl std::fmt::Debug for Provider {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Provider")
    }
}

impl Provider {
    /// `None` if the settings name no provider.
    #[must_use]
    pub fn of(config: &Config) -> Option<Self> {
        let settings = &config.payments;
        let stripe = match settings.provider {
            PaymentProvider::None => return None,
            PaymentProvider::Signed => None,
            PaymentProvider::Stripe => Some(Stripe {
                api_base: settings.api_base.trim_end_matches('/').to_owned(),
                api_key: settings.api_key.expose()?.to_owned(),
            }),
        };
        let set = |url: &String| Some(url.clone()).filter(|url| !url.is_empty());
        Some(Self {
            stripe,
            webhook_secret: settings.webhook_secret.expose()?.to_owned(),
            checkout_url: settings.checkout_url.parse().ok(),
            return_url: set(&settings.return_url),
            public_url: set(&config.http.public_url),
            plans: settings.plans.split(',').filter_map(|it| Name::parse(it.trim()).ok()).collect(),
            export_every_ms: u64::from(settings.export_every_s) * 1000,
            calls: Pool::new("payment_calls", CALLS_MAX, TENANT_CALLS_MAX),
        })
    }

    /// The provider of a node; 409 if it has none.
    pub fn on(app: &App) -> Result<&Self, Problem> {
        let provider = app.features.get::<std::sync::Arc<Self>>().map(AsRef::as_ref);
        provider.ok_or_else(|| {
            Problem::new(Code::Conflict)
                .detail("no payment provider is configured: see payments.provider")
        })
    }

    /// The plans that tenants may buy. A plan without a base fee has nothing to pay for.
    pub fn offers(app: &App) -> Result<Vec<Plan>, Problem> {
        Ok(Self::listed(app)?.into_iter().filter(|plan| plan.pricing.base_minor > 0).collect())
    }

    /// The client, if the provider of a node is Stripe.
    pub(crate) fn stripe(app: &App) -> Option<Client<'_>> {
        Some(Self::on(app).ok()?.stripe.as_ref()?.on(app))
    }

    /// The plans of `payments.plans`.
    pub(crate) fn listed(app: &App) -> Result<Vec<Plan>, Problem> {
        let Ok(provider) = Self::on(app) else { return Ok(Vec::new()) };
        let map = app.map()?;
        let plans = provider.plans.iter().filter_map(|name| map.plans.get(name));
        Ok(plans.cloned().collect())
    }

    /// Whether `payments.plans` names a plan.
    pub(crate) fn lists(app: &App, plan: &Name) -> bool {
        Self::on(app).is_ok_and(|provider| provider.plans.contains(plan))
    }

    /// The amount that pays a debt. The provider may have a minimum, whose rest becomes a credit.
    #[must_use]
    pub fn payable(&self, app: &App, due_minor: u64) -> u64 {
        due_minor.max(if self.stripe.is_some() {
            charge_minor_min(&app.system.router.terms().currency)
        } else {
            1
        })
    }

    /// The page to which Stripe sends a person after the payment.
    pub(crate) fn return_url(&self, app: &App) -> Result<String, Problem> {
        self.return_url.clone().map_or_else(|| self.console(app), Ok)
    }

    /// The page of the console that has the invoices.
    pub fn console(&self, app: &App) -> Result<String, Problem> {
        let map = app.map()?;
        let own = map.nodes.get(&app.system.host.node()).map(|own| &own.registration.http);
        let node = self.public_url.as_ref().or(own).ok_or(Code::NotReady)?;
        Ok(format!("{}/console/#/billing", node.trim_end_matches('/')))
    }
}
