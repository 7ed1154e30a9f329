//! The quality of the threat analysis: on labelled values of parameters beside libinjection, and on real logs.

mod findings;
mod values;

use std::path::PathBuf;

use anyhow::Result;
use protocol::Time;

use crate::table::preamble;

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// The file `payload_test.csv` of `github.com/Morzeux/HttpParamsDataset`
    #[arg(required_unless_present = "log")]
    values: Option<PathBuf>,
    /// Logs whose findings and incidents are listed
    #[arg(long, value_name = "FILE", num_args = 1..)]
    log: Vec<PathBuf>,
    /// A Python with the package libinjection-python
    #[arg(long, default_value = "python3")]
    python: String,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    preamble("threats: labelled values beside libinjection, and the findings in logs");
    let now = Time(jiff::Timestamp::now().as_millisecond().try_into()?);
    if let Some(file) = &plan.values {
        values::compare(file, &plan.python, now)?;
    }
    plan.log.iter().try_for_each(|file| findings::list(file, now))
}
