//! Turns the configuration into the rules for browsers, proxies and failed authentications.

use std::time::Duration;

use config::{Config, ProxyHeader};
use web::front_door::{Cors, ForwardingHeader, FrontDoor, Limiter, LimiterSettings, Proxies};

pub(crate) fn of(config: &Config) -> FrontDoor {
    let header = match config.http.proxy_header {
        ProxyHeader::Either => None,
        ProxyHeader::Forwarded => Some(ForwardingHeader::Forwarded),
        ProxyHeader::XForwardedFor => Some(ForwardingHeader::XForwardedFor),
    };
    let limiter = &config.auth.limiter;
    FrontDoor {
        proxies: Proxies { trusted: config.http.trusted_proxies.clone(), header },
        cors: Cors { origins: config.http.cors_origins.clone(), closed_paths: &[cluster::INIT] },
        interfaces: compat::INTERFACES,
        limiter: Limiter::new(LimiterSettings {
            failures_max: limiter.failures_max,
            window: Duration::from_secs(limiter.window_s.max(1).into()),
            sources_max: limiter.sources_max as usize,
            exempt: limiter.exempt.clone(),
        }),
    }
}
