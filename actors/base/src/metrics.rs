//! Metrics of the actors of this process. The HTTP layer serves them at `/metrics`.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::{
    Gauge, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts,
};
use protocol::limits::Policy;

/// Buckets in seconds: from one short text to a job of ten thousand documents.
const SECONDS: [f64; 15] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 5.0, 30.0, 300.0];

/// One set per process, as a process is a node.
static METRICS: LazyLock<ActorMetrics> = LazyLock::new(ActorMetrics::new);

/// Counters and timers of the actors.
#[derive(Debug)]
pub struct ActorMetrics {
    /// Time of one batch in the model.
    pub inference_seconds: Histogram,
    /// Documents with a verdict.
    pub documents_scanned: IntCounter,
    /// Documents at or over the threshold.
    pub documents_quarantined: IntCounter,
    /// Time of one task on the node that ran it.
    pub task_seconds: Histogram,
    /// Batches of requests that wait for their result, by where they were scored: `local`, `remote`, or `fallback`
    /// (local after another node declined or did not answer).
    pub scans_placed: IntCounterVec,
    /// Time of a job from submission to terminal status.
    pub job_seconds: Histogram,
    /// Jobs that ended, by status.
    pub jobs_completed: IntCounterVec,
    /// Time from when a task could run to its first lease, by plan. Plans are few and bounded.
    pub task_wait_seconds: HistogramVec,
    /// Attempts without a result, by cause.
    pub task_failures: IntCounterVec,
    /// Attempts to deliver a message, by outcome: `delivered`, `failed`, or `dead` for the last failed one.
    pub outbox_attempts: IntCounterVec,
    /// Pages sent to the renderer, by outcome.
    pub renders: IntCounterVec,
    /// Results that this node sent to owners, by outcome: `committed`, or `refused` because another attempt was
    /// first, the job had ended, or the result was sent twice.
    pub task_results: IntCounterVec,
    /// Time from proposal to outcome, on the owner.
    pub proposal_seconds: Histogram,
    /// Commands that owners on this node proposed, by origin: `request` or `system`. Divided by the number of
    /// requests, this is the number of commands that a request costs.
    pub commands: IntCounterVec,
    /// Reads of records and searches that a follower on this node answered.
    pub follower_reads: IntCounter,
    /// Requests refused by a limit, by policy.
    pub rate_limit_hits: IntCounterVec,
    /// Requests that limits in shadow mode would have refused, by policy.
    pub shadowed: IntCounterVec,
    /// Time from the commit of a change until no node holds the invalidated keys.
    pub invalidation_seconds: Histogram,
    /// Bytes of blobs that this node did not have before. Rewriting a pack does not count.
    pub new_blob_bytes: IntCounter,
    /// Refused calls and reads with an audit record.
    pub audit_calls: IntCounter,
    /// Calls whose audit record could not be written.
    pub audit_uncounted: IntCounter,
    /// Heads of audit chains that this node has signed.
    pub audit_signatures: IntCounter,
    /// Calls without a valid credential.
    pub auth_failures: IntCounter,
    /// Answers that the language model did not write, by cause.
    pub answer_fallbacks: IntCounterVec,
    /// Answers, by whether the documents had one.
    pub answers: IntCounterVec,
    /// Documents of redlines, by their status or the reason of their refusal.
    pub redlines: IntCounterVec,
    /// Runs of pipelines that have completed or failed.
    pub runs: IntCounterVec,
    /// Metrics of the analyses that requests have run.
    pub analyses: AnalysisMetrics,
    /// Metrics of the result cache.
    pub cache: ResultCacheMetrics,
    /// Metrics of the models of the registry.
    pub models: ModelMetrics,
    /// Metrics of the key cache.
    pub key_cache: KeyCacheMetrics,
    /// Metrics of backups.
    pub backup: BackupMetrics,
}

/// Counters and timers of analyses.
#[derive(Debug)]
pub struct AnalysisMetrics {
    completed: IntCounterVec,
    seconds: HistogramVec,
    /// Analyses with the verdict `threat`.
    pub threats: IntCounter,
    /// Scores of the analyses of the type `anomaly`.
    pub anomaly_score: Histogram,
}

impl AnalysisMetrics {
    fn new() -> Self {
        let tenths = (1..=10).map(|tenth| f64::from(tenth) / 10.0).collect();
        let scores = HistogramOpts::new("analysis_anomaly_score", "Scores of measurements");
        Self {
            completed: counters("analyses_total", "Analyses of requests", "type"),
            seconds: timers("analysis_duration_seconds", "Time to run an analysis", "type"),
            threats: counter("analysis_threats_total", "Analyses that found a threat"),
            anomaly_score: sound(Histogram::with_opts(scores.buckets(tenths))),
        }
    }

