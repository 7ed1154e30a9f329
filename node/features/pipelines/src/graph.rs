//! The dependencies among the steps of a pipeline. Steps are named by their place in its list.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::pipelines::{PipelineStep, StepType};
use jobs::runs::Run;
use protocol::jobs::JobType;
use web::error::Problem;

/// The steps with their dependencies.
#[derive(Debug)]
pub(crate) struct Graph {
    kinds: Vec<StepType>,
    needs: Vec<Vec<usize>>,
}

/// A place from which a step reads texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Input,
    /// The jobs of a step.
    Step(usize),
}

impl Graph {
    /// 422 for steps that cannot run.
    pub(crate) fn check(steps: &[PipelineStep]) -> Result<(), Problem> {
        let graph = Self::new(&Vec::from_iter(steps));
        for (at, step) in steps.iter().enumerate() {
            let invalid = |field: &str, detail: String| {
                Err(Problem::invalid(format!("/steps/{at}/{field}"), detail.clone()).detail(detail))
            };
            let name = &step.name;
            if steps[..at].iter().any(|earlier| earlier.name == *name) {
                return invalid("name", format!("two steps have the name {name}"));
            }
            if let Some(missing) =
                step.needs.iter().find(|&need| steps.iter().all(|it| it.name != *need))
            {
                return invalid("needs", format!("no step has the name {missing}"));
            }
            if graph.before(at).contains(&at) {
                return invalid("needs", format!("the step {name} is in a cycle"));
            }
            if step.kind == StepType::Crawl && !step.needs.is_empty() {
                return invalid("needs", "a crawl must be a first step".to_owned());
            }
        }
        for at in 0..steps.len() {
            if let Some(detail) = graph.lost_check(at, steps) {
                return Err(
                    Problem::invalid(format!("/steps/{at}/needs"), detail.clone()).detail(detail)
                );
            }
        }
        Ok(())
    }

    /// The reason why a text could leave a step without the work of a scan or an anonymization before it.
    fn lost_check(&self, at: usize, steps: &[PipelineStep]) -> Option<String> {
        let before = self.before(at);
        let of_kind =
            |kind| Vec::from_iter(before.iter().copied().filter(|&it| self.kinds[it] == kind));
        let is_reading =
            |&it: &usize| matches!(self.kinds[it], StepType::Extract | StepType::Crawl);
        for kind in [StepType::Scan, StepType::Anonymize] {
            let checks = of_kind(kind);
            let is_unchecked =
                |reader: &usize| checks.iter().all(|&it| !self.before(it).contains(reader));
            let mut readers = before.iter().copied().chain([at]).filter(is_reading);
            if let (Some(&check), Some(reader)) = (checks.first(), readers.find(is_unchecked)) {
                let [check, reader] = [check, reader].map(|it| &steps[it].name);
                return Some(format!(
                    "the step {check} must follow {reader}, or it misses the texts that this reads"
                ));
            }
        }
        let all = of_kind(StepType::Anonymize);
        let are_parallel = |a: usize, b: usize| {
            a != b && !self.before(a).contains(&b) && !self.before(b).contains(&a)
        };
        let (a, b) =
            all.iter().find_map(|&a| Some((a, *all.iter().find(|&&b| are_parallel(a, b))?)))?;
        let [a, b] = [a, b].map(|it| &steps[it].name);
        Some(format!("the texts of {a} and {b} cannot be merged: let one follow the other"))
    }

    pub(crate) fn of(run: &Run) -> Self {
        Self::new(&Vec::from_iter(run.steps.iter().map(|step| &step.definition)))
    }

    fn new(steps: &[&PipelineStep]) -> Self {
        let place = |name: &String| steps.iter().position(|step| step.name == *name);
        let needs = steps.iter().map(|step| step.needs.iter().filter_map(place).collect());
        Self { kinds: steps.iter().map(|step| step.kind).collect(), needs: needs.collect() }
    }

    pub(crate) fn needs(&self, at: usize) -> &[usize] {
        &self.needs[at]
    }

