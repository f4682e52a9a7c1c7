//! Circumstances: the test runs as in a baseline, with one change that production has and that must not matter.
//!
//! Each is a [`Rule`] in a file of its own, which begins with its policy. A rule chooses its trials, judges their runs, and describes
//! its findings. `script::circumstance` has the steps that its runs perform. Everything else is shared:
//!
//! * Such a trial tries one request, so it has the snapshots and baselines of that request's crashes.
//! * The number of trials grows with routes or with hosts, and never with their product. They follow the other trials of their route,
//!   or of all routes if they are about the whole application.
//! * A calm campaign has none, and one that names its faults has only the circumstances of those.
//! * Before a difference counts, its baseline is run again with another seed and clock. Whatever then differs is noise.
//! * A program that exits only under a circumstance violates that circumstance's property.

mod burst;
pub(super) mod hosts;
mod hours;
mod intent;
mod outage;
mod reads_first;
mod replicas;
pub(super) mod restart;
mod sent_again;

use dacapo_harness::{
    Fault,
    plans::plan::{Circumstance, Trial},
};

use super::{
    choose::{analysis::Analysis, crashes::AllowedFaults},
    judge::{Anomaly, Judge, Judgement},
    learn::TestModel,
};
use crate::script::ScriptRun;

/// All rules, in the order of their seeds.
const ALL: &[&dyn Rule] = &[
    &sent_again::SentAgain,
    &reads_first::ReadsFirst,
    &burst::Burst,
    &hours::HoursPass,
    &restart::Restart,
    &outage::Outage,
    &replicas::Replicas,
];

/// One kind of circumstance.
pub(super) trait Rule {
    /// Whether its trials have a fault, which it checks against those that are allowed.
    fn has_fault(&self) -> bool {
        false
    }

    /// Whether the analyses of one route are enough to choose its trials of that route.
    fn is_of_route(&self) -> bool {
        false
    }

    /// Proposes its trials for a test.
    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal>;

    /// Judges the run of one of its trials.
    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement;

    /// Describes an anomaly that `judge` has found.
    fn account(&self, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Account;
}

/// What is known of a test when its circumstances are chosen.
pub(super) struct TestFacts<'a> {
    pub(super) model: &'a TestModel,
    pub(super) allowed: &'a AllowedFaults,
    /// The analysis of each target whose baselines have succeeded, even if it is untested.
    pub(super) analyses: Vec<&'a Analysis>,
}

/// A trial of a circumstance that has no seed yet.
#[derive(Debug, Clone)]
pub(super) struct Proposal {
    /// It tries one request, and has no aim yet.
    pub(super) trial: Trial,
    pub(super) circumstance: Circumstance,
    pub(super) faults: Vec<Fault>,
    /// For how long its run may go on, if that is longer than usual.
    pub(super) lasting_us: Option<u64>,
}

/// The phrases from which a finding's text is built.
pub(super) struct Account {
    /// The rest of a sentence that begins with the tried request, such as `was sent again`. Acceptances match on the `was`.
    pub(super) done: String,
    /// The clause that follows the description of the baseline's result, such as `if it is sent once`.
    pub(super) otherwise: &'static str,
    /// What is wrong, if the differences do not say it.
    pub(super) outcome: Option<String>,
    /// The name of the mistake, and a sentence with its remedy, without the last full stop.
    pub(super) pattern: Option<String>,
}

/// The trials of all circumstances, or only of those with a fault.
pub(super) fn choose(facts: &TestFacts<'_>, only_faults: bool) -> Vec<Proposal> {
    ALL.iter().filter(|rule| rule.has_fault() || !only_faults).flat_map(|rule| rule.choose(facts)).collect()
}

/// The trials of one route, from those rules that need only the analyses of that route.
pub(super) fn of_route(facts: &TestFacts<'_>, route: &str, only_faults: bool) -> Vec<Proposal> {
    let rules = ALL.iter().filter(|rule| rule.is_of_route() && (rule.has_fault() || !only_faults));
    rules.flat_map(|rule| rule.choose(facts)).filter(|proposal| proposal.trial.route == route).collect()
}

/// The rule of the trial's circumstance, if it has one.
pub(super) fn rule_of(trial: &Trial) -> Option<&'static dyn Rule> {
    Some(match trial.circumstance()? {
        Circumstance::SentAgain => &sent_again::SentAgain,
        Circumstance::ReadsFirst => &reads_first::ReadsFirst,
        Circumstance::Burst => &burst::Burst,
        Circumstance::Restart { .. } => &restart::Restart,
        Circumstance::Away { .. } => &outage::Outage,
        Circumstance::HoursPass { .. } => &hours::HoursPass,
        Circumstance::Replicas { .. } => &replicas::Replicas,
    })
}

impl Proposal {
    /// Creates a proposal without faults.
    pub(super) const fn of(trial: Trial, circumstance: Circumstance) -> Self {
        Self { trial, circumstance, faults: Vec::new(), lasting_us: None }
    }
}
