//! One run of a plan: the trait that executes it, its options and its outcome.

pub mod calls;

use std::{collections::BTreeMap, fmt, sync::Arc, time::Duration};

use dacapo_core::{
    hooks::Clock,
    trace::{Fingerprint, Record},
};
use dacapo_properties::{Judged, Scenario, Violation};

use crate::runs::snapshot_use::SnapshotUse;
use crate::{
    plans::{
        fault::Family,
        plan::{Expects, Plan, PlanError},
    },
    runs::{
        engine::{
            Branch, Carried, Engine,
            phases::{beyond_limits, removed_check},
        },
        judging::properties::LOSS_IS_NOTICED,
        marks::{self, Reached},
        recorder::{Keep, Recorded, Tamper, Tap},
        run::calls::Calls,
        shapes::Shapes,
    },
};

/// How a run is carried out. Only `engine` and `branch` change what happens in it.
#[derive(Clone, Default)]
pub struct RunOptions {
    /// The engine that executes the run.
    pub engine: Engine,
    /// Makes the run draw with another seed from a given step on.
    pub branch: Option<Branch>,
    /// Which records are kept.
    pub keep: Keep,
    /// Stop after this step.
    pub until: Option<u64>,
    /// A real clock, to measure how long the run takes.
    pub clock: Option<Arc<dyn Clock>>,
    /// Sees each record as it passes.
    pub tap: Option<Tap>,
    /// The console of the person who may pause the run. Its type belongs to the runner that supports that.
    pub attendant: Option<Arc<dyn std::any::Any + Send + Sync>>,
    /// For the harness's own test.
    pub tamper: Option<Tamper>,
}

impl fmt::Debug for RunOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunOptions").field("keep", &self.keep).field("until", &self.until).finish_non_exhaustive()
    }
}

/// Carries plans out: what campaigns, shrinking, blame and checks need to know of an engine.
pub trait Runner: Send + Sync {
    /// The scenario that the plans are for.
    fn scenario(&self) -> &dyn Scenario;
    /// Draws the plan of a seed, with the faults that the system under test can meet. By default that system is the bus.
    fn draw_plan(&self, seed: u64, profile: &crate::Profile) -> Plan {
        Plan::draw(self.scenario(), seed, profile)
    }
    /// Carries a plan out and judges it.
    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError>;
    /// Like [`run`](Self::run), and reports the system calls of programs to `calls`. A runner that wraps another must forward it.
    fn run_audited(&self, plan: &Plan, options: &RunOptions, _calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.run(plan, options)
    }
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// Every property held to the end.
    Passed,
    /// A property was violated.
    Violated,
    /// A process panicked.
    Panicked,
    /// Not everything ended within the bound after the healing.
    Stuck,
    /// The run was stopped at the step that `RunOptions::until` names.
    Stopped,
}

/// A fault of the plan, and how often it began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultOutcome {
    /// Its id in the plan.
    pub id: u32,
    /// Its family.
    pub family: Family,
    /// The fault in words.
    pub description: String,
    /// How often it began; 0: never.
    pub begun: u64,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The plan's seed.
    pub seed: u64,
    /// How it ended.
    pub end: End,
    /// How a loss of data was noticed, in a run whose disk may lose some ([`Expects::Detection`]). Such a run has passed.
    pub noticed: Option<String>,
    /// The first violation; there is one unless it passed or was stopped.
    pub violation: Option<Box<Violation>>,
    /// The chained hash over all records.
    pub fingerprint: Fingerprint,
    /// The fingerprint after every 256 records.
    pub checkpoints: Vec<Fingerprint>,
    /// How many records there were.
    pub steps: u64,
    /// The simulated time at the end of the run.
    pub simulated: Duration,
    /// The real time that the run took, if a clock was given.
    pub wall: Option<Duration>,
    /// The number of events in the log.
    pub events: u64,
    /// Operations that succeeded.
    pub operations_succeeded: u64,
    /// Operations that were answered with a refusal.
    pub operations_refused: u64,
    /// Operations that were skipped, since one that they depend on was gone or refused.
    pub operations_skipped: u64,
    /// The plan's faults.
    pub faults: Vec<FaultOutcome>,
    /// The properties, how often each was checked, and what situations it met.
    pub judged: Vec<Judged>,
    /// The coverage marks that were reached.
    pub reached: Reached,
    /// The shapes that the run's state took.
    pub shapes: Shapes,
    /// The records that were kept, oldest first.
    pub records: Vec<Record>,
    /// Whether its programs began from a snapshot.
    pub snapshots: SnapshotUse,
}

