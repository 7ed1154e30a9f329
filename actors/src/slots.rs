//! Inference slots: one actor and one OS thread each, so that no model delays a node's I/O.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use base::metrics::metrics;
use base::shares::{Permit, Pool};
use base::tallies::{self, measures};
use inference::{ModelIdentity, Scanner, Verdict};
use protocol::TenantId;
use protocol::models::Source;
use ractor::{Actor, ActorProcessingErr, ActorRef, ActorStatus, SupervisionEvent};
use raft::boxed;
use tokio::sync::{Notify, oneshot};
use tracing::{error, warn};

use crate::bounded::{BoundedMessage, BoundedRef, MailboxPermit, NoMessage, TrySendError};
use crate::document_time::DocumentTime;
use crate::models::{Loaded, Scored};
use crate::task_lines::ResultSource;
use crate::texts::Texts;

mod pace;
mod quarantined;

pub use quarantined::QuarantineCounts;

use pace::{Expected, SlotActivity, Waiting};

/// Batches of all tenants that may wait for one slot.
const BATCHES_MAX: usize = 64;
/// Batches that one tenant may have at each slot: one runs, and the next one keeps the slot busy. Its others wait
/// outside the queues, so another tenant's batch does not wait for them.
const TENANT_BATCHES_MAX: usize = 2;
/// A batch of up to this many bytes takes the built-in model a few milliseconds.
const SHORT_BYTES_MAX: usize = 16 << 10;
/// Longest wait for a place in the queues.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Niceness of the slot threads: elections must not wait for inference.
const NICENESS: i32 = 10;

/// Result of one document.
pub type Scanned = Result<Verdict, String>;

/// The scores of a detector for each window of one document.
pub(crate) type WindowScores = Result<Vec<Arc<[f32]>>, String>;

/// Why a batch was not scanned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlotError {
    #[error("every inference slot is busy and its queue full")]
    Overloaded,
    #[error("the inference slot ended")]
    Ended,
    /// The model does not run on this node; the documents are not the cause.
    #[error("the model does not run here: {0}")]
    NoModel(String),
}

/// Documents for one slot. Dropped before it runs if its caller no longer waits.
#[derive(Debug)]
pub struct Batch {
    tenant: TenantId,
    texts: Texts,
    work: Work,
    _counted: Expected,
    _share: Permit,
    _long: Option<Arc<()>>,
}

/// Work on the documents of a batch, and the channel for the results.
#[derive(Debug)]
enum Work {
    /// Scanned by the built-in model.
    Scan(Source, oneshot::Sender<Vec<Scanned>>),
    /// Scanned by the rules, with the scores of a detector of the registry.
    Judge(Source, Vec<WindowScores>, oneshot::Sender<Vec<Scanned>>),
    /// Scored by a model of the registry.
    Score(Arc<Loaded>, oneshot::Sender<Result<Vec<Scored>, String>>),
}

impl Work {
    fn is_unwanted(&self) -> bool {
        match self {
            Self::Scan(_, reply) | Self::Judge(_, _, reply) => reply.is_closed(),
            Self::Score(_, reply) => reply.is_closed(),
        }
    }

    /// Whether the built-in model runs it. Only this model determines the pace of the node.
    fn is_scan(&self) -> bool {
        matches!(self, Self::Scan(..))
    }
}

/// Settings that all slots of a node share.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Number of slots, at least one.
    pub slots: usize,
    /// Extra time for which each document holds its slot. For demonstrations and tests.
    pub delay: Duration,
}

/// One actor and its thread.
#[derive(Debug)]
struct Slot {
    mailbox: BoundedRef<Batch>,
    activity: Arc<SlotActivity>,
    /// Each long batch that waits or runs here has a clone.
    long: Arc<()>,
}

impl Slot {
    fn is_live(&self) -> bool {
        self.mailbox.actor().get_status() < ActorStatus::Stopping
    }

    fn has_long_batch(&self) -> bool {
        Arc::strong_count(&self.long) > 1
    }
}

