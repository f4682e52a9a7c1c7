//! One run of a campaign, and its result in the form that a worker sends and a journal stores.

use std::collections::BTreeMap;

use dacapo_core::{
    finding::{Diagnosis, Finding, Line},
    readable::readable,
};
use dacapo_properties::{Judged, Scenario};
use serde::{Deserialize, Serialize};

use super::{detailed::DetailedRun, examination::Examination};
use crate::{
    campaigns::tested::{Tested, Tester, TrialKind},
    findings::{
        acceptance::Acceptance,
        finding::{Identity, Occurrence, released},
        report::{Thoroughness, Violated},
        verify::Difference,
    },
    plans::plan::{Plan, PlanError},
    runs::{
        engine::{Engine, phases::BEYOND_LIMITS},
        marks::Reached,
        run::{Outcome, RunOptions, Runner, calls::Calls},
        shapes::Shapes,
    },
    stories::explain,
};

/// The result of one run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SeedResult {
    /// The seed that its plan was generated from.
    pub seed: u64,
    /// The engine that ran it.
    pub engine: Engine,
    /// The chained hash of its trace.
    pub fingerprint: u64,
    /// The simulated time.
    pub simulated_us: u64,
    /// Records in the trace.
    pub records: u64,
    /// Events in the log at the end.
    pub events: u64,
    /// How many operations were begun. Unless the run was [watched](Self::watched_by), it is the number in the plan.
    pub operations: u64,
    /// How many operations (succeeded, were refused, were skipped).
    #[serde(default)]
    pub(crate) answers: (u64, u64, u64),
    /// Faults in the plan.
    pub faults_planned: u64,
    /// Faults that began, by kind.
    pub faults: BTreeMap<String, u64>,
    /// How often each property was checked.
    pub checks: BTreeMap<String, u64>,
    /// How often each mark was reached.
    pub marks: Reached,
    /// What the run has tested. [`watched_by`](Self::watched_by) sets this.
    pub tested: Tested,
    /// The shapes of its state.
    pub shapes: Shapes,
    /// What went wrong; none if the run passed, or met an accepted finding.
    pub failure: Option<SeedFailure>,
    /// The finding behind its violation. It has a story once the violation is explained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) finding: Option<Box<Finding>>,
    /// What the story shows of a violation that has no finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) diagnosis: Option<Box<Diagnosis>>,
    /// The story of that violation.
    #[serde(
        default,
        skip_serializing_if = "Vec::is_empty",
        alias = "brief_story",
        deserialize_with = "released::story"
    )]
    pub(crate) story: Vec<Line>,
    /// The acceptance that covers the run's warning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted_warning: Option<Acceptance>,
    /// The accepted finding that cut it short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Acceptance>,
    /// The identity of an accepted finding of trials, also of a gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_as: Option<Identity>,
    /// Whether its plan comes from a saved or promoted bug, so that its seed does not repeat it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_saved: bool,
    /// The faults of the seed that its plan lacks, since they lead to an accepted finding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<u32>,
    /// The property and the message of each further violation of its run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_violated: Vec<(String, String)>,
    #[serde(skip)]
    pub(crate) local: LocalResult,
}

/// The part of a result that stays in the process of its run.
#[derive(Debug, Clone, Default)]
pub(crate) struct LocalResult {
    pub(crate) judged: Vec<Judged>,
    trial_kind: Option<TrialKind>,
    pub(super) timing: super::timing::Timing,
    /// The plan that was judged, if that is not the one that was drawn.
    pub(crate) other_plan: Option<Box<Plan>>,
}

/// What went wrong in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SeedFailure {
    /// A property is violated.
    Violated(Violated),
    /// A second run of the plan differs; the difference, in words.
    Differs(String),
    /// The simulator itself failed: this is a bug of Dacapo, not of the simulated services.
    Harness(String),
    /// The plan cannot be run, for example because a program does not start. The text says why, and what to do.
    Unusable(String),
    /// The run hit a limit of the simulator, and says nothing about the programs. The text names the limit, and what to do.
    Undecided(String),
}

/// A finished run.
#[derive(Debug)]
pub struct FinishedRun {
    /// Its result.
    pub result: SeedResult,
    /// The engine's outcome, with the records that were asked for.
    pub outcome: Outcome,
    /// How a second run differs, if there was one and it does.
    pub difference: Option<Box<Difference>>,
    /// Its system calls, if it was run twice.
    pub(crate) calls: Calls,
}