    /// Counts the analysed lines of a batch.
    pub fn completed_lines(&self, kind: &str, lines: u64) {
        self.completed.with_label_values(&[kind]).inc_by(lines);
    }

    /// Counts a stored analysis of a type.
    pub fn completed(&self, kind: &str, took: Duration) {
        self.completed.with_label_values(&[kind]).inc();
        self.seconds.with_label_values(&[kind]).observe(took.as_secs_f64());
    }
}

/// Metrics of the backups that this node made, and of the newest one that it saw.
#[derive(Debug)]
pub struct BackupMetrics {
    pub failures: IntCounter,
    last: IntGauge,
    seconds: Gauge,
    bytes: IntGauge,
}

impl BackupMetrics {
    fn new() -> Self {
        let gauge = |name: &str, help: &str| sound(IntGauge::new(name, help));
        Self {
            failures: counter("backup_failures_total", "Failed backups that this node started"),
            last: gauge(
                "backup_last_success_timestamp_seconds",
                "Start time of the newest backup, in Unix time",
            ),
            seconds: sound(Gauge::new(
                "backup_seconds",
                "Duration of the last backup made by this node",
            )),
            bytes: gauge("backup_bytes", "Size of the last backup made by this node"),
        }
    }

    /// Records a backup that this node made, by the time at which it was begun.
    pub fn succeeded(&self, began_ms: u64, bytes: u64, took: Duration) {
        self.seen(began_ms);
        self.seconds.set(took.as_secs_f64());
        self.bytes.set(bytes as i64);
    }

    /// Records a complete backup that was found, by the time at which it was begun.
    pub fn seen(&self, began_ms: u64) {
        self.last.set((began_ms / 1000) as i64);
    }
}

/// Counters of the result cache. They have no tenant label, which would reveal something about other tenants'
/// documents.
#[derive(Debug)]
pub struct ResultCacheMetrics {
    hits: IntCounterVec,
    /// Results from this node's memory.
    pub memory: IntCounter,
    /// Results from another node.
    pub node: IntCounter,
    /// Results from this node's disk.
    pub disk: IntCounter,
    /// Results that another request was already computing.
    pub flight: IntCounter,
    /// Texts that were computed.
    pub misses: IntCounter,
    /// Times that the cache on disk was deleted and begun anew.
    pub rebuilds: IntCounter,
}

impl ResultCacheMetrics {
    fn new() -> Self {
        let hits = counters("cache_hits_total", "Cached results found, by location", "cache_type");
        let [memory, node, disk, flight] =
            ["memory", "node", "disk", "flight"].map(|of| hits.with_label_values(&[of]));
        Self {
            hits,
            memory,
            node,
            disk,
            flight,
            misses: counter("cache_misses_total", "Texts that were not cached"),
            rebuilds: counter("cache_rebuilds_total", "Times that the disk cache was recreated"),
        }
    }
}

/// Metrics of the models of the registry on this node. Operators create the versions, so the labels are few and
/// bounded.
#[derive(Debug)]
pub struct ModelMetrics {
    documents: IntCounterVec,
    process_failures: IntCounterVec,
    /// Time from the fetch of a version's parts until the version is warm.
    pub load_seconds: Histogram,
    /// Loaded versions.
    pub loaded: IntGauge,
    /// Memory of the idle processes of all loaded versions.
    pub memory_bytes: IntGauge,
}

impl ModelMetrics {
    fn new() -> Self {
        let gauge = |name: &str, help: &str| sound(IntGauge::new(name, help));
        let documents = Opts::new("model_documents_total", "Documents by version and outcome");
        let lost = Opts::new("model_process_failures_total", "Model processes that failed");
        Self {
            documents: sound(IntCounterVec::new(documents, &["model", "version", "outcome"])),
            process_failures: sound(IntCounterVec::new(lost, &["model", "version"])),
            load_seconds: timer("model_load_duration_seconds", "Time to load a version"),
            loaded: gauge("models_loaded", "Loaded versions"),
            memory_bytes: gauge("model_memory_bytes", "Memory of idle loaded versions"),
        }
    }

    /// Counts documents that a version scored, or failed to score. Cached results are not included.
    pub fn scored(&self, model: &str, version: &str, done: u64, failed: u64) {
        for (outcome, count) in [("done", done), ("failed", failed)] {
            self.documents.with_label_values(&[model, version, outcome]).inc_by(count);
        }
    }

    /// Starts the count of a version's failed processes, because an alert sees no increase in a series that begins
    /// above 0.
    pub fn version_loaded(&self, model: &str, version: &str) {
        self.process_failures.with_label_values(&[model, version]);
    }

