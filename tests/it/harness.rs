//! Runs the tests tier by tier. The name of a test begins with its tier, as in `api::jobs::…`. Without a filter only
//! the default tests run; a filter selects from all tiers.

use std::num::NonZero;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::LocalBoxFuture;
use libtest_mimic::{Arguments, Failed, Trial};
use tokio::sync::Semaphore;

use crate::stage::lasting;

/// A test that takes longer waits for an event that will not come. The longest needs five minutes on two idle cores.
const TEST_TIMEOUT: Duration = Duration::from_secs(900);
/// A test of faults that takes longer mostly waits for timers, so one further test may run beside such tests.
const TURN: Duration = Duration::from_secs(20);
const TIMES_FILE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/test-times.tsv");

/// A line for each test that has ended, with its seconds.
static TIMES: Mutex<String> = Mutex::new(String::new());

/// A function with an attribute of the crate `tier`.
pub(crate) struct Test {
    pub(crate) tier: Tier,
    pub(crate) is_default: bool,
    /// With the name of this crate in front.
    pub(crate) path: &'static str,
    pub(crate) start: fn() -> Script,
}

inventory::collect!(Test);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tier {
    Api,
    Faults,
    Programs,
    Models,
    Browser,
}

type Script = LocalBoxFuture<'static, Result<()>>;

/// The value that the function of a test returns.
pub(crate) trait Verdict {
    fn into_result(self) -> Result<()>;
}

pub(crate) fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let mut has_passed = true;
    for tier in Tier::ALL {
        has_passed &= tier.run(&arguments);
    }
    if !arguments.list {
        std::fs::write(TIMES_FILE, &*TIMES.lock().unwrap())
            .expect("the target directory can be written");
    }
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

pub(crate) fn script(test: impl Future<Output: Verdict> + 'static) -> Script {
    let test = Box::pin(test);
    Box::pin(async move { test.await.into_result() })
}

impl Tier {
    const ALL: [Self; 5] = [Self::Api, Self::Faults, Self::Programs, Self::Models, Self::Browser];

    /// Runs the selected tests of the tier, and ends the nodes that they shared. Returns whether all passed.
    #[expect(clippy::print_stdout, reason = "it continues the report of the test runner")]
    fn run(self, arguments: &Arguments) -> bool {
        let mut tests: Vec<&Test> =
            inventory::iter::<Test>().filter(|it| it.tier == self).collect();
        let all = tests.len();
        tests.retain(|test| test.is_selected(arguments));
        tests.sort_by_key(|test| test.path);
        if tests.is_empty() {
            return true;
        }
        let selected = tests.len();
        let turns =
            Arc::new(Semaphore::new(arguments.test_threads.unwrap_or_else(|| self.threads())));
        let threads = self.threads() + usize::from(self == Self::Faults);
        let arguments = Arguments {
            test_threads: arguments.test_threads.or(Some(threads)),
            ignored: false,
            ..arguments.clone()
        };
        let started_before = tests::clusters_started();
        let trials = tests.into_iter().map(|test| {
            let turns = Arc::clone(&turns);
            Trial::test(test.name(), move || test.run(turns))
        });
        let has_failed = libtest_mimic::run(&arguments, trials.collect()).has_failed();
        let ended = lasting::end(has_failed);
        if let Err(error) = &ended {
            println!("FAILED: the shared nodes after the tests: {error:#}\n");
        }
        if !arguments.list {
            let started = tests::clusters_started() - started_before;
            println!("tier {}: ran {selected} of {all} tests on {started} clusters", self.name());
        }
        !has_failed && ended.is_ok()
    }

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Tests that run at a time. More would only run into time limits.
    fn threads(self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        match self {
            // They share three nodes, which more cores do not make much faster.
            Self::Api => 4,
            Self::Faults | Self::Programs => cores,
            Self::Models | Self::Browser => cores.div_ceil(2),
        }
    }
}

impl Test {
    fn name(&self) -> String {
        let path = self.path.split_once("::").map_or(self.path, |(_, path)| path);
        format!("{}::{path}", self.tier.name())
    }

    /// The tests that are not default count as ignored, for `--ignored` and `--include-ignored`.
    fn is_selected(&self, arguments: &Arguments) -> bool {
        let name = self.name();
        if arguments.ignored && self.is_default {
            return false;
        }
        match &arguments.filter {
            None => self.is_default || arguments.ignored || arguments.include_ignored,
            Some(filter) if arguments.exact => name == *filter,
            // `api::` does not mean `openapi::`, and `models::` not the module of that name.
            Some(filter) if Tier::ALL.iter().any(|tier| *filter == tier.name() + "::") => {
                name.starts_with(filter)
            }
            Some(filter) => name.contains(filter),
        }
    }

    /// Runs on a runtime of its own, so that the servers and tasks of the test end with it.
    fn run(&self, turns: Arc<Semaphore>) -> Result<(), Failed> {
        let runtime = tokio::runtime::Runtime::new()?;
        let turn = runtime.block_on(turns.acquire_owned())?;
        runtime.spawn(async move {
            tokio::time::sleep(TURN).await;
            drop(turn);
        });
        let began = Instant::now();
        let timely = async { tokio::time::timeout(TEST_TIMEOUT, (self.start)()).await };
        let ended = runtime.block_on(timely);
        let line = format!("{:.1}\t{}\n", began.elapsed().as_secs_f64(), self.name());
        TIMES.lock().unwrap().push_str(&line);
        let verdict = ended.context("the test does not end").flatten();
        verdict.map_err(|error| format!("{error:#}").into())
    }
}

impl Verdict for () {
    fn into_result(self) -> Result<()> {
        Ok(())
    }
}

impl Verdict for Result<()> {
    fn into_result(self) -> Result<()> {
        self
    }
}
