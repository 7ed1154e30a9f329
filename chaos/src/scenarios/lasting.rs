//! Faults that could do lasting damage, during writes on every shard: many failed starts, and clocks that are a year
//! off. Afterwards the books equal those of a control. After a week's shutdown they do so with one command.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use launch::{Probe, until};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{Run, begin_writes, check_writes};
use crate::fake_clocks;
use crate::history::RoundStats;
use crate::live::{Live, READY_WITHIN};
use crate::pager::{Page, Pager};
use crate::workloads::Writers;

mod books;

use books::{Books, DAY_S};

const NODES: usize = 3;
const YEAR_S: i64 = 365 * DAY_S;
const WEEK_S: i64 = 7 * DAY_S;
/// While clocks stay wrong the writes come in bursts, because `full` runs scenarios with time limits meanwhile.
const BURST: Duration = Duration::from_secs(1);
const REST: Duration = Duration::from_secs(19);
/// The number of [`Fault`]s of clocks.
pub(crate) const CLOCK_FAULTS: usize = 6;

/// How much a run does.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Size {
    pub(crate) failed_starts: u32,
    pub(crate) clock_faults: usize,
    /// Seconds for which the clocks stay wrong.
    pub(crate) wrong_s: u64,
}

/// Clocks that are off by some seconds.
#[derive(Debug, Clone, Copy)]
enum Fault {
    /// That of the node that makes the backups.
    One(i64),
    AllWhileRunning(i64),
    AllAtAStart(i64),
}

/// The cluster and its control, each with its books.
struct Stage<'a> {
    live: &'a mut Live,
    books: Books,
    control: &'a mut Live,
    of_control: Books,
    pager: &'a Pager,
}

pub(crate) async fn run(run: &Run, size: Size) -> Result<()> {
    let Ok(library) = fake_clocks::library() else {
        run.report.summary("SKIPPED: lasting: libfaketime is not installed");
        return Ok(());
    };
    let backups = tempfile::tempdir()?;
    let mut settings = books::settings(backups.path());
    let mut live = Live::start_walled(NODES, &settings, library.clone()).await?;
    settings.push("cluster.clock_jump_max_s=0".to_owned());
    let mut control = Live::start_walled(1, &settings, library).await?;
    let pager = Pager::start(&live, run.report)?;
    let done = async {
        let books = Books::open(&live).await?;
        let of_control = Books::open(&control).await?;
        let stage =
            Stage { live: &mut live, books, control: &mut control, of_control, pager: &pager };
        stage.play(run, size).await
    };
    let done = Box::pin(done).await;
    pager.stop().await?;
    control.end(Ok(()), run.keep, run.report).await?;
    live.end(done, run.keep, run.report).await
}

