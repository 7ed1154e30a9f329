//! The figures of both builds, and the verdict. Ratios are taken within a pair and before the median, because the two
//! measurements of a pair had nearly the same speed of the host.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use super::script::Work;
use crate::sample::median;
use crate::table::{Table, line};

const HEAD: [&str; 10] =
    ["", "unit", "kept", "this", "ratio", "spread", "kept/s", "this/s", "rate", "verdict"];

/// One value for each build.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pair<T> {
    pub(super) kept: T,
    pub(super) this: T,
}

/// The result of one step on one cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cost {
    /// CPU time of all nodes for one operation.
    pub(super) cpu_us: f64,
    /// Operations in a second, until the last response.
    pub(super) per_second: f64,
}

/// All measurements of a run.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    works: BTreeMap<Work, Vec<Pair<Cost>>>,
    memory_mib: Vec<Pair<f64>>,
}

/// A line of the table.
struct Row {
    name: &'static str,
    unit: &'static str,
    /// The figure that decides.
    cost: Summary,
    rate: Option<Summary>,
}

/// Medians of pairs.
#[derive(Debug, PartialEq)]
struct Summary {
    kept: f64,
    this: f64,
    /// This build divided by the kept one.
    ratio: f64,
    /// The lower and the upper quartile of the ratios.
    spread: [f64; 2],
}

impl Comparison {
    pub(super) fn add_work(&mut self, work: Work, costs: Pair<Cost>) {
        self.works.entry(work).or_default().push(costs);
    }

    pub(super) fn add_memory(&mut self, mib: Pair<f64>) {
        self.memory_mib.push(mib);
    }

    pub(super) fn print(&self, limit_percent: u32) {
        let mut table = Table::new(&HEAD);
        for row in self.rows() {
            table.row(row.cells(limit_percent));
        }
        table.print();
        let pairs = self.works.values().next().map_or(0, Vec::len);
        line(&format!(
            "Medians of {pairs} pairs, for memory of {}. The ratio is this build by the kept one; \
             the middle half of the pairs lies in the spread.",
            self.memory_mib.len()
        ));
    }

    /// Fails with a list of the lines that are above the limit.
    pub(super) fn judge(&self, limit_percent: u32) -> Result<()> {
        let rows = self.rows();
        let above = rows.iter().filter(|row| !row.cost.is_within(limit_percent));
        let above = Vec::from_iter(above.map(|row| format!("{} {:.3}x", row.name, row.cost.ratio)));
        ensure!(
            above.is_empty(),
            "more than {limit_percent} % above the kept build: {}",
            above.join("; ")
        );
        Ok(())
    }

    fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for (work, pairs) in &self.works {
            rows.push(Row {
                name: work.name(),
                unit: "CPU-µs",
                cost: Summary::of(pairs, |cost| cost.cpu_us),
                rate: Some(Summary::of(pairs, |cost| cost.per_second)),
            });
        }
        let cost = Summary::of(&self.memory_mib, |mib| *mib);
        rows.push(Row { name: "idle memory", unit: "MiB", cost, rate: None });
        rows
    }
}

impl Row {
    /// Table cells in the order of [`HEAD`].
    fn cells(&self, limit_percent: u32) -> Vec<String> {
        let Summary { kept, this, ratio, spread: [low, high] } = self.cost;
        let mut cells = vec![self.name.to_owned(), self.unit.to_owned()];
        cells.extend([format!("{kept:.1}"), format!("{this:.1}"), format!("{ratio:.3}")]);
        cells.push(format!("{low:.3}-{high:.3}"));
        cells.extend(match &self.rate {
            Some(Summary { kept, this, ratio, .. }) => {
                [format!("{kept:.0}"), format!("{this:.0}"), format!("{ratio:.3}")]
            }
            None => Default::default(),
        });
        cells.push(if self.cost.is_within(limit_percent) { "ok" } else { "WORSE" }.to_owned());
        cells
    }
}

impl Summary {
    fn of<T>(pairs: &[Pair<T>], figure: fn(&T) -> f64) -> Summary {
        let ratios = pairs.iter().map(|pair| figure(&pair.this) / figure(&pair.kept));
        let mut ratios = Vec::from_iter(ratios);
        ratios.sort_unstable_by(f64::total_cmp);
        let lower_half = ratios[..ratios.len().div_ceil(2)].to_vec();
        let upper_half = ratios[ratios.len() / 2..].to_vec();
        Summary {
            kept: median(pairs.iter().map(|pair| figure(&pair.kept)).collect()),
            this: median(pairs.iter().map(|pair| figure(&pair.this)).collect()),
            ratio: median(ratios),
            spread: [median(lower_half), median(upper_half)],
        }
    }

    /// A ratio that is no number, because nothing was measured, is not within any limit.
    fn is_within(&self, limit_percent: u32) -> bool {
        self.ratio <= (100.0 + f64::from(limit_percent)) / 100.0
    }
}

#[cfg(test)]
mod tests {
    use super::{Comparison, Cost, Pair, Summary, Work};

    fn summary(pairs: &[(f64, f64)]) -> Summary {
        let pairs = Vec::from_iter(pairs.iter().map(|&(kept, this)| Pair { kept, this }));
        Summary::of(&pairs, |figure| *figure)
    }

    #[test]
    fn the_ratio_is_the_median_of_the_pairs_and_ignores_an_outlier() {
        let pairs = [(8.0, 8.0), (16.0, 20.0), (4.0, 36.0), (32.0, 24.0), (2.0, 3.0)];
        let expected = Summary { kept: 8.0, this: 20.0, ratio: 1.25, spread: [1.0, 1.5] };
        assert_eq!(summary(&pairs), expected);
        assert_eq!(summary(&[(2.0, 1.0)]).spread, [0.5, 0.5]);
    }

    #[test]
    fn a_ratio_above_the_limit_or_without_a_measurement_is_not_within_it() {
        assert!(summary(&[(100.0, 50.0)]).is_within(0));
        assert!(summary(&[(100.0, 110.0)]).is_within(10));
        assert!(!summary(&[(100.0, 111.0)]).is_within(10));
        assert!(!summary(&[(0.0, 0.0)]).is_within(10));
        assert!(!summary(&[]).is_within(10));
    }

    #[test]
    fn cpu_time_and_memory_decide_and_the_rate_does_not() {
        let kept = Cost { cpu_us: 100.0, per_second: 100.0 };
        let mut comparison = Comparison::default();
        comparison.add_work(Work::Search, Pair { kept, this: Cost { cpu_us: 120.0, ..kept } });
        comparison.add_work(Work::Scan, Pair { kept, this: Cost { per_second: 10.0, ..kept } });
        comparison.add_memory(Pair { kept: 200.0, this: 230.0 });
        assert_eq!(
            comparison.judge(10).unwrap_err().to_string(),
            "more than 10 % above the kept build: new search 1.200x; idle memory 1.150x"
        );
        assert!(comparison.judge(20).is_ok());
    }
}