    /// All steps that must complete before one.
    pub(crate) fn before(&self, at: usize) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        let mut left = self.needs[at].clone();
        while let Some(next) = left.pop() {
            if found.insert(next) {
                left.extend(&self.needs[next]);
            }
        }
        found
    }

    /// Whether no step needs this one, and its results cannot quote personal data that another step replaces.
    pub(crate) fn is_output(&self, at: usize) -> bool {
        let is_anonymized =
            self.kinds[at] == StepType::Anonymize || self.follows(at, StepType::Anonymize);
        self.needs.iter().all(|needs| !needs.contains(&at))
            && (is_anonymized || !self.kinds.contains(&StepType::Anonymize))
    }

    /// The type of the jobs of a step, if it has any. Stored documents get their vectors without a job.
    pub(crate) fn job_type(&self, at: usize) -> Option<JobType> {
        match self.kinds[at] {
            StepType::Extract => Some(JobType::Extract),
            StepType::Crawl => Some(JobType::Crawl),
            StepType::Scan => Some(JobType::Scan),
            StepType::Anonymize => Some(JobType::Anonymize),
            StepType::Embed if !self.follows(at, StepType::Store) => Some(JobType::Embed),
            StepType::Embed | StepType::Store | StepType::RebuildIndex => None,
        }
    }

    /// The sources of a step. If several have a document, the first one has its text: an anonymized one comes before
    /// all others, and then the one that has passed the most steps.
    pub(crate) fn sources(&self, at: usize) -> Vec<Source> {
        let mut sources = Vec::from_iter(self.sources_of(at));
        sources.sort_by_key(|&source| {
            let Source::Step(step) = source else { return Reverse(None) };
            let is = |kind| self.kinds[step] == kind || self.follows(step, kind);
            Reverse(Some((is(StepType::Anonymize), is(StepType::Extract), self.before(step).len())))
        });
        sources
    }

    fn sources_of(&self, at: usize) -> BTreeSet<Source> {
        if self.needs[at].is_empty() {
            return [Source::Input].into();
        }
        let of_need = |&need: &usize| match self.job_type(need) {
            Some(_) => [Source::Step(need)].into(),
            None => self.sources_of(need),
        };
        self.needs[at].iter().flat_map(of_need).collect()
    }

    fn follows(&self, at: usize, kind: StepType) -> bool {
        self.before(at).into_iter().any(|earlier| self.kinds[earlier] == kind)
    }
}

#[cfg(test)]
mod tests {
    use StepType::{Anonymize, Crawl, Embed, Extract, Scan, Store};

    use super::*;

    fn steps(all: &[(&str, StepType, &[&str])]) -> Vec<PipelineStep> {
        let step = |&(name, kind, needs): &(&str, StepType, &[&str])| PipelineStep {
            name: name.to_owned(),
            kind,
            needs: needs.iter().map(ToString::to_string).collect(),
            options: api::pipelines::StepOptions::default(),
        };
        all.iter().map(step).collect()
    }

    #[test]
    fn steps_that_cannot_run_are_refused_with_the_reason() {
        let refusal = |all| Graph::check(&steps(all)).unwrap_err().message().to_owned();
        assert_eq!(refusal(&[("a", Scan, &["a"])]), "the step a is in a cycle");
        assert_eq!(
            refusal(&[("a", Scan, &[]), ("b", Scan, &["c"]), ("c", Scan, &["a", "b"])]),
            "the step b is in a cycle"
        );
        assert_eq!(refusal(&[("a", Scan, &["b"])]), "no step has the name b");
        assert_eq!(refusal(&[("a", Scan, &[]), ("a", Store, &[])]), "two steps have the name a");
        assert_eq!(
            refusal(&[("a", Scan, &[]), ("b", Crawl, &["a"])]),
            "a crawl must be a first step"
        );
    }

    #[test]
    fn no_text_gets_past_a_scan_or_an_anonymization() {
        let refusal = |all| Graph::check(&steps(all)).map_err(|it| it.message().to_owned());
        let missed =
            Err("the step a must follow b, or it misses the texts that this reads".to_owned());
        for check in [Scan, Anonymize] {
            let after = steps(&[("a", check, &[]), ("b", Extract, &["a"])]);
            assert_eq!(Graph::check(&after).map_err(|it| it.message().to_owned()), missed);
        }
        assert_eq!(
            refusal(&[("a", Scan, &[]), ("b", Crawl, &[]), ("c", Store, &["a", "b"])]),
            missed
        );
        assert_eq!(
            refusal(&[("a", Anonymize, &[]), ("b", Anonymize, &[]), ("c", Store, &["a", "b"])]),
            Err("the texts of a and b cannot be merged: let one follow the other".to_owned())
        );
        let two_sites = &[
            ("a", Crawl, &[][..]),
            ("b", Scan, &["a"]),
            ("c", Crawl, &[]),
            ("d", Scan, &["c"]),
            ("e", Store, &["b", "d"]),
        ];
        assert_eq!(refusal(two_sites), Ok(()));
    }

    #[test]
    fn results_that_may_quote_replaced_data_are_no_output() {
        let all =
            steps(&[("raw", Scan, &[]), ("hide", Anonymize, &[]), ("clean", Scan, &["hide"])]);
        let graph = Graph::new(&Vec::from_iter(&all));
        assert_eq!([0, 1, 2].map(|at| graph.is_output(at)), [false, false, true]);
    }

    #[test]
    fn a_join_takes_the_anonymized_text_however_its_steps_are_listed() {
        let all = steps(&[
            ("one", Scan, &[]),
            ("two", Scan, &["one"]),
            ("hide", Anonymize, &[]),
            ("keep", Store, &["two", "hide"]),
            ("embed", Embed, &["keep"]),
            ("alone", Embed, &[]),
        ]);
        let graph = Graph::new(&Vec::from_iter(&all));
        assert_eq!(graph.sources(0), [Source::Input]);
        assert_eq!(graph.sources(3), [Source::Step(2), Source::Step(1)]);
        assert_eq!(graph.sources(4), graph.sources(3));
        assert_eq!([4, 5].map(|at| graph.job_type(at)), [None, Some(JobType::Embed)]);
    }
}