impl Stage<'_> {
    async fn play(mut self, run: &Run, size: Size) -> Result<()> {
        let mut dice = StdRng::seed_from_u64(run.seed);
        let mut writers = Writers::create(&self.live.cluster, &mut dice).await?;
        let kinds = [Fault::One, Fault::AllWhileRunning, Fault::AllAtAStart];
        let mut faults = kinds.map(|kind| [kind(YEAR_S), kind(-YEAR_S)]).concat();
        faults.shuffle(&mut dice);
        for fault in faults.into_iter().take(size.clock_faults) {
            let line;
            let wrong = Duration::from_secs(size.wrong_s);
            (writers, line) =
                self.clocks(writers, fault, wrong).await.context(format!("{fault:?}"))?;
            run.report.summary(&format!("lasting: {fault:?} for {wrong:?}: {line}"));
        }
        if size.failed_starts > 0 {
            let victim = dice.random_range(0..NODES);
            let line = self.failed_starts(writers, victim, size.failed_starts).await;
            let line = line.context("failed starts")?;
            run.report.summary(&format!("lasting: {} failed starts: {line}", size.failed_starts));
        }
        let paged = self.week_off().await.context("a week's shutdown")?;
        run.report
            .summary(&format!("lasting: a week's shutdown: paged within {paged:.0?}, books equal"));
        Ok(())
    }

    async fn clocks(
        &mut self,
        writers: Writers,
        fault: Fault,
        wrong: Duration,
    ) -> Result<(Writers, String)> {
        let leader = self.live.cluster.view().await?.leader.context("no leader")?;
        let leader_at = self.live.cluster.index_of(&leader).context("an unknown leader")?;
        let (nodes, offset_s, page) = match fault {
            Fault::One(offset_s) => {
                let line = format!("FAIL  clocks: {leader}: its clock is so far");
                (vec![leader_at], offset_s, Page { line, alert: "SkepClockRefused" })
            }
            Fault::AllWhileRunning(offset_s) | Fault::AllAtAStart(offset_s) => {
                (Vec::from_iter(0..NODES), offset_s, jump())
            }
        };
        let restarts = matches!(fault, Fault::AllAtAStart(_));
        self.pager.wait_quiet(page.alert).await?;
        let stats = Arc::new(RoundStats::default());
        let mut working = begin_writes(writers, &stats).await?;
        let began = Instant::now();
        set_clocks(self.live, &nodes, offset_s, restarts).await?;
        let paged = self.pager.expect(self.live, (leader_at + 1) % NODES, &page, began).await?;
        while began.elapsed() < wrong {
            let writers = working.rest().await?;
            tokio::time::sleep(REST.min(wrong.saturating_sub(began.elapsed()))).await;
            working = writers.begin(&stats);
            tokio::time::sleep(BURST).await;
        }
        self.expect_untouched().await.context("with wrong clocks")?;
        set_clocks(self.live, &nodes, 0, restarts).await?;
        let (writers, checked) = check_writes(self.live, working, &stats).await?;
        self.expect_untouched().await.context("after the correction")?;
        Ok((writers, format!("paged within {paged:.0?}, books equal; {checked}")))
    }

    /// The starts fail while the others are down, so that none of them registers.
    async fn failed_starts(
        &mut self,
        writers: Writers,
        victim: usize,
        count: u32,
    ) -> Result<String> {
        let stats = Arc::new(RoundStats::default());
        let working = begin_writes(writers, &stats).await?;
        // The registered start is not the first one.
        self.live.cluster.kill(victim).await?;
        self.live.restart_all().await?;
        let page = Page::of_down(self.live, victim);
        self.pager.wait_quiet(page.alert).await?;
        let began = Instant::now();
        self.live.cluster.kill(victim).await?;
        let paged = self.pager.expect(self.live, (victim + 1) % NODES, &page, began).await?;
        let writers = working.rest().await?;

        self.live.cluster.kill_all().await?;
        let wrong = [("SKEP_INFERENCE_ENGINE", "ort"), ("SKEP_INFERENCE_LIBRARY", "/none")];
        let wrong = wrong.map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.live.cluster.set_variables(victim, wrong.into());
        for _ in 0..count {
            self.live.cluster.start(victim)?;
            let ended = until("the end of a start", READY_WITHIN, async || {
                let status = self.live.cluster.exit_status(victim);
                Ok(status.map_or_else(|| Probe::NotYet("it runs".to_owned()), Probe::Done))
            });
            ensure!(ended.await?.code() == Some(1), self.live.cluster.last_stderr_line(victim));
        }
        let variables = self.live.clocks()?.variables(victim);
        self.live.cluster.set_variables(victim, variables);
        self.live.restart_all().await?;
        let (_, checked) = check_writes(self.live, writers.begin(&stats), &stats).await?;
        self.expect_untouched().await?;
        Ok(format!("paged within {paged:.0?}, books equal; {checked}"))
    }

    async fn week_off(&mut self) -> Result<Duration> {
        self.pager.wait_quiet(jump().alert).await?;
        let began = Instant::now();
        set_clocks(self.live, &Vec::from_iter(0..NODES), WEEK_S, true).await?;
        let paged = self.pager.expect(self.live, 0, &jump(), began).await?;
        self.expect_untouched().await.context("before the command")?;
        let meanwhile = self.books.store(self.live).await?;
        set_clocks(self.control, &[0], WEEK_S, true).await?;
        self.live.cluster.admin()?.resume_cluster().await?;
        let is_over = |statuses: &[u16], ended| statuses == [ended, 200];
        let control = (&*self.control, &self.of_control);
        // The retention of both may still be to come.
        while !is_over(&self.books.expect_as(self.live, control, WEEK_S).await?.documents, 404) {
            ensure!(began.elapsed() < 4 * READY_WITHIN, "the week has ended no document");
        }
        let keys = self.books.expect_as(self.live, control, WEEK_S).await?.keys;
        ensure!(is_over(&keys, 401), "the keys are {keys:?}");
        let status = self.books.status_of(self.live, &meanwhile).await?;
        ensure!(status == 200, "a document from before the command is {status}");
        self.pager.wait_quiet(jump().alert).await?;
        Ok(paged)
    }

    async fn expect_untouched(&self) -> Result<()> {
        let balance = self.books.expect_as(self.live, (self.control, &self.of_control), 0).await?;
        ensure!(balance.documents == [200; 2] && balance.keys == [200; 2], "{balance:?}");
        Ok(())
    }
}

fn jump() -> Page {
    Page { line: "FAIL  time: the clocks have jumped".to_owned(), alert: "SkepClockJump" }
}

async fn set_clocks(live: &mut Live, nodes: &[usize], offset_s: i64, restarts: bool) -> Result<()> {
    if restarts {
        live.cluster.stop_all().await?;
    }
    nodes.iter().try_for_each(|&node| live.clocks()?.write(node, offset_s))?;
    live.restart_all().await
}