impl FinishedRun {
    /// The messages and file calls of its programs, if all its records were kept.
    pub fn detail(&self) -> &dacapo_picture::detail::Detail {
        self.calls.detail.as_ref().unwrap_or(dacapo_picture::detail::Detail::NONE)
    }
}

/// Runs one plan; twice, to compare the runs, if asked for.
pub fn run_plan(
    runner: &dyn Runner,
    plan: &Plan,
    twice: bool,
    telling: Thoroughness,
    options: &RunOptions,
) -> Result<FinishedRun, PlanError> {
    Examination { twice, telling, ..Examination::PLAIN }.run(runner, plan, options)
}

/// The result of a plan, with the story of its violation.
pub fn explained(runner: &dyn Runner, plan: &Plan, engine: Engine) -> Result<SeedResult, PlanError> {
    Ok(DetailedRun::of(runner, plan, engine, Thoroughness::Story)?.result)
}

/// The title for a trial's violation of a property that applies to every program.
fn title_in_trial(violated: &Violated) -> Option<String> {
    let harm = match violated.property.as_str() {
        "no_panic" => "Crash of a program",
        "keeps_running" => "Exit of a program",
        "starts_again" => "Failed restart after a fault",
        "everything_ends" => "Stall",
        _ => "Failed check",
    };
    Some(format!("{harm} in {}", readable(&Plan::from_json(&violated.plan).ok()?.trial()?.route)))
}

impl SeedResult {
    /// A run that the simulator could not complete.
    pub fn harness(seed: u64, engine: Engine, reason: String) -> Self {
        Self { seed, engine, failure: Some(SeedFailure::Harness(reason)), ..Self::default() }
    }

    /// A run whose plan cannot be carried out.
    pub fn unusable(seed: u64, engine: Engine, reason: String) -> Self {
        Self { seed, engine, failure: Some(SeedFailure::Unusable(reason)), ..Self::default() }
    }

    /// Adds what `tester` has observed of the run.
    #[must_use]
    pub fn watched_by(mut self, tester: &Tester) -> Self {
        // `self.tested` is replaced below, and the tester does not know this part of it.
        let calls_differ = self.tested.calls_differ.take();
        if self.has_passed() {
            tester.passed(&self.local.judged);
        }
        self.tested = tester.take();
        self.tested.invariants.add(&self.marks.invariants.coverage);
        self.operations = self.tested.operations();
        self.tested.set_seed(self.seed);
        let accepted = self.accepted.as_ref().map(|it| format!("{} (accepted)", it.property));
        let violated = self.violated().map(|it| it.property.clone()).or(accepted);
        self.tested.routes.conclude(self.seed, violated.as_deref());
        // Both are set if the accepted warning is a gap.
        if self.accepted_warning.is_some() && self.accepted_as.is_some() {
            self.tested.routes.accept_warning();
        }
        let has_failed = self.violated().is_some();
        self.tested.routes.count(self.local.trial_kind, has_failed);
        self.tested.calls_differ = calls_differ;
        self.tested.expired_session = self.local.timing.excused.take().map(|words| (self.seed, words));
        self
    }

    pub(crate) const fn has_passed(&self) -> bool {
        self.failure.is_none() && self.accepted.is_none()
    }

    /// The plan by which its seed was judged. Mostly that is the drawn one.
    pub fn judged_plan<'a>(&'a self, drawn: &'a Plan) -> &'a Plan {
        self.local.other_plan.as_deref().unwrap_or(drawn)
    }

    /// How the system calls of a second run differ while its trace is equal, if they do.
    pub fn calls_differ(&self) -> Option<&str> {
        self.tested.calls_differ.as_deref()
    }

    /// The violated property, if that is what went wrong.
    pub fn violated(&self) -> Option<&Violated> {
        match &self.failure {
            Some(SeedFailure::Violated(violated)) => Some(violated),
            _ => None,
        }
    }

    /// The finding behind its violation, if a comparison with calm runs has found that.
    pub fn finding(&self) -> Option<Finding> {
        let violated = self.violated()?;
        let of_older_journal = || released::finding_with_story(&Plan::from_json(&violated.plan).ok()?, violated);
        self.finding.as_deref().cloned().or_else(of_older_journal)
    }

    /// The title and the lines of its violation.
    pub fn diagnosis(&self) -> Diagnosis {
        if let Some(finding) = self.finding() {
            return Diagnosis::of(&finding);
        }
        let mut diagnosis = self.diagnosis.as_deref().cloned().unwrap_or_default();
        diagnosis.title = self.violated().and_then(title_in_trial).or(diagnosis.title);
        diagnosis
    }