impl Outcome {
    /// Judges what an engine returns from a run of this plan with these options. `wall` is left for the caller to set.
    pub fn judged(plan: &Plan, carried: Carried, options: &RunOptions) -> Self {
        let recorded = carried.recorded;
        let detection = (plan.expects() == Expects::Detection).then(|| detect(&recorded, plan.rots(), carried.stuck));
        // A loss that was noticed is no violation, unless a process has panicked.
        let (noticed, violation) = match detection {
            Some(Detection::Nothing) => (None, None),
            Some(Detection::Noticed(how)) if !carried.panicked => (Some(how), None),
            Some(Detection::Unnoticed(violation)) if !carried.panicked => (None, Some(violation)),
            _ => (None, recorded.violation),
        };
        let undecided = |check| Box::new(beyond_limits(recorded.steps, removed_check(check)));
        let violation = violation.or_else(|| plan.details.removed_check.as_deref().map(undecided));
        let end = match &violation {
            // The run's violation is the breach of a declared invariant. The run went on after it, and may have ended otherwise.
            Some(_) if recorded.reached.invariants.first.is_some() => End::Violated,
            _ if carried.panicked => End::Panicked,
            Some(_) if carried.stuck => End::Stuck,
            Some(_) => End::Violated,
            None if options.until == Some(recorded.steps) => End::Stopped,
            None => End::Passed,
        };
        let faults = plan.faults.iter().map(|fault| FaultOutcome {
            id: fault.id,
            family: fault.family,
            description: fault.describe(),
            begun: recorded.faults_begun.get(&fault.id).copied().unwrap_or_default(),
        });
        Self {
            seed: plan.seed,
            end,
            noticed,
            violation,
            fingerprint: recorded.fingerprint,
            checkpoints: recorded.checkpoints,
            steps: recorded.steps,
            simulated: Duration::from_micros(carried.simulated_us),
            wall: None,
            events: carried.events,
            operations_succeeded: carried.operations.0,
            operations_refused: carried.operations.1,
            operations_skipped: carried.operations.2,
            faults: faults.collect(),
            judged: recorded.judged,
            reached: recorded.reached,
            shapes: recorded.shapes,
            records: recorded.records,
            snapshots: SnapshotUse::default(),
        }
    }

    /// Whether every property held to the end.
    pub fn passed(&self) -> bool {
        self.end == End::Passed
    }

    /// How many faults of each family began, and how many never did.
    pub fn faults_by_family(&self) -> BTreeMap<Family, (u64, u64)> {
        let mut counts: BTreeMap<Family, (u64, u64)> = BTreeMap::new();
        for fault in &self.faults {
            let count = counts.entry(fault.family).or_default();
            if fault.begun > 0 { count.0 += 1 } else { count.1 += 1 }
        }
        counts
    }
}

/// The verdict on a run whose disk may lose data.
enum Detection {
    /// Nothing was lost, or nothing that mattered.
    Nothing,
    /// Data was lost, and that was noticed. The text says how.
    Noticed(String),
    /// Data was lost, and that was not noticed.
    Unnoticed(Box<Violation>),
    /// Another promise was broken.
    Other,
}

/// Decides whether lost data was noticed. A mark says that the harness knows of a loss. It counts as noticed if the store
/// refuses, or if `shown_is_durable` is seen broken at the recovery that shows the loss. Liveness is waived.
///
/// `rots` is [`Plan::rots`], and `stuck` says that the run has exceeded its time bound.
fn detect(recorded: &Recorded, rots: bool, stuck: bool) -> Detection {
    let reached = |mark| recorded.reached.count(mark) > 0;
    let (lost, refused) = (reached(marks::DISK_LOST), reached(marks::DAMAGE_REFUSED));
    let unnoticed = |message: &str| {
        Detection::Unnoticed(Box::new(Violation {
            property: LOSS_IS_NOTICED.0,
            sentence: LOSS_IS_NOTICED.1,
            step: recorded.steps,
            message: message.to_owned(),
            steps: Vec::new(),
        }))
    };
    // A violation that is found at the end of a run has the step 0. That is where liveness is judged.
    let during_run = recorded.violation.as_ref().filter(|violation| violation.step > 0);
    match during_run {
        // A store can always refuse rotten data. The loss from a lying sync shows only later, and can only be noticed.
        _ if rots && reached(marks::DAMAGE_SERVED) => unnoticed("a recovered store served what had rotted"),
        Some(violation) if lost => Detection::Noticed(violation.message.clone()),
        Some(_) if !stuck => Detection::Other,
        _ if refused => Detection::Noticed("the store refused what is damaged".to_owned()),
        _ if lost => unnoticed("a recovered store was not what had been made durable, and nobody said so"),
        _ => Detection::Nothing,
    }
}

/// Returns these options with one more observer of the records.
pub(crate) fn tapped(options: &RunOptions, observer: impl Fn(&Record) + Send + Sync + 'static) -> RunOptions {
    let previous = options.tap.clone();
    let tap = move |record: &Record| {
        if let Some(previous) = &previous {
            previous(record);
        }
        observer(record);
    };
    RunOptions { tap: Some(Arc::new(tap)), ..options.clone() }
}
