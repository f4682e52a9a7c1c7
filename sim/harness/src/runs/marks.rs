//! Coverage marks: situations that a campaign should reach, and what each needs.
//!
//! A campaign without any redelivery has not tested redelivery. Most marks are situations that the properties count
//! ([`SITUATIONS`]) and places in the state machines ([`dacapo_core::marks`]); the engines add a few. A mark that needs
//! an engine, a scenario or a kind of fault that the campaign does not have is not reported as missing.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::trace::{Record, What};
use dacapo_properties::{Judged, SITUATIONS};

pub(crate) mod chances;
pub mod cluster;
mod frequency;
mod needs;

pub use self::{
    chances::{Chances, Runs},
    frequency::one_in,
};
use crate::{
    plans::{fault::Family, profile::Profile},
    runs::{engine::Engine, engines::Engines},
};

/// What a run must have for a mark to be reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// Nothing: every campaign should reach it.
    Nothing,
    /// One of these families of faults.
    OneOf(&'static [Family]),
    /// One of these families of faults, and luck: many seeds.
    Rare(&'static [Family]),
    /// Something that no run does.
    OutOfReach(&'static str),
    /// This engine, and one of these families of faults unless the list is empty. [`Engine::Stack`] means the full stack,
    /// wherever it runs.
    On(Engine, &'static [Family]),
    /// This scenario, and one of these families of faults.
    In(&'static str, &'static [Family]),
}

/// What a campaign can reach.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// The families of faults that its plans may hold.
    pub families: BTreeSet<Family>,
    /// The engines that run its plans.
    pub engines: Engines,
    /// Its scenario.
    pub scenario: String,
    /// The number of seeds; `None` means unlimited.
    pub seeds: Option<u64>,
}

/// From this many seeds on, rare marks count as reachable. [`Chances`] says whether they were to be expected.
pub(crate) const SEEDS_FOR_RARE: u64 = 1_000;

impl Reach {
    /// What campaigns of any length with this profile can reach.
    pub fn of(scenario: &str, profile: &Profile, engines: Engines) -> Self {
        let happens = |family: &Family| engines.can_do(*family) && (profile.disk_permille > 0 || !family.is_of_disk());
        let families = profile.families.keys().copied().filter(happens).collect();
        Self { families, engines, scenario: scenario.to_owned(), seeds: None }
    }

    /// Whether these needs are met.
    pub(crate) fn meets(&self, needs: Needs) -> bool {
        let can = |family: &Family| self.families.contains(family) && self.engines.can_do(*family);
        let one_of = |needed: &[Family]| needed.is_empty() || needed.iter().any(can);
        match needs {
            Needs::Nothing => true,
            Needs::OneOf(needed) => one_of(needed),
            Needs::Rare(needed) => self.seeds.is_none_or(|seeds| seeds >= SEEDS_FOR_RARE) && one_of(needed),
            Needs::On(engine, needed) => {
                let has_engine = if engine == Engine::Event {
                    self.engines.holds(Engine::Event)
                } else {
                    // Both of these run the full stack.
                    self.engines.holds(Engine::Stack) || self.engines.holds(Engine::Turmoil)
                };
                has_engine && one_of(needed)
            }
            Needs::In(scenario, needed) => self.scenario == scenario && one_of(needed),
            Needs::OutOfReach(_) => false,
        }
    }
}

/// A situation that a campaign should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// Its name.
    pub name: &'static str,
    /// The bug that could go unnoticed if the mark is never reached.
    pub risk: &'static str,
    /// What it needs.
    pub needs: Needs,
}

/// Recorded by the engine when a bus dies between a durable commit and its answer.
pub const COMMIT_UNHEARD: &str = "commit unheard";
/// Recorded by the engine when a process dies between two of its outputs.
pub const DIED_AT_POINT: &str = "died at a point";

/// Recorded by the engine when a sync failed.
pub const SYNC_FAILED: &str = "sync failed";
/// Recorded by the engine when a sync lied.
pub const SYNC_LIED: &str = "sync lied";
/// Recorded by the engine when a read of the disk failed.
pub const READ_FAILED: &str = "read failed";
/// Recorded by the engine when a write found no room.
pub const DISK_WAS_FULL: &str = "disk was full";
/// Recorded by the engine when a commit of unknown outcome turned out to be in the log.
pub const DOUBT_PROVED: &str = "doubtful commit kept";
/// Recorded by the engine when a commit of unknown outcome turned out not to be in the log.
pub const DOUBT_DISPROVED: &str = "doubtful commit gone";
/// Recorded by the event engine when a packet was lost on its way and sent again.
pub const PACKET_LOST: &str = "parcel lost";
/// Recorded by the event engine when an end of a connection was forgotten and the other did not hear of it.
pub const HALF_OPEN: &str = "half-open connection";
/// Recorded by the event engine when an attempt of a customer was sent to a second instance.
pub const ATTEMPT_TWICE: &str = "attempt sent twice";
/// Recorded by the event engine when the bus cut off a peer that did not read.
pub const SLOW_READER_CUT: &str = "slow reader cut off";

/// Recorded by the engine when a backup was made of a store that a bus had open.
pub const BACKUP_MADE: &str = "backup made";
/// Recorded by the engine when a follower has made its backup current after a crash.
pub const FOLLOWER_WENT_ON: &str = "follower went on";
/// Recorded by the engine when a backup ran into an error and was not produced.
pub const BACKUP_FAILED: &str = "backup failed";
/// Recorded by the engine when the machine died in the midst of a backup.
pub const BACKUP_CUT: &str = "backup cut short";
/// Recorded by the engine when a backup still existed after a power cut.
pub const BACKUP_SURVIVED: &str = "backup survived a power cut";

/// Recorded by the engine when a bus found everything that a file of a former schema held.
pub const MIGRATED: &str = "older store brought forward";
/// Recorded by the engine when the machine died while a file of a former schema was brought forward.
pub const MIGRATION_CUT: &str = "migration cut short";
/// Recorded by the engine when the log was read while the disk was full.
pub const READ_WHILE_FULL: &str = "read while the disk was full";

/// Recorded by the engine when a client with an invalid token was refused.
pub const TURNED_AWAY_AT_THE_DOOR: &str = "turned away at the door";
/// Recorded by the full stack when a stranger was told that it had sent an invalid frame or request.
pub const NONSENSE_REFUSED: &str = "nonsense refused";
/// Recorded by the full stack when a stranger who sent an incomplete message was disconnected.
pub const DAWDLER_CUT: &str = "dawdler cut off";

/// Recorded by the engine when the store refused what is damaged.
pub const DAMAGE_REFUSED: &str = "damage refused";
/// Recorded by the engine when a recovered store differs from what had been made durable. That happens only where a
/// disk may lose data. The mark says what the harness knows, not what the system has noticed.
pub const DISK_LOST: &str = "disk lost something";
/// Recorded by the engine when a recovered store answered otherwise than what had been made durable, and not only with
/// a log that was too short.
pub const DAMAGE_SERVED: &str = "damage served";

const ENGINE: &[Mark] = &[
    Mark {
        name: COMMIT_UNHEARD,
        risk: "a commit whose response was lost might be forgotten or repeated",
        needs: Needs::OneOf(&[Family::CommitAnswerLost]),
    },
    Mark {
        name: DIED_AT_POINT,
        risk: "all crashes might have happened between two steps, when nothing is half done",
        needs: Needs::OneOf(&[Family::CrashAtPoint]),
    },
    Mark {
        name: SYNC_FAILED,
        risk: "the store might continue in an unknown state after a failed sync",
        needs: Needs::OneOf(&[Family::FsyncFails]),
    },
    Mark {
        name: SYNC_LIED,
        risk: "a skipped sync that no data depends on proves nothing",
        needs: Needs::OneOf(&[Family::FsyncLies]),
    },
    Mark { name: DAMAGE_REFUSED, risk: "damaged data might be served", needs: Needs::OneOf(&[Family::BitRot]) },
    Mark {
        name: DISK_LOST,
        risk: "a skipped sync that loses no data proves nothing",
        needs: Needs::OneOf(&[Family::FsyncLies]),
    },
    Mark {
        name: READ_FAILED,
        risk: "unreadable data might be treated as missing data",
        needs: Needs::OneOf(&[Family::ReadError]),
    },
    Mark {
        name: DISK_WAS_FULL,
        risk: "a full disk might leave half a commit, or a bus that never recovers",
        needs: Needs::OneOf(&[Family::DiskFull]),
    },
    Mark {
        name: BACKUP_MADE,
        risk: "no backup was made while the bus was in use",
        needs: Needs::OneOf(&[Family::Backup]),
    },
    Mark {
        name: FOLLOWER_WENT_ON,
        risk: "a following backup might never catch up after a crash",
        needs: Needs::OneOf(&[Family::Follower]),
    },
    Mark {
        name: BACKUP_FAILED,
        risk: "a failed backup might be taken for a good one",
        needs: Needs::OneOf(&[Family::Backup]),
    },
    Mark {
        name: BACKUP_CUT,
        risk: "after a power cut, an incomplete backup might be taken for a good one",
        needs: Needs::Rare(&[Family::BackupCutShort]),
    },
    Mark {
        name: BACKUP_SURVIVED,
        risk: "after a power cut, a finished backup might be damaged",
        needs: Needs::OutOfReach("a backup is sent, and its file removed at once"),
    },
    Mark {
        name: MIGRATED,
        risk: "a store with an older schema might lose data, or not start",
        needs: Needs::OneOf(&[Family::MigrationCutShort]),
    },
    Mark {
        name: MIGRATION_CUT,
        risk: "a store might be left between two schemas",
        needs: Needs::OneOf(&[Family::MigrationCutShort]),
    },
    Mark {
        name: READ_WHILE_FULL,
        risk: "a full disk might prevent reads, which need no space",
        needs: Needs::OneOf(&[Family::DiskFull]),
    },
    Mark {
        name: DOUBT_PROVED,
        risk: "an interrupted commit that is in the log might be forgotten or repeated",
        needs: Needs::OneOf(&[Family::PowerCut]),
    },
    Mark {
        name: DOUBT_DISPROVED,
        risk: "all power cuts might have happened between two commits, when nothing is half done",
        needs: Needs::OneOf(&[Family::PowerCut]),
    },
];

/// Marks that a hostile client causes.
const HOSTILE: &[Mark] = &[
    Mark {
        name: TURNED_AWAY_AT_THE_DOOR,
        risk: "an unknown or revoked token might be accepted",
        needs: Needs::OneOf(&[Family::HostileClient]),
    },
    Mark {
        name: NONSENSE_REFUSED,
        risk: "an invalid frame might be accepted, or block the bus",
        needs: Needs::On(Engine::Stack, &[Family::HostileClient]),
    },
    Mark {
        name: DAWDLER_CUT,
        risk: "a client that sends half a frame might hold a connection forever",
        needs: Needs::On(Engine::Stack, &[Family::HostileClient]),
    },
];

/// Marks of faults that only some engines can simulate. In campaigns of other engines their families are unreachable.
const NETWORK: &[Mark] = &[
    Mark {
        name: PACKET_LOST,
        risk: "data sent after a lost packet might overtake it",
        needs: Needs::OneOf(&[Family::PacketLoss]),
    },
    Mark {
        name: HALF_OPEN,
        risk: "a peer that is not told of a lost connection might wait forever",
        needs: Needs::OneOf(&[Family::HalfOpen]),
    },
    Mark {
        name: ATTEMPT_TWICE,
        risk: "a request that arrives twice might take effect twice",
        needs: Needs::OneOf(&[Family::DuplicateAttempt]),
    },
    Mark {
        name: SLOW_READER_CUT,
        risk: "a peer that does not read might fill the memory of the bus",
        needs: Needs::On(Engine::Event, &[Family::HostileClient]),
    },
];

/// The faults that end the bus's process.
const BUS_ENDS: &[Family] = &[
    Family::CrashBus,
    Family::CrashAtPoint,
    Family::CommitAnswerLost,
    Family::CrashLoop,
    Family::GracefulRestart,
    Family::StoreFails,
    Family::PowerCut,
    Family::DirectoryEntryLost,
    Family::FsyncFails,
];

/// The faults that separate an instance from the bus while it holds a delivery, or that lose its answer.
const SEPARATIONS: &[Family] = &[
    Family::CrashBus,
    Family::CrashInstance,
    Family::CrashAtPoint,
    Family::CommitAnswerLost,
    Family::CrashLoop,
    Family::StateDestroyed,
    Family::Partition,
    Family::PartitionOneWay,
    Family::Isolate,
    Family::Reset,
    Family::Pause,
    Family::CompletionLost,
    Family::CompletionLate,
    Family::StoreFails,
    Family::PowerCut,
    Family::DirectoryEntryLost,
    Family::FsyncFails,
];

/// The faults after which an instance may go on with a delivery that the bus has taken from it.
const ZOMBIES: &[Family] =
    &[Family::Pause, Family::Hold, Family::CompletionLate, Family::CompletionLost, Family::PartitionOneWay];

/// All marks.
pub fn marks() -> Vec<Mark> {
    let situations = SITUATIONS.iter().map(|situation| (situation.name, situation.risk));
    let machines = dacapo_core::marks::all().map(|mark| (mark.name, mark.risk));
    let named = situations.chain(machines).map(|(name, risk)| Mark { name, risk, needs: needs::of(name) });
    named.chain(ENGINE.iter().chain(HOSTILE).chain(NETWORK).chain(cluster::ALL).copied()).collect()
}

/// Counts how often each mark was reached.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Reached {
    counts: BTreeMap<String, u64>,
    /// The invariants' judgement of one run. It is here because the published `Outcome` has no other room for it.
    #[serde(skip)]
    pub(crate) invariants: Box<crate::runs::invariants::Judgement>,
}

