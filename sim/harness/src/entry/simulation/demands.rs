//! What a test demands of its runs.

use dacapo_properties::{Property, Scenario};
use dacapo_service::invariants::Declarations;

use super::{
    error::SetupError,
    promise::{Always, Eventually, PropertyFactory},
    situation::Sometimes,
};
use crate::{
    campaigns::goal::Goal,
    findings::acceptance::Acceptance,
    plans::{fault::Family, profile::Profile},
    runs::engine::Engine,
};

/// What a test demands of its runs: properties that hold in each, and situations that happen in at least one.
#[derive(Clone, Default)]
pub struct Demands {
    promises: Vec<PropertyFactory>,
    /// A situation without `make` is a mark that the simulator counts by itself.
    situations: Vec<Sometimes>,
    /// The kinds of faults that have to begin.
    pub faults: Vec<Family>,
    /// The workflows and invariants.
    pub declarations: Declarations,
    /// Whether most seeds are light.
    pub mix: crate::campaigns::mix::Mix,
    /// Whether further processes run seeds.
    pub is_parallel: bool,
    /// Whether a gap makes the check inconclusive.
    pub is_strict: bool,
    pub(super) accepted: Vec<Acceptance>,
}

impl Demands {
    /// This must hold at every step.
    pub fn always(&mut self, promise: impl Into<Always>) {
        self.promises.push(promise.into().0);
    }

    /// This must hold at the end.
    pub fn eventually(&mut self, promise: impl Into<Eventually>) {
        self.promises.push(promise.into().0);
    }

    /// This must happen with at least one seed.
    pub fn sometimes(&mut self, situation: Sometimes) {
        self.situations.push(situation);
    }

    /// This finding fails no check.
    ///
    /// # Panics
    /// If it has no reason, no word of a message, or an unknown kind of fault.
    #[track_caller]
    pub fn accept(&mut self, finding: Acceptance) {
        match finding.checked() {
            Ok(finding) => self.accepted.push(finding),
            Err(why) => panic!("cannot accept this finding: {why}"),
        }
    }

    /// The properties for one run, and those that count its situations.
    pub fn properties(&self) -> Vec<Box<dyn Property>> {
        let counters = self.situations.iter().filter_map(|situation| situation.make.as_ref());
        self.promises.iter().chain(counters).map(|make| make()).collect()
    }

    /// Checks that each property has a unique name that is not `taken`, and that all marks exist.
    pub(crate) fn check_names(&self, taken: impl IntoIterator<Item = &'static str>) -> Result<(), SetupError> {
        let mut names: Vec<&str> = taken.into_iter().collect();
        let declared = self.declarations.list().iter().map(|declaration| declaration.name.as_str());
        for name in declared.chain(self.properties().iter().map(|property| property.name())) {
            if names.contains(&name) {
                return Err(SetupError::PromiseTwice(name.to_owned()));
            }
            names.push(name);
        }
        let known: Vec<&str> = crate::runs::marks::marks().iter().map(|mark| mark.name).collect();
        let unknown = self.situations.iter().find(|it| it.make.is_none() && !known.contains(&it.name));
        match unknown {
            Some(unknown) => Err(SetupError::NoSuchMark { name: unknown.name.to_owned(), known: known.join(", ") }),
            None => Ok(()),
        }
    }

    /// Whether a mark of the simulator must be reached. The promises of the bus count many of those marks.
    pub(super) fn awaits_marks(&self) -> bool {
        self.situations.iter().any(|situation| situation.make.is_none())
    }

    /// The names of the test's own properties.
    pub(super) fn invariants(&self) -> Vec<&'static str> {
        self.promises.iter().map(|make| make().name()).collect()
    }

    /// The goal of a check that draws its plans from `profile`.
    pub(super) fn goal(&self, scenario: &dyn Scenario, profile: &Profile, engine_of: &dyn Fn(u64) -> Engine) -> Goal {
        let mut goal = Goal::of(scenario, profile, self.faults.clone(), self.mix, engine_of);
        goal.situations = self.situations.iter().map(|situation| situation.name.to_owned()).collect();
        goal.properties = self.invariants().into_iter().map(str::to_owned).collect();
        goal.is_strict = self.is_strict;
        goal
    }
}
