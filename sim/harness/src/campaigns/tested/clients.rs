//! Tracks whether the clients of runs have done anything, and whether any property has judged that.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    readable::readable,
    trace::{Evaluation, InProgram, Record, What, history::told},
};
use dacapo_properties::{Judged, Scenario};
use serde::{Deserialize, Serialize};

/// At most this many unknown functions are named.
const UNKNOWN_MAX: usize = 4;

/// The properties with which a scenario judges its clients.
#[derive(Debug, Default)]
pub(super) struct Judges {
    /// The scenario's own properties, except those that only count a situation.
    own: BTreeSet<&'static str>,
    /// The properties that judge a history of operations. Each entry of a history names its operation in the field `f`.
    checkers: BTreeSet<&'static str>,
    /// The operations (values of `f`) that any of the checkers knows.
    functions: BTreeSet<&'static str>,
}

impl Judges {
    /// None if it has no clients.
    pub(super) fn of(scenario: &dyn Scenario) -> Option<Self> {
        scenario.clients().first()?;
        let mut judges = Self::default();
        for property in scenario.properties().iter().filter(|it| it.source() != super::DEMANDED_WARNING) {
            let name = property.name();
            let only_counts = property.sometimes().iter().any(|(situation, _)| *situation == name);
            judges.own.extend((!only_counts).then_some(name));
            judges.checkers.extend((!property.functions().is_empty()).then_some(name));
            judges.functions.extend(property.functions());
        }
        Some(judges)
    }
}

/// What the clients did in one or more runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Clients {
    /// Whether a server was reached, or a checker, an assertion or an invariant has judged anything. `None` unless a run with
    /// clients has passed.
    tested: Option<bool>,
    /// Whether a server was reached. `None` unless a run with clients has passed.
    reached: Option<bool>,
    /// Whether the clients of the current run have reached no server.
    #[serde(skip)]
    were_alone: bool,
    /// The checkers that have judged something.
    busy: BTreeSet<String>,
    /// The checkers that judged nothing in some run, each with what it would have needed.
    idle: BTreeMap<String, String>,
    /// Values of `f` that no checker knows.
    unknown: BTreeSet<String>,
}

impl Clients {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn add(&mut self, other: &Self) {
        // `None` is less than `Some(false)`, which is less than `Some(true)`, so one run that has tested something is enough.
        self.tested = self.tested.max(other.tested);
        self.reached = self.reached.max(other.reached);
        self.busy.extend(other.busy.clone());
        self.idle.extend(other.idle.clone());
        self.unknown = self.unknown.union(&other.unknown).take(UNKNOWN_MAX).cloned().collect();
    }

    pub(super) fn observe(&mut self, judges: &Judges, record: &Record) {
        match &record.what {
            What::OperationAnswered { .. } => self.tested = Some(true),
            What::Program(InProgram::NoServerReached) => self.were_alone = true,
            What::Program(InProgram::Assertion(it)) if it.evaluation == Evaluation::Met => self.tested = Some(true),
            What::Program(InProgram::History(entry))
                if !judges.checkers.is_empty() && self.unknown.len() < UNKNOWN_MAX =>
            {
                self.unknown.extend((!judges.functions.contains(entry.f.as_str())).then(|| told(&entry.f)));
            }
            _ => {}
        }
    }

    /// Records the results of the properties of a run that has passed.
    pub(super) fn finish(&mut self, judges: &Judges, properties: &[Judged]) {
        let has_judged = properties.iter().any(|it| it.checks > 0 && judges.own.contains(it.name));
        self.tested = self.tested.or(Some(has_judged || !self.were_alone));
        self.reached = Some(!self.were_alone);
        for checker in properties.iter().filter(|it| judges.checkers.contains(it.name)) {
            let name = checker.name.replace('_', "-");
            // A checker's first situation is what it needs in order to judge anything, with how often that was met.
            match checker.sometimes.first() {
                Some((needed, 0)) => drop(self.idle.insert(name, (*needed).to_owned())),
                _ => drop(self.busy.insert(name)),
            }
        }
    }

    /// Why nothing was tested, in sentences.
    pub(super) fn untested(&self) -> impl Iterator<Item = String> {
        const NOTHING: &str = "no client has reached a server, and no checker, assertion or invariant has judged anything; \
                               let a client connect to a program by its name";
        let idle = self.idle.iter().filter(|(name, _)| !self.busy.contains(*name));
        idle.map(|(name, needed)| format!("the check `{name}` has judged nothing; it needs {needed}"))
            .chain((self.tested == Some(false)).then(|| NOTHING.to_owned()))
    }

    /// Warnings about things that may be intended, but probably are not.
    pub(super) fn doubts(&self) -> impl Iterator<Item = String> {
        let is_alone = (self.tested, self.reached) == (Some(true), Some(false));
        let unknown = self.unknown.iter().map(|f| {
            let f = readable(f);
            format!("no checker knows the operation \"{f}\", so it was not judged; correct its \"f\", or leave it out")
        });
        unknown.chain(is_alone.then(|| "no client has reached a server".to_owned()))
    }
}