/// The slots of this node. Clones share them.
#[derive(Clone, Debug)]
pub struct Slots {
    /// Callers count here, because a cached verdict passes no slot.
    pub quarantined: QuarantineCounts,
    slots: Arc<Vec<Slot>>,
    /// Takes the short batches that would wait behind a long one.
    express: Arc<Slot>,
    places: Pool,
    identity: Arc<ModelIdentity>,
    source: ResultSource,
    settings: Settings,
    waiting: Arc<Waiting>,
    /// Notified when documents arrive while no batch waits or runs.
    documents_done: Arc<Notify>,
    pace: Arc<DocumentTime>,
}

impl Slots {
    /// Starts a supervisor with one actor per slot below it.
    #[boxed]
    pub async fn start(scanner: Scanner, settings: Settings) -> Result<Self, ActorProcessingErr> {
        let identity = Arc::new(scanner.identity().clone());
        let source = ResultSource::new(&identity);
        let (supervisor, _) = Actor::spawn(None, Supervisor, ()).await?;
        let pace = Arc::new(DocumentTime::first(settings.delay));
        let mut slots = Vec::new();
        for _ in 0..=settings.slots.max(1) {
            let activity = Arc::new(SlotActivity::default());
            let start = (scanner.slot()?, settings.delay, Arc::clone(&pace), Arc::clone(&activity));
            let (actor, _) =
                Actor::spawn_linked(None, InferenceActor, start, supervisor.get_cell()).await?;
            let mailbox = BoundedRef::new(actor, BATCHES_MAX);
            slots.push(Slot { mailbox, activity, long: Arc::default() });
        }
        let express = Arc::new(slots.remove(0));
        let waiting = Arc::default();
        let documents_done = Arc::default();
        let places =
            Pool::new("batches", BATCHES_MAX * slots.len(), TENANT_BATCHES_MAX * slots.len());
        let slots = Arc::new(slots);
        Ok(Self {
            quarantined: QuarantineCounts::default(),
            slots,
            express,
            places,
            identity,
            source,
            settings,
            waiting,
            documents_done,
            pace,
        })
    }

    /// Scans texts on the slot with the shortest queue. Returns one result per text, in order.
    #[boxed]
    pub async fn scan(
        &self,
        tenant: TenantId,
        source: Source,
        texts: Texts,
    ) -> Result<Vec<Scanned>, SlotError> {
        let (reply, scanned) = oneshot::channel();
        self.send(tenant, texts, Work::Scan(source, reply), self.pace()).await?;
        scanned.await.map_err(|_| SlotError::Ended)
    }

    /// Makes verdicts from the rules and the scores of a detector, on the slot with the shortest queue.
    pub(crate) async fn judge(
        &self,
        tenant: TenantId,
        source: Source,
        texts: Texts,
        scores: Vec<WindowScores>,
    ) -> Result<Vec<Scanned>, SlotError> {
        let (reply, scanned) = oneshot::channel();
        self.send(tenant, texts, Work::Judge(source, scores, reply), self.pace()).await?;
        scanned.await.map_err(|_| SlotError::Ended)
    }

    /// Scores texts with a model of the registry, on the slot with the shortest queue.
    #[boxed]
    pub async fn score(
        &self,
        tenant: TenantId,
        model: Arc<Loaded>,
        texts: Texts,
    ) -> Result<Vec<Scored>, SlotError> {
        let (reply, scored) = oneshot::channel();
        let pace = model.pace() + self.settings.delay;
        self.send(tenant, texts, Work::Score(model, reply), pace).await?;
        scored.await.map_err(|_| SlotError::Ended)?.map_err(SlotError::NoModel)
    }

    async fn send(
        &self,
        tenant: TenantId,
        texts: Texts,
        work: Work,
        pace: Duration,
    ) -> Result<(), SlotError> {
        let idle = self.waiting().is_zero();
        let counted = Expected::count(&self.waiting, pace * texts.len() as u32);
        if idle {
            // Notified after the count, because the listener reads it.
            self.documents_done.notify_one();
        }
        let share =
            self.places.take(tenant, 1, WAIT_MAX).await.map_err(|_| SlotError::Overloaded)?;
        let is_short = self.is_short(&work, &texts);
        let slot = self.choose(is_short).ok_or(SlotError::Ended)?;
        let long = (!is_short).then(|| Arc::clone(&slot.long));
        let batch = Batch { tenant, texts, work, _counted: counted, _share: share, _long: long };
        slot.mailbox.try_send(batch).map_err(|error| match error {
            TrySendError::Overloaded { .. } => SlotError::Overloaded,
            TrySendError::Stopped => SlotError::Ended,
        })
    }

