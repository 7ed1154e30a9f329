//! The settings of a node that concern people.

use config::Config;

use crate::app::App;
use crate::error::{Code, Problem};

/// The feature `people` keeps them for all features: `app.feature::<Settings>()`.
#[derive(Debug)]
pub struct Settings {
    pub signup: bool,
    pub has_mail: bool,
    pub public_url: Option<String>,
}

impl Settings {
    #[must_use]
    pub fn of(config: &Config) -> Self {
        let public_url = config.http.public_url.trim_end_matches('/');
        Self {
            signup: config.auth.signup,
            has_mail: config.mail.mailer.is_some(),
            public_url: (!public_url.is_empty()).then(|| public_url.to_owned()),
        }
    }

    /// The URL at which people reach the cluster, without a trailing slash. It never comes from the header `Host`,
    /// with which a client could have the token of another person sent to a server of its own.
    pub fn public_url(&self, app: &App) -> Result<String, Problem> {
        if let Some(url) = &self.public_url {
            return Ok(url.clone());
        }
        let map = app.map()?;
        let own = map.nodes.get(&app.system.host.node()).ok_or(Code::NotReady)?;
        Ok(own.registration.http.trim_end_matches('/').to_owned())
    }
}
