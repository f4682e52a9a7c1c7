//! What every simulation test consists of, whether it runs services on the bus or programs.

use std::{path::PathBuf, sync::Arc, time::Duration};

use dacapo_core::{ServiceName, details::RequestDetails};
use dacapo_properties::{
    Operation,
    scenario::{Draw, DrawnWorkload},
};

use super::{check::Check, demands::Demands, error::SetupError, faults::Faults, shape::Shape};
use crate::{
    campaigns::{extent::Extent, mix::Mix},
    entry::actions::{Actions, final_reads},
    plans::{
        plan::{planned::Planned, requests::INSPECTIONS_FROM},
        profile::Profile,
    },
    runs::{engine::Engine, run::Runner},
};

type Workload = Arc<dyn Fn(&mut dyn Draw, Shape) -> Vec<Operation> + Send + Sync>;
type Inspections = Arc<dyn Fn(&[Operation]) -> Vec<Operation> + Send + Sync>;

/// The fields and checks that the builders named `Simulation` share. Their methods describe the fields.
#[derive(Clone)]
#[non_exhaustive]
pub struct Definition {
    pub name: &'static str,
    pub workload: Option<Workload>,
    pub action_paths: Vec<String>,
    actions: Option<Actions>,
    pub inspections: Option<Inspections>,
    pub demands: Demands,
    pub profile: Profile,
    pub planned: Vec<Planned>,
    pub shrink_within: Duration,
    pub twice: bool,
    pub regressions: Option<PathBuf>,
    pub plans: Option<PathBuf>,
}

impl Definition {
    /// The defaults, under this name.
    pub fn named(name: &'static str) -> Self {
        let mut demands = Demands::default();
        demands.mix = Mix::SizedByActions;
        Self {
            name,
            workload: None,
            action_paths: Vec::new(),
            actions: None,
            inspections: None,
            demands,
            profile: Profile::swarm(),
            planned: Vec::new(),
            shrink_within: Duration::MAX,
            twice: false,
            regressions: None,
            plans: None,
        }
    }

    pub fn set_workload(&mut self, workload: Workload) {
        self.workload = Some(workload);
        (self.action_paths, self.actions) = (Vec::new(), None);
    }

    pub fn set_actions(&mut self, actions: Actions) {
        (self.action_paths, self.actions) = (actions.paths(), Some(actions.clone()));
        self.workload = Some(Arc::new(move |draw, shape| actions.draw(draw, shape)));
    }

    pub fn set_operations(&mut self, operations: usize) {
        self.profile.operations = operations;
        if self.demands.mix == Mix::SizedByActions {
            self.demands.mix = Mix::SizedByUser;
        }
    }

    /// Chooses the faults, replacing those that were chosen before.
    pub fn set_faults(&mut self, faults: Faults) {
        let Profile { family_permille, disk_permille, .. } = Profile::swarm();
        (self.profile.family_permille, self.profile.disk_permille) = (family_permille, disk_permille);
        self.demands.mix = Mix::Off;
        self.demands.faults = faults.named();
        faults.apply(&mut self.profile);
    }

    /// Finds what is wrong before a plan is drawn. `cast` has each service or program with its number of instances;
    /// `taken` has the names of the properties that are checked besides the test's own.
    pub fn validate(&self, cast: &[(&ServiceName, usize)], taken: Vec<&'static str>) -> Result<(), SetupError> {
        if cast.is_empty() {
            return Err(SetupError::NoServices);
        }
        for (index, (name, instances)) in cast.iter().enumerate() {
            if cast[..index].iter().any(|(earlier, _)| earlier == name) {
                return Err(SetupError::ServiceTwice(name.to_string()));
            }
            if *instances == 0 {
                return Err(SetupError::NoInstances(name.to_string()));
            }
        }
        if self.workload.is_none() {
            return Err(SetupError::NoWorkload);
        }
        if !(1..=100).contains(&self.profile.customers) {
            return Err(SetupError::Customers(self.profile.customers));
        }
        if self.profile.duration_us < 1_000_000 {
            return Err(SetupError::NoTime(Duration::from_micros(self.profile.duration_us)));
        }
        self.demands.check_names(taken)
    }

    /// Draws the workload, for [`Scenario::workload`](dacapo_properties::Scenario::workload).
    pub(crate) fn draw(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Vec<Operation> {
        let shape = Shape { customers, operations, lasting: Duration::from_micros(duration_us) };
        let mut drawn = self.workload.as_ref().map_or_else(Vec::new, |workload| workload(draw, shape));
        // An operation that the workload has left unnumbered gets its place in the list as its id.
        for (id, operation) in (1..).zip(&mut drawn).filter(|(_, operation)| operation.id == 0) {
            operation.id = id;
        }
        drawn
    }

    /// Draws the workload, with the action of each operation.
    pub fn draw_by_action(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> DrawnWorkload {
        let shape = Shape { customers, operations, lasting: Duration::from_micros(duration_us) };
        match &self.actions {
            Some(actions) => actions.draw_by_action(draw, shape),
            None => self.draw(draw, customers, operations, duration_us).into(),
        }
    }

    /// The requests at the end of a run, for [`Scenario::inspections`](dacapo_properties::Scenario::inspections).
    pub fn inspect(&self, operations: &[Operation]) -> Vec<Operation> {
        // A read that is made from a request must not inherit its headers, or what it waits for.
        let plain = |it: &Operation| {
            Operation { details: RequestDetails::default(), ..it.clone() }.with_method(&it.method_name())
        };
        let inspect = |inspect: &Inspections| inspect(&operations.iter().map(plain).collect::<Vec<_>>());
        let mut asked = self.inspections.as_ref().map_or_default(inspect);
        asked.extend(final_reads(&self.demands.declarations, operations, || self.actions.clone()));
        (INSPECTIONS_FROM..).zip(asked).map(|(id, operation)| Operation { id, ..operation }).collect()
    }

    /// Builds its `Check` for this runner. A builder then overrides the fields that it needs to.
    pub fn check<'a>(&'a self, runner: &'a dyn Runner) -> Check<'a> {
        Check {
            runner,
            profile: &self.profile,
            change: &|_| {},
            engine_of: &|_| Engine::default(),
            demands: &self.demands,
            extent: &|_, _| Extent::default(),
            shrink_within: self.shrink_within,
            jobs: 1,
            twice: self.twice,
            regressions: self.regressions.as_deref(),
            plans: self.plans.as_deref(),
        }
    }
}