    /// The story that a campaign's report prints instead of [`Violated::told`]. It is empty if both are the same.
    pub fn brief_story(&self) -> Vec<String> {
        explain::brief_text(&self.story)
    }

    /// The story of a violation that has no finding, in its brief form if it has one.
    pub(crate) fn brief_lines(&self) -> Vec<Line> {
        match self.violated() {
            Some(violated) if self.story.is_empty() => released::story_in_text(violated),
            _ => explain::brief_lines(&self.story),
        }
    }

    /// Keeps what the story shows of a violation that has no finding.
    pub(super) fn set_story(&mut self, story: Vec<Line>) {
        let diagnosis = Diagnosis::of_story(&story, None);
        self.story = story;
        self.diagnosis = (diagnosis != Diagnosis::default()).then(|| Box::new(diagnosis));
    }

    /// The run's violation, with its identity.
    pub fn occurrence(&self) -> Option<Occurrence> {
        Some(self.occurrence_in_plan()?.0)
    }

    /// Whether its violation and that of a later run are one finding.
    pub fn fails_like(&self, later: &Self, scenario: &dyn Scenario) -> bool {
        self.failed() == later.failed()
            && match (self.occurrence_in_plan(), later.occurrence_in_plan()) {
                (Some((own, plan)), Some((other, other_plan))) => own.is_like(&other, scenario, [&plan, &other_plan]),
                _ => false,
            }
    }

    /// Adopts the violation of another, more detailed run of the same plan. If `other` has none, nothing changes.
    pub fn take_violation(&mut self, other: Self) {
        if other.violated().is_some() {
            (self.failure, self.finding, self.diagnosis) = (other.failure, other.finding, other.diagnosis);
            self.story = other.story;
        }
    }

    /// Its violation, and the plan that has it.
    pub fn occurrence_in_plan(&self) -> Option<(Occurrence, Plan)> {
        let violated = self.violated()?;
        let plan = Plan::from_json(&violated.plan).ok()?;
        Some((violated.occurrence(&plan, self.finding.as_deref()), plan))
    }

    /// The name of the violated property; other kinds of failure have names of their own.
    pub fn failed(&self) -> Option<&str> {
        self.failure.as_ref().map(|failure| match failure {
            SeedFailure::Violated(violated) => violated.property.as_str(),
            SeedFailure::Differs(_) => "deterministic",
            SeedFailure::Harness(_) => "harness",
            SeedFailure::Unusable(_) => "unusable",
            SeedFailure::Undecided(_) => BEYOND_LIMITS,
        })
    }

    /// Why the run decides nothing, if that is so.
    pub fn undecided(&self) -> Option<&str> {
        if let Some(SeedFailure::Undecided(why)) = &self.failure { Some(why) } else { None }
    }

    /// Whether a campaign ends here unless it is to keep going. After an undecided seed, others may still find something.
    pub fn ends_campaign(&self) -> bool {
        self.failure.is_some() && self.undecided().is_none()
    }

    /// Builds a result with the counts of a run, and without a verdict.
    pub(super) fn of(plan: &Plan, engine: Engine, outcome: &Outcome) -> Self {
        let families = outcome.faults_by_family();
        Self {
            seed: plan.seed,
            engine,
            fingerprint: outcome.fingerprint.0,
            simulated_us: u64::try_from(outcome.simulated.as_micros()).unwrap_or(u64::MAX),
            records: outcome.steps,
            events: outcome.events,
            operations: plan.operation_count(),
            answers: (outcome.operations_succeeded, outcome.operations_refused, outcome.operations_skipped),
            faults_planned: plan.faults.len() as u64,
            faults: families.iter().map(|(family, (begun, _))| (family.to_string(), *begun)).collect(),
            checks: outcome.judged.iter().map(|judged| (judged.name.to_owned(), judged.checks)).collect(),
            marks: outcome.reached.clone(),
            shapes: outcome.shapes.clone(),
            local: LocalResult {
                judged: outcome.judged.clone(),
                trial_kind: plan.trial().map(|trial| trial.kind().into()),
                ..LocalResult::default()
            },
            ..Self::default()
        }
    }

    /// A result that has passed, and has reached these marks with these counts.
    #[cfg(test)]
    pub(super) fn reaching(seed: u64, marks: &[(&str, u64)]) -> Self {
        let mut result = Self { seed, engine: Engine::Event, fingerprint: seed * 3, ..Self::default() };
        for (name, count) in marks {
            result.marks.increment(name, *count);
        }
        result
    }
}