    fn is_short(&self, work: &Work, texts: &Texts) -> bool {
        // A model of the registry may be slow on any text, and a delay stands for such a model.
        let is_fast = !matches!(work, Work::Score(..)) && self.settings.delay.is_zero();
        is_fast && texts.iter().map(str::len).sum::<usize>() <= SHORT_BYTES_MAX
    }

    fn choose(&self, is_short: bool) -> Option<&Slot> {
        let live = self.slots.iter().filter(|slot| slot.is_live());
        // Batches behind a document that hangs would wait for long.
        let slot = live.min_by_key(|slot| (slot.activity.is_stuck(), slot.mailbox.depth()))?;
        let express = &*self.express;
        let is_open = || express.is_live() && express.mailbox.depth() < BATCHES_MAX;
        Some(if is_short && slot.has_long_batch() && is_open() { express } else { slot })
    }

    /// Batches in the queues of the slots, or running.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.slots.iter().chain([&*self.express]).map(|slot| slot.mailbox.depth()).sum()
    }

    /// Expected slot time of all batches that wait or run.
    pub(crate) fn waiting(&self) -> Duration {
        self.waiting.time()
    }

    /// Returns when documents have arrived at idle slots. For one listener.
    pub(crate) async fn wait_for_documents(&self) {
        self.documents_done.notified().await;
    }

    /// Time for which a document of the built-in model holds its slot: the recent mean, or that of a running batch if
    /// longer.
    #[must_use]
    pub fn pace(&self) -> Duration {
        let now = self.slots.iter().map(|slot| slot.activity.pace()).max().unwrap_or_default();
        self.pace.get().max(now)
    }

    /// The model that every result names.
    #[must_use]
    pub fn identity(&self) -> &ModelIdentity {
        &self.identity
    }

    /// Source that the results of the built-in model name.
    #[must_use]
    pub fn source(&self) -> &ResultSource {
        &self.source
    }

    /// The settings of the slots.
    #[must_use]
    pub fn settings(&self) -> Settings {
        self.settings
    }
}

/// The parent actor of all [`InferenceActor`]s.
struct Supervisor;

impl Actor for Supervisor {
    type Msg = NoMessage;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<NoMessage>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<NoMessage>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(slot, cause) = event {
            error!(slot = %slot.get_id(), %cause, "inference slot failed");
        }
        Ok(())
    }
}

/// Passes batches to the thread of its slot. They keep their place in the mailbox, so its limit covers both queues.
struct InferenceActor;

impl Actor for InferenceActor {
    type Msg = BoundedMessage<Batch>;
    type State = Sender<(Batch, MailboxPermit)>;
    type Arguments = (Scanner, Duration, Arc<DocumentTime>, Arc<SlotActivity>);

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        (scanner, delay, pace, busy): Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        let (batches, queue) = channel();
        std::thread::Builder::new()
            .name("skep-slot".to_owned())
            .spawn(move || run(&scanner, delay, &pace, &busy, &queue))?;
        Ok(batches)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        batches: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        batches.send(message.open()).map_err(|_| "the slot's thread has ended".into())
    }
}

fn run(
    scanner: &Scanner,
    delay: Duration,
    pace: &DocumentTime,
    busy: &SlotActivity,
    queue: &Receiver<(Batch, MailboxPermit)>,
) {
    if let Err(error) = rustix::process::nice(NICENESS) {
        warn!(%error, "inference keeps its priority");
    }
    while let Ok((batch, place)) = queue.recv() {
        let Batch { tenant, texts, work, _counted: counted, _share, _long } = batch;
        if work.is_unwanted() {
            continue;
        }
        busy.begin(if work.is_scan() { texts.len() } else { 0 });
        let began = Instant::now();
        // The caller may have stopped waiting.
        let measure = |model: &ModelIdentity, failed| {
            measures::model(&model.name, &model.version, began.elapsed(), texts.len(), failed);
        };
        tallies::timed(tenant, || match work {
            Work::Scan(source, reply) => {
                let scanned = scan(scanner, source, &texts);
                hold(delay * texts.len() as u32);
                pace.record(texts.len(), began.elapsed());
                let failed = scanned.iter().filter(|scanned| scanned.is_err()).count();
                measure(scanner.identity(), failed);
                let _ = reply.send(scanned);
            }
            Work::Judge(source, scores, reply) => {
                let _ = reply.send(judge(scanner, source, &texts, scores));
            }
            Work::Score(model, reply) => {
                let scored = model.score(&texts.iter().collect::<Vec<_>>());
                hold(delay * texts.len() as u32);
                let done = scored.iter().flatten().filter(|scored| scored.is_ok()).count();
                measure(model.identity(), texts.len() - done);
                let _ = reply.send(scored);
            }
        });
        busy.end();
        drop((counted, place));
    }
}