    /// Counts a process of a version that crashed, hung or used too much memory.
    pub fn process_failed(&self, model: &str, version: &str) {
        self.process_failures.with_label_values(&[model, version]).inc();
    }
}

/// Counters of authentication and limits. Those that each request needs are looked up once, in advance.
#[derive(Debug)]
pub struct KeyCacheMetrics {
    /// Requests with a cached key.
    pub hits: IntCounter,
    /// Requests whose key was requested from the owner.
    pub misses: IntCounter,
    /// Requests that this node admitted from a quota batch.
    pub local_admissions: IntCounter,
    /// Admitted requests by the policy that would have refused first, in the order of [`Policy::ALL`].
    admitted: [IntCounter; Policy::ALL.len()],
    /// Admitted requests without a limit.
    unlimited: IntCounter,
    decisions: IntCounterVec,
}

impl KeyCacheMetrics {
    fn new() -> Self {
        let opts = Opts::new("limit_decisions_total", "Limit decisions of this node");
        let decisions = sound(IntCounterVec::new(opts, &["outcome", "policy"]));
        let admitted = |policy: &str| decisions.with_label_values(&["admitted", policy]);
        let (unlimited, admitted) =
            (admitted("none"), Policy::ALL.map(|policy| admitted(policy.name())));
        Self {
            hits: counter("key_cache_hits_total", "Requests with a cached key"),
            misses: counter("key_cache_misses_total", "Requests whose key was not cached"),
            local_admissions: counter(
                "limit_local_admissions_total",
                "Requests admitted from local quota",
            ),
            admitted,
            unlimited,
            decisions,
        }
    }

    /// Counts a request that was admitted, here or by its owner; `tightest` would have refused first.
    pub fn admitted(&self, tightest: Option<Policy>) {
        tightest.map_or(&self.unlimited, |policy| &self.admitted[policy as usize]).inc();
    }

    /// Counts a request that this node admitted locally.
    pub fn admitted_here(&self, tightest: Option<Policy>) {
        if tightest.is_some() {
            self.local_admissions.inc();
        }
        self.admitted(tightest);
    }

    /// Counts a request that was refused, here or by its owner.
    pub fn denied(&self, policy: Policy) {
        self.decisions.with_label_values(&["denied", policy.name()]).inc();
    }
}

/// The metrics of this process.
#[must_use]
pub fn metrics() -> &'static ActorMetrics {
    &METRICS
}

impl ActorMetrics {
    fn new() -> Self {
        let scans_placed = counters(
            "scan_batches_total",
            "Batches of waiting requests, by the node that scored them",
            "target",
        );
        // An alert sees no increase in a series that begins above 0.
        scans_placed.with_label_values(&["fallback"]);
        Self {
            inference_seconds: timer("inference_duration_seconds", "Time to score a batch"),
            documents_scanned: counter("documents_scanned_total", "Scored documents"),
            documents_quarantined: counter("documents_quarantined_total", "Quarantined documents"),
            task_seconds: timer("worker_task_duration_seconds", "Time to run a task"),
            scans_placed,
            job_seconds: timer("job_processing_duration_seconds", "Time from submission to end"),
            jobs_completed: counters("jobs_completed_total", "Ended jobs", "status"),
            task_wait_seconds: timers("task_wait_seconds", "Time from ready to leased", "plan"),
            task_failures: counters("task_failures_total", "Failed attempts", "cause"),
            outbox_attempts: counters("outbox_attempts_total", "Attempts to deliver", "outcome"),
            renders: counters("renders_total", "Pages sent to the renderer", "outcome"),
            task_results: counters("task_results_total", "Results sent to owners", "outcome"),
            proposal_seconds: timer("proposal_duration_seconds", "Time from proposal to outcome"),
            commands: counters("commands_proposed_total", "Commands proposed", "origin"),
            follower_reads: counter("follower_reads_total", "Reads that a follower answered"),
            rate_limit_hits: counters("rate_limit_hits_total", "Refusals by limits", "policy"),
            shadowed: counters("limit_shadowed_total", "Refusals in shadow mode", "policy"),
            invalidation_seconds: timer(
                "invalidation_duration_seconds",
                "Time from commit to the last confirmation",
            ),
            new_blob_bytes: counter("blob_bytes_received_total", "Bytes of new blobs"),
            audit_calls: counter("audit_calls_written_total", "Audited refusals and reads"),
            audit_uncounted: counter(
                "audit_calls_dropped_total",
                "Calls that could not be audited",
            ),
            audit_signatures: counter("audit_signatures_total", "Signed heads of audit chains"),
            auth_failures: counter("auth_failures_total", "Calls without a valid credential"),
            answer_fallbacks: counters(
                "answer_fallbacks_total",
                "Answers that the language model did not write",
                "cause",
            ),
            answers: counters(
                "answers_total",
                "Answers, by whether the documents had one",
                "outcome",
            ),
            redlines: counters("redlines_total", "Documents of redlines, by outcome", "outcome"),
            runs: counters("pipeline_runs_total", "Runs that have completed or failed", "status"),
            analyses: AnalysisMetrics::new(),
            cache: ResultCacheMetrics::new(),
            models: ModelMetrics::new(),
            key_cache: KeyCacheMetrics::new(),
            backup: BackupMetrics::new(),
        }
    }

