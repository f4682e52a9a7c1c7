//! Profiles: the ranges from which plans are generated.
//!
//! A profile sets the size of a run and the kinds of faults. Profiles are data: the built-in ones can be written to a
//! file, changed and read again.

use std::collections::BTreeMap;

use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use crate::plans::{fault::Family, plan::rest::has_bus};

/// How many faults of a family a plan holds when the family is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Strength {
    /// At least.
    pub count_min: u32,
    /// At most.
    pub count_max: u32,
}

impl Strength {
    /// From one to `count_max` faults. There are more of deadlines, because many meet no deadline, or only services that
    /// other faults have stopped.
    pub(crate) const fn up_to(count_max: u32, family: Family) -> Self {
        if family.is_of_deadlines() { Self { count_min: 2, count_max: 5 } } else { Self { count_min: 1, count_max } }
    }
}

/// How large caches, pages, windows and credit are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sizes {
    /// Drawn, so that they overflow in some runs; waits are short.
    Drawn,
    /// Large enough for all that a run needs. Heartbeats and comparisons of heads are rarer, since the run is longer.
    Roomy,
    /// Far too small for a run, so that only a structure without a limit can grow. Heartbeats and comparisons of heads
    /// are as rare as in production, since the run takes hours.
    Tight,
}

/// The ranges of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Profile {
    /// Its name on the command line.
    pub name: String,
    /// One line for people.
    pub description: String,
    /// How many customers there are.
    pub customers: u32,
    /// Whether a run with many requests of actions has more customers than that.
    pub adds_customers: bool,
    /// About how many operations they do.
    pub operations: usize,
    /// How long faults may last, in microseconds of the run; operations begin in its first three quarters.
    pub duration_us: u64,
    /// The time resolution of the full stack's network, in microseconds: what is sent takes at least one tick, and arrives
    /// at a multiple of it.
    pub tick_us: u64,
    /// How often a family is on, in thousandths.
    pub family_permille: u32,
    /// How often the store is on a simulated disk, in thousandths; else it is in memory.
    pub disk_permille: u32,
    /// How large caches, pages, windows and credit are, and how rare heartbeats.
    pub sizes: Sizes,
    /// The families that may be on.
    pub families: BTreeMap<Family, Strength>,
}

impl Default for Profile {
    fn default() -> Self {
        Self::swarm()
    }
}

/// A customer sends one request at a time. With more requests than this, it is often busy when its race is due, and its
/// workflows are still under way when time jumps at the end of a run.
const OPERATIONS_PER_CUSTOMER: usize = 20;
const ADDED_CUSTOMERS_MAX: usize = 32;

impl Profile {
    /// How many customers a run of this scenario has.
    pub(crate) fn customers_of(&self, scenario: &dyn Scenario) -> u32 {
        if !self.adds_customers || !has_bus(scenario) || scenario.action_paths().is_empty() {
            return self.customers;
        }
        self.customers.max((self.operations / OPERATIONS_PER_CUSTOMER).min(ADDED_CUSTOMERS_MAX) as u32)
    }

    /// Everything that a correct system survives, each family on in half of the runs.
    pub fn swarm() -> Self {
        Self {
            name: "swarm".to_owned(),
            description: "all faults that a correct system survives; the seed selects the kinds".to_owned(),
            customers: 4,
            adds_customers: true,
            operations: 80,
            duration_us: 12_000_000,
            tick_us: 5_000,
            family_permille: 500,
            disk_permille: 500,
            sizes: Sizes::Drawn,
            families: Family::ALL
                .iter()
                .filter(|family| !family.is_destructive() && !family.is_of_programs() && !family.is_of_cluster())
                .filter(|family| **family != Family::Follower)
                .map(|family| (*family, Strength::up_to(2, *family)))
                .collect(),
        }
    }

    /// No faults at all.
    pub fn calm() -> Self {
        Self {
            name: "calm".to_owned(),
            description: "no faults".to_owned(),
            families: BTreeMap::new(),
            ..Self::swarm()
        }
    }

    /// A run of ordinary length under ordinary load, with ordinary sizes and all faults of the swarm: about 500 events
    /// and 4,000 messages. It is for measuring speed. Finding overflows is left to `swarm`.
    pub fn standard() -> Self {
        Self {
            name: "standard".to_owned(),
            description: "the faults of `swarm` in a longer run of about 500 events, for measuring speed".to_owned(),
            operations: 180,
            duration_us: 60_000_000,
            sizes: Sizes::Roomy,
            ..Self::swarm()
        }
    }