impl Reached {
    /// Rewrites the messages of the run's further violations, for example to mask secrets.
    pub fn rewrite_violations(&mut self, rewrite: &dyn Fn(&str) -> String) {
        for violation in &mut self.invariants.others {
            violation.message = rewrite(&violation.message);
        }
    }

    /// Counts the record if it is a mark.
    pub(crate) fn observe(&mut self, record: &Record) {
        if let What::Mark { name } = &record.what {
            self.increment(name, 1);
        }
    }

    /// Adds the situations that the properties counted.
    pub(crate) fn add_situations(&mut self, judged: &[Judged]) {
        for (name, count) in judged.iter().flat_map(|judged| &judged.sometimes) {
            self.increment(name, *count);
        }
    }

    pub(crate) fn increment(&mut self, name: &str, count: u64) {
        match self.counts.get_mut(name) {
            Some(counted) => *counted += count,
            None => drop(self.counts.insert(name.to_owned(), count)),
        }
    }

    /// Adds another run's counts.
    pub(crate) fn add(&mut self, other: &Self) {
        for (name, count) in &other.counts {
            self.increment(name, *count);
        }
    }

    /// How often a mark was reached.
    pub fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or_default()
    }

    /// The name and count of every mark that has an entry, even a count of 0, sorted by name.
    pub fn counts(&self) -> impl Iterator<Item = (&str, u64)> {
        self.counts.iter().map(|(name, count)| (name.as_str(), *count))
    }

    /// The marks that a campaign of this reach should have reached, and has not.
    pub fn missed(&self, reach: &Reach) -> Vec<Mark> {
        marks().into_iter().filter(|mark| reach.meets(mark.needs) && self.count(mark.name) == 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_out_of_reach_is_not_missed() {
        let names = |reached: &Reached, families: &[Family], scenario: &str| -> Vec<&str> {
            let families = families.iter().copied().collect();
            let reach = Reach { families, engines: Engines::Both, scenario: scenario.to_owned(), seeds: Some(100) };
            reached.missed(&reach).into_iter().map(|mark| mark.name).collect()
        };
        let mut reached = Reached::default();
        assert!(!names(&reached, &[], "bank").contains(&"lane parked"));
        assert!(names(&reached, &[Family::PoisonEvent], "bank").contains(&"lane parked"));
        assert!(names(&reached, &[Family::PoisonEvent], "bank").contains(&"skipped"));
        assert!(!names(&reached, &[Family::PoisonEvent], "seats").contains(&"skipped"));
        assert!(names(&reached, &[], "bank").contains(&"conflict"));
        assert!(!names(&reached, Family::ALL, "bank").contains(&"completion_rejected"));
        reached.increment("conflict", 1);
        assert!(!names(&reached, &[], "bank").contains(&"conflict"));
    }

    #[test]
    fn what_needs_an_engine_is_missed_by_that_engine_alone() {
        let scenario = || "bank".to_owned();
        let reach = |engines| Reach { families: BTreeSet::new(), engines, scenario: scenario(), seeds: Some(100) };
        let needs = Needs::On(Engine::Event, &[]);
        assert!(reach(Engines::Both).meets(needs) && reach(Engines::Event).meets(needs));
        assert!(!reach(Engines::Turmoil).meets(needs));
    }

    #[test]
    fn a_rare_mark_is_missed_by_long_campaigns_alone() {
        let families = BTreeSet::from([Family::CrashLoop]);
        let (engines, scenario) = (Engines::Both, "bank");
        let reach = |seeds| Reach { families: families.clone(), engines, scenario: scenario.to_owned(), seeds };
        let needs = Needs::Rare(&[Family::CrashLoop]);
        assert!(!reach(Some(100)).meets(needs));
        assert!(reach(Some(SEEDS_FOR_RARE)).meets(needs) && reach(None).meets(needs));
        assert!(!reach(None).meets(Needs::Rare(&[Family::PoisonEvent])));
    }

    #[test]
    fn no_two_marks_share_a_name() {
        let names: Vec<&str> = marks().iter().map(|mark| mark.name).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len(), "{names:?}");
    }

    #[test]
    fn whatever_needs_something_is_a_mark() {
        let known: BTreeSet<&str> = marks().iter().map(|mark| mark.name).collect();
        let source = include_str!("marks/needs.rs");
        let by_name = source.split("match mark {").nth(1).expect("the table is there");
        let named = by_name.lines().filter(|line| line.contains("=>") || line.trim_start().starts_with('|'));
        let quoted = named.flat_map(|line| line.split("=>").next().unwrap_or_default().split('"').skip(1).step_by(2));
        let mut count = 0;
        for name in quoted {
            assert!(known.contains(name), "{name:?} is no mark");
            count += 1;
        }
        assert!(count > 20, "{count} were looked at");
    }
}