    /// All metrics, for a registry.
    #[must_use]
    pub fn collectors(&self) -> Vec<Box<dyn Collector>> {
        vec![
            Box::new(self.inference_seconds.clone()),
            Box::new(self.documents_scanned.clone()),
            Box::new(self.documents_quarantined.clone()),
            Box::new(self.task_seconds.clone()),
            Box::new(self.scans_placed.clone()),
            Box::new(self.job_seconds.clone()),
            Box::new(self.task_wait_seconds.clone()),
            Box::new(self.task_failures.clone()),
            Box::new(self.outbox_attempts.clone()),
            Box::new(self.renders.clone()),
            Box::new(self.task_results.clone()),
            Box::new(self.jobs_completed.clone()),
            Box::new(self.proposal_seconds.clone()),
            Box::new(self.commands.clone()),
            Box::new(self.follower_reads.clone()),
            Box::new(self.rate_limit_hits.clone()),
            Box::new(self.shadowed.clone()),
            Box::new(self.invalidation_seconds.clone()),
            Box::new(self.new_blob_bytes.clone()),
            Box::new(self.audit_calls.clone()),
            Box::new(self.audit_uncounted.clone()),
            Box::new(self.audit_signatures.clone()),
            Box::new(self.auth_failures.clone()),
            Box::new(self.answer_fallbacks.clone()),
            Box::new(self.answers.clone()),
            Box::new(self.redlines.clone()),
            Box::new(self.runs.clone()),
            Box::new(self.analyses.completed.clone()),
            Box::new(self.analyses.seconds.clone()),
            Box::new(self.analyses.threats.clone()),
            Box::new(self.analyses.anomaly_score.clone()),
            Box::new(self.cache.hits.clone()),
            Box::new(self.cache.misses.clone()),
            Box::new(self.cache.rebuilds.clone()),
            Box::new(self.models.documents.clone()),
            Box::new(self.models.process_failures.clone()),
            Box::new(self.models.load_seconds.clone()),
            Box::new(self.models.loaded.clone()),
            Box::new(self.models.memory_bytes.clone()),
            Box::new(self.key_cache.hits.clone()),
            Box::new(self.key_cache.misses.clone()),
            Box::new(self.key_cache.local_admissions.clone()),
            Box::new(self.key_cache.decisions.clone()),
            Box::new(self.backup.failures.clone()),
            Box::new(self.backup.last.clone()),
            Box::new(self.backup.seconds.clone()),
            Box::new(self.backup.bytes.clone()),
        ]
    }
}

fn timer(name: &str, help: &str) -> Histogram {
    let opts = HistogramOpts::new(name, help).buckets(SECONDS.to_vec());
    sound(Histogram::with_opts(opts))
}

fn timers(name: &str, help: &str, label: &str) -> HistogramVec {
    let opts = HistogramOpts::new(name, help).buckets(SECONDS.to_vec());
    sound(HistogramVec::new(opts, &[label]))
}

fn counter(name: &str, help: &str) -> IntCounter {
    sound(IntCounter::new(name, help))
}

fn counters(name: &str, help: &str, label: &str) -> IntCounterVec {
    sound(IntCounterVec::new(Opts::new(name, help), &[label]))
}

fn sound<T>(made: Result<T, prometheus::Error>) -> T {
    // The names above are constants, and a test creates all of them.
    made.unwrap_or_else(|error| unreachable!("invalid metric: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_admitted_request_counts_for_the_policy_that_would_have_refused_first() {
        let key_cache = KeyCacheMetrics::new();
        for policy in Policy::ALL {
            key_cache.admitted(Some(policy));
            let counted = key_cache.decisions.with_label_values(&["admitted", policy.name()]).get();
            assert_eq!(counted, 1, "{policy}");
        }
    }

    #[test]
    fn every_figure_can_be_registered() {
        let registry = prometheus::Registry::new();
        for collector in metrics().collectors() {
            registry.register(collector).unwrap();
        }
    }
}