    /// One run of a whole day with a day's faults, since only a long run shows whether something outgrows its limit.
    /// Every family is on, many times over.
    pub(crate) fn soak() -> Self {
        let strength = Strength { count_min: 6, count_max: 12 };
        let swarm = Self::swarm();
        Self {
            name: "soak".to_owned(),
            description: "24 simulated hours in one run, with many faults: finds what grows without a limit".to_owned(),
            operations: 3_000,
            duration_us: 24 * 3_600 * 1_000_000,
            family_permille: 1_000,
            disk_permille: 0,
            sizes: Sizes::Tight,
            families: swarm.families.into_keys().map(|family| (family, strength)).collect(),
            ..Self::swarm()
        }
    }

    /// A swarm over some families only.
    fn only(name: &str, description: &str, families: &[Family]) -> Self {
        Self {
            name: name.to_owned(),
            description: description.to_owned(),
            families: families.iter().map(|family| (*family, Strength::up_to(4, *family))).collect(),
            ..Self::swarm()
        }
    }

    /// The built-in profiles.
    pub fn all() -> Vec<Self> {
        use Family as F;
        vec![
            Self::swarm(),
            Self::calm(),
            Self::only(
                "network",
                "network faults only",
                &[F::Delay, F::SlowPair, F::Partition, F::PartitionOneWay, F::Isolate, F::Hold, F::Reset, F::Refuse],
            ),
            Self::only(
                "process",
                "crashes, pauses and restarts only",
                &[
                    F::CrashBus,
                    F::CrashInstance,
                    F::CrashCustomer,
                    F::CrashAtPoint,
                    F::ServicePaused,
                    F::CommitAnswerLost,
                    F::CrashLoop,
                    F::Pause,
                    F::StateDestroyed,
                    F::ScaleOut,
                    F::ScaleIn,
                    F::GracefulRestart,
                    F::StoreFails,
                    F::RebuildCutShort,
                    F::RebuildsTogether,
                    F::InstanceAtPoint,
                    F::LateService,
                ],
            ),
            Self::only(
                "handling",
                "slow, failing and lost handling of events only",
                &[
                    F::SlowHandler,
                    F::FailingHandler,
                    F::PoisonEvent,
                    F::CompletionLost,
                    F::CompletionLate,
                    F::SlowStore,
                    F::MuteInstance,
                ],
            ),
            Self {
                disk_permille: 1_000,
                ..Self::only(
                    "disk",
                    "disk faults that a correct store survives, and crashes of the bus",
                    &[
                        F::CrashBus,
                        F::GracefulRestart,
                        F::PowerCut,
                        F::DirectoryEntryLost,
                        F::FsyncFails,
                        F::ReadError,
                        F::DiskFull,
                        F::SlowDisk,
                        F::Backup,
                        F::BackupCutShort,
                        F::MigrationCutShort,
                    ],
                )
            },
            Self {
                family_permille: 1_000,
                ..Self::only(
                    "restore",
                    "a backup is restored during the run, with crashes and partitions",
                    &[F::Restore, F::Partition, F::CrashBus, F::CrashInstance, F::GracefulRestart],
                )
            },
            Self::destructive(
                "lying-disk",
                "the disk reports syncs that it has not done: the store must detect lost data",
                &[F::FsyncLies, F::PowerCut, F::CrashBus],
            ),
            Self::destructive(
                "rot",
                "bits on the disk flip: the store must detect it, and never serve damaged data",
                &[F::BitRot, F::PowerCut, F::CrashBus, F::GracefulRestart],
            ),
            Self::standard(),
            Self::soak(),
            Self::cluster(),
            Self::cluster_loss(),
            Self::follower(),
        ]
    }

    /// Failing handlers and late services make completions and lanes change long after their events.
    fn follower() -> Self {
        use Family as F;
        let of_store =
            [F::Follower, F::CrashBus, F::GracefulRestart, F::PowerCut, F::FsyncFails, F::DiskFull, F::Restore];
        let of_services = [F::CrashInstance, F::FailingHandler, F::PoisonEvent, F::LateService];
        let description = "a backup follows the bus, with crashes and power cuts of both, and restores";
        let families = [&of_store[..], &of_services].concat();
        Self { disk_permille: 1_000, family_permille: 650, ..Self::only("follower", description, &families) }
    }

    /// A profile whose families are all on. One of them destroys data in a way that no store can survive.
    fn destructive(name: &str, description: &str, families: &[Family]) -> Self {
        Self { disk_permille: 1_000, family_permille: 1_000, ..Self::only(name, description, families) }
    }

    /// The built-in profile of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().into_iter().find(|profile| profile.name == name)
    }
}