#[allow(clippy::disallowed_methods, reason = "the slot's own thread: to hold it is the purpose")]
fn hold(delay: Duration) {
    if !delay.is_zero() {
        std::thread::sleep(delay);
    }
}

/// Scans all texts at once. If that fails, scans them one by one, so that only the bad document fails.
fn scan(scanner: &Scanner, source: Source, texts: &Texts) -> Vec<Scanned> {
    let all: Vec<&str> = texts.iter().collect();
    let timer = metrics().inference_seconds.start_timer();
    let together = guarded(scanner, source, &all);
    timer.observe_duration();
    if let Some(verdicts) = together {
        let quarantined = verdicts.iter().filter(|verdict| verdict.quarantine).count();
        metrics().documents_scanned.inc_by(verdicts.len() as u64);
        metrics().documents_quarantined.inc_by(quarantined as u64);
        return verdicts.into_iter().map(Ok).collect();
    }
    let one = |text: &&str| match guarded(scanner, source, &[*text]) {
        Some(mut verdicts) if verdicts.len() == 1 => Ok(verdicts.remove(0)),
        Some(_) | None => Err("the model cannot score this document".to_owned()),
    };
    all.iter().map(one).collect()
}

fn judge(
    scanner: &Scanner,
    source: Source,
    texts: &Texts,
    scores: Vec<WindowScores>,
) -> Vec<Scanned> {
    let one = |(text, scores): (&str, WindowScores)| {
        let judged = catch_unwind(AssertUnwindSafe(|| scanner.judge(source, text, &scores?)));
        let verdict = judged.map_err(|_| "the rules cannot examine this document")??;
        metrics().documents_scanned.inc();
        metrics().documents_quarantined.inc_by(verdict.quarantine.into());
        Ok(verdict)
    };
    texts.iter().zip(scores).map(one).collect()
}

fn guarded(scanner: &Scanner, source: Source, texts: &[&str]) -> Option<Vec<Verdict>> {
    match catch_unwind(AssertUnwindSafe(|| scanner.scan_from(source, texts))) {
        Ok(Ok(verdicts)) if verdicts.len() == texts.len() => Some(verdicts),
        Ok(Ok(_)) => None,
        Ok(Err(error)) => {
            warn!(%error, "batch not scored");
            None
        }
        Err(_) => {
            error!("the model panicked on a batch");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use inference::{EngineChoice, Options};

    use super::*;

    #[tokio::test]
    async fn a_short_batch_passes_a_long_one() {
        let scanner = Scanner::load(EngineChoice::Rten, Options::default()).unwrap();
        let settings = Settings { slots: 1, delay: Duration::ZERO };
        let slots = Slots::start(scanner, settings).await.unwrap();
        let is_express = |is_short| std::ptr::eq(slots.choose(is_short).unwrap(), &*slots.express);
        assert!(!is_express(true));

        let sentence = "The rent is due on the first day of each month. ";
        let long = vec![sentence.repeat(20_000)].into();
        let mut long = std::pin::pin!(slots.scan(TenantId(1), Source::Auto, long));
        assert!(futures::poll!(&mut long).is_pending());
        assert!(is_express(true) && !is_express(false));
        let short = slots.scan(TenantId(2), Source::Auto, vec![sentence.to_owned()].into());
        assert!(matches!(short.await.as_deref(), Ok([Ok(_)])));
    }
}
