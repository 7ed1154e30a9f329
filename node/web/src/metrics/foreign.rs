//! Metrics of this node under the names of another program, for its dashboards and alerts.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use prometheus::proto::MetricFamily;
use prometheus::{TEXT_FORMAT, TextEncoder};

use super::Metrics;
use crate::error::{Code, HttpResult};

/// The name that another program has for a metric or a label.
#[derive(Debug)]
pub struct Alias {
    /// The name in skep; that of a metric is without `skep_`.
    pub native: &'static str,
    pub foreign: &'static str,
}

impl Metrics {
    /// A page for Prometheus with only these metrics. `labels` are renamed in all of them.
    pub fn page_as(&self, metrics: &[Alias], labels: &[Alias]) -> HttpResult {
        let families = self.registry.gather().into_iter();
        let families = Vec::from_iter(families.filter_map(|one| renamed(one, metrics, labels)));
        let text = TextEncoder::new().encode_to_string(&families).map_err(|_| Code::Internal)?;
        Ok(([(CONTENT_TYPE, TEXT_FORMAT)], text).into_response())
    }
}

fn renamed(mut family: MetricFamily, metrics: &[Alias], labels: &[Alias]) -> Option<MetricFamily> {
    let name = foreign_name(metrics, family.name().strip_prefix("skep_")?)?;
    family.set_name(name.to_owned());
    for metric in family.mut_metric() {
        let mut pairs = metric.take_label();
        for pair in &mut pairs {
            if let Some(name) = foreign_name(labels, pair.name()) {
                pair.set_name(name.to_owned());
            }
        }
        metric.set_label(pairs);
    }
    Some(family)
}

fn foreign_name(aliases: &[Alias], native: &str) -> Option<&'static str> {
    aliases.iter().find(|alias| alias.native == native).map(|alias| alias.foreign)
}
