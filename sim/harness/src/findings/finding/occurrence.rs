//! Pairs a violation with its finding. A stored violation or bug may have only the text of that.

use std::sync::mpsc::{self, Receiver};

use dacapo_core::{
    finding::{Finding, Severity},
    trace::{InProgram, What},
};
use dacapo_properties::Scenario;

use super::{Identity, released};
use crate::{
    findings::finding::kinds::Kinds,
    plans::plan::{Plan, PlanError},
    runs::run::{Outcome, RunOptions, Runner, tapped},
};

/// A violation of any kind, in a run or in a saved bug.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Occurrence {
    pub identity: Identity,
    pub message: String,
    /// Present only if a comparison with baselines found the violation.
    pub finding: Option<Finding>,
}

/// Captures the finding of a run, regardless of which records the run retains.
pub(crate) struct FindingTap(Receiver<Finding>);

impl Occurrence {
    /// Describes a violation in this plan. Without `finding`, the message is parsed in the format of earlier releases.
    pub fn new(plan: &Plan, property: &str, message: &str, finding: Option<Finding>) -> Self {
        let trial = plan.trial();
        let finding = finding.or_else(|| released::finding(trial?, property, message));
        let identity = match finding.as_ref().zip(trial) {
            Some((finding, trial)) => Identity::of_finding(finding, trial),
            None => Identity { property: property.to_owned(), ..Identity::default() },
        };
        Self { identity, message: message.to_owned(), finding }
    }

    /// Runs a plan, and returns its violation too.
    pub fn in_run(
        runner: &dyn Runner,
        plan: &Plan,
        options: &RunOptions,
    ) -> Result<(Outcome, Option<Self>), PlanError> {
        let (tap, options) = FindingTap::attach(options);
        let outcome = runner.run(plan, &options)?;
        let finding = tap.of_violation(&outcome);
        let occurrence = outcome.violation.as_ref().map(|it| Self::new(plan, it.property, &it.message, finding));
        Ok((outcome, occurrence))
    }

    /// What was seen, without the list of what differs.
    pub(crate) fn seen(&self) -> String {
        self.finding.as_ref().map_or_else(|| self.message.clone(), Finding::to_string)
    }

    /// Whether a later violation is the same finding. `plans` are those of both.
    pub fn is_like(&self, later: &Self, scenario: &dyn Scenario, plans: [&Plan; 2]) -> bool {
        if self.finding.is_some() || later.finding.is_some() {
            return self.identity.is_like(&later.identity);
        }
        let property = &self.identity.property;
        *property == later.identity.property && {
            let kinds = Kinds::in_plans(scenario, &plans);
            kinds.of(property, &self.message) == kinds.of(property, &later.message)
        }
    }
}

impl FindingTap {
    /// Creates a tap, and the options with which the run must be started to feed it.
    pub(crate) fn attach(options: &RunOptions) -> (Self, RunOptions) {
        let (sender, receiver) = mpsc::channel();
        let options = tapped(options, move |record| {
            if let What::Program(InProgram::Found(finding)) = &record.what {
                drop(sender.send(Finding::clone(finding)));
            }
        });
        (Self(receiver), options)
    }

    /// The finding of a run without a violation.
    pub(crate) fn warning(&self) -> Option<Finding> {
        self.0.try_iter().last().filter(|finding| finding.severity != Severity::Violation)
    }

    /// The finding behind the run's violation. Its story is removed, since a tap sees it before the run's tokens are masked.
    pub(crate) fn of_violation(&self, outcome: &Outcome) -> Option<Finding> {
        let property = outcome.violation.as_ref()?.property;
        // A runner may repeat a run, and the last one counts.
        let mut finding = self.0.try_iter().last().filter(|finding| finding.violates(property))?;
        finding.story.clear();
        Some(finding)
    }
}
