//! Earlier names of metrics and labels, which dashboards and alerts still use. A renamed metric is served a
//! second time under its earlier name; a renamed label stands beside the earlier one.

use prometheus::proto::{LabelPair, Metric, MetricFamily};

/// The name of each renamed metric, and its earlier name.
const METRICS: [(&str, &str); 16] = [
    ("skep_audit_calls_dropped_total", "skep_audit_calls_lost_total"),
    ("skep_audit_calls_written_total", "skep_audit_calls_total"),
    ("skep_clock_skew_seconds", "skep_clock_apart_seconds"),
    ("skep_invalidation_duration_seconds", "skep_recall_duration_seconds"),
    ("skep_key_cache_hits_total", "skep_grant_hits_total"),
    ("skep_key_cache_misses_total", "skep_grant_misses_total"),
    ("skep_limit_local_admissions_total", "skep_limit_slab_hits_total"),
    ("skep_limit_quota_outstanding", "skep_limit_slab_requests_outstanding"),
    ("skep_model_process_failures_total", "skep_model_processes_lost_total"),
    ("skep_protocol_version", "skep_wire_version"),
    ("skep_queue_drain_seconds", "skep_pressure_seconds"),
    ("skep_raft_groups_under_replicated", "skep_groups_short_of_voters"),
    ("skep_raft_membership_changes_total", "skep_replica_moves_total"),
    ("skep_raft_snapshots_installed_total", "skep_raft_states_installed"),
    ("skep_raft_snapshots_sent_total", "skep_raft_states_sent"),
    ("skep_storage_corruptions_total", "skep_storage_damage_total"),
];

/// A label whose name or values changed.
struct Label {
    /// The metric, by the name under which the label has its earlier form.
    metric: &'static str,
    name: &'static str,
    earlier: &'static str,
    /// Each changed value, and its earlier form.
    values: &'static [(&'static str, &'static str)],
}

const LABELS: [Label; 4] = [
    Label { metric: "skep_commands_proposed_total", name: "origin", earlier: "of", values: &[] },
    Label {
        metric: "skep_peer_connections_refused_total",
        name: "cause",
        earlier: "reason",
        values: &[
            ("superseded", "over"),
            ("duplicate_node", "twin"),
            ("handshake_timeout", "late"),
            ("too_many_handshakes", "crowded"),
            ("invalid_hello", "hello"),
            ("key_mismatch", "pin"),
            ("protocol_version", "wire"),
        ],
    },
    // Only the metric with the earlier name has the earlier value.
    Label {
        metric: "skep_replica_moves_total",
        name: "stage",
        earlier: "stage",
        values: &[("started", "begun")],
    },
    Label {
        metric: "skep_scan_batches_total",
        name: "target",
        earlier: "place",
        values: &[("local", "here"), ("remote", "elsewhere"), ("fallback", "back")],
    },
];

/// The metrics under all their names, in the order of the names.
pub(super) fn with_earlier_names(mut families: Vec<MetricFamily>) -> Vec<MetricFamily> {
    let renamed: Vec<_> = families.iter().filter_map(under_earlier_name).collect();
    families.extend(renamed);
    for family in &mut families {
        if let Some(label) = LABELS.iter().find(|label| label.metric == family.name()) {
            family.mut_metric().iter_mut().for_each(|metric| label.add_earlier(metric));
        }
    }
    families.sort_by(|a, b| a.name().cmp(b.name()));
    families
}

fn under_earlier_name(family: &MetricFamily) -> Option<MetricFamily> {
    let (name, earlier) = METRICS.iter().find(|(name, _)| *name == family.name())?;
    let mut copy = family.clone();
    copy.set_name((*earlier).to_owned());
    copy.set_help(format!("Earlier name of {name}"));
    Some(copy)
}

impl Label {
    fn add_earlier(&self, metric: &mut Metric) {
        let mut labels = metric.take_label();
        if let Some(at) = labels.iter().position(|label| label.name() == self.name) {
            let value = self.earlier_value(labels[at].value()).to_owned();
            if self.earlier == self.name {
                labels.remove(at);
            }
            let mut earlier = LabelPair::default();
            earlier.set_name(self.earlier.to_owned());
            earlier.set_value(value);
            labels.push(earlier);
            labels.sort_by(|a, b| a.name().cmp(b.name()));
        }
        metric.set_label(labels);
    }

    fn earlier_value<'a>(&self, value: &'a str) -> &'a str {
        self.values.iter().find(|(new, _)| *new == value).map_or(value, |(_, earlier)| earlier)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{IntCounterVec, IntGauge, Opts, Registry, TextEncoder};

    use super::*;

    /// The lines of a page with these counters, each with one labelled value.
    fn page(counters: &[(&str, &str, &str)]) -> Vec<String> {
        let registry = Registry::new();
        for &(name, label, value) in counters {
            let counter = IntCounterVec::new(Opts::new(name, "Help"), &[label]).unwrap();
            counter.with_label_values(&[value]).inc();
            registry.register(Box::new(counter)).unwrap();
        }
        lines(&registry)
    }

    fn lines(registry: &Registry) -> Vec<String> {
        let families = with_earlier_names(registry.gather());
        let text = TextEncoder::new().encode_to_string(&families).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn every_renamed_metric_is_also_served_under_its_earlier_name() {
        for (name, earlier) in METRICS {
            let registry = Registry::new();
            let gauge = IntGauge::new(name, "Help").unwrap();
            gauge.set(7);
            registry.register(Box::new(gauge)).unwrap();
            let lines = lines(&registry);
            for line in [format!("{name} 7"), format!("{earlier} 7")] {
                assert!(lines.contains(&line), "no {line} in {lines:?}");
            }
        }
    }

    #[test]
    fn a_counter_has_both_names_and_the_earlier_value_only_under_the_earlier_name() {
        let name = "skep_raft_membership_changes_total";
        assert_eq!(
            page(&[(name, "stage", "started")]),
            [
                "# HELP skep_raft_membership_changes_total Help",
                "# TYPE skep_raft_membership_changes_total counter",
                "skep_raft_membership_changes_total{stage=\"started\"} 1",
                "# HELP skep_replica_moves_total Earlier name of skep_raft_membership_changes_total",
                "# TYPE skep_replica_moves_total counter",
                "skep_replica_moves_total{stage=\"begun\"} 1",
            ]
        );
    }

    #[test]
    fn a_renamed_label_stands_beside_the_earlier_one() {
        let counters = [
            ("skep_commands_proposed_total", "origin", "request"),
            ("skep_peer_connections_refused_total", "cause", "key_mismatch"),
            ("skep_scan_batches_total", "target", "fallback"),
            ("skep_task_failures_total", "cause", "late"),
        ];
        let lines = page(&counters);
        let values: Vec<_> = lines.iter().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            values,
            [
                "skep_commands_proposed_total{of=\"request\",origin=\"request\"} 1",
                "skep_peer_connections_refused_total{cause=\"key_mismatch\",reason=\"pin\"} 1",
                "skep_scan_batches_total{place=\"back\",target=\"fallback\"} 1",
                "skep_task_failures_total{cause=\"late\"} 1",
            ]
        );
    }

    #[test]
    fn every_changed_value_has_its_earlier_form() {
        for label in &LABELS {
            for &(value, earlier) in label.values {
                let lines = page(&[(label.metric, label.name, value)]);
                let pair = format!("{}=\"{earlier}\"", label.earlier);
                assert!(lines.iter().any(|line| line.contains(&pair)), "no {pair} in {lines:?}");
            }
        }
    }
}
