//! Draws the runs in which a cluster is split: its members are cut off from each other, or paused, while clients reach them.
//!
//! * Faults follow each other, with time between them in which the cluster heals.
//! * The leader is unknown, so each member gets its turn. The cluster's timers are unknown, so lengths vary widely.
//! * A run grows to hold one round of faults, and its work is spread over all of it. A run of fixed length gets what fits.

use dacapo_core::NodeName;
use dacapo_harness::{
    Family, Fault, Harm, Plan, Profile, Trigger, basics::draw::Stream, plans::fault::points::Message,
};
use dacapo_properties::Scenario;

use super::{MS, OPERATIONS, hosts::FaultTargets, style::nth_split};

pub(super) const KINDS: [Family; 3] = [Family::Partition, Family::PartitionOneWay, Family::Pause];

/// The ranges of lengths, all equally likely. Elections, leases and sessions mostly take 1 to 30 s.
const LENGTHS_MS: [(u64, u64); 5] = [(200, 2_000), (2_000, 8_000), (6_000, 16_000), (12_000, 30_000), (30_000, 60_000)];

/// The time before the first fault, and after each.
const BEFORE_MS: (u64, u64) = (300, 3_000);
const BETWEEN_MS: (u64, u64) = (1_000, 8_000);

/// A lengthened run continues for this long after its last fault, so that the healed cluster has work too.
const AFTER_MS: u64 = 8_000;

/// The faults of a lengthened run are over by then. An idle cluster costs real time.
const LATEST_MS: u64 = 120_000;

/// The clients of a lengthened run do at most this many times their usual number of operations.
const WORK_FACTOR_MAX: u64 = 4;

/// The ids of a kind span 100 numbers. These faults take the last of them.
const FIRST_ID: u32 = 70;
const FAULTS_MAX: usize = 30;

/// An operation that takes a lock, reads and writes has about this many responses.
const RESPONSES_MAX: u64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// One member reaches no other.
    Alone,
    /// The largest minority is cut off, or one half.
    Minority,
    /// Two sides are cut from each other, and one member reaches both.
    Bridge,
    /// The messages of one member do not reach the others, or theirs do not reach it.
    OneWay,
    PausedMember,
    PausedClient,
}

impl Shape {
    const fn family(self) -> Family {
        match self {
            Self::Alone | Self::Minority | Self::Bridge => Family::Partition,
            Self::OneWay => Family::PartitionOneWay,
            Self::PausedMember | Self::PausedClient => Family::Pause,
        }
    }
}

/// Whether a drawn fault is one of this module's.
pub(super) fn is_split(fault: &Fault) -> bool {
    KINDS.contains(&fault.family) && fault.id / 100 == fault.family as u32 && fault.id % 100 >= FIRST_ID
}

/// Draws faults of these kinds for one of the clusters. If the plan may be lengthened, it gets the time that they need.
pub(super) fn draw(plan: &mut Plan, cast: &FaultTargets, kinds: &[Family], may_lengthen: bool) -> Vec<Fault> {
    let mut stream = Stream::new(plan.seed, "splits");
    let members = stream.pick(&cast.clusters).clone();
    let mut splits = Splits { stream, cast, members, faults: Vec::new() };
    let run_ms = plan.settings.duration_us / MS;
    // In a run of fixed length, faults begin within its first sixth, and are over before its last tenth.
    let latest_ms = if may_lengthen { LATEST_MS } else { run_ms / 10 * 9 };
    // Few faults have to cover a very long run.
    let between_max_ms = (latest_ms / 4).min(BETWEEN_MS.1).max(latest_ms / FAULTS_MAX as u64 * 2);
    let mut at_ms = splits.stream.between(BEFORE_MS.0, BEFORE_MS.1).min(latest_ms / 6);
    let round = splits.round(nth_split(plan.seed).unwrap_or_default(), kinds);
    let count = if may_lengthen { round.len().min(FAULTS_MAX) } else { FAULTS_MAX };
    for shape in round.into_iter().cycle().take(count) {
        if at_ms >= latest_ms {
            break;
        }
        let (least_ms, most_ms) = *splits.stream.pick(&LENGTHS_MS);
        let length_ms = splits.stream.between(least_ms, most_ms).min(latest_ms - at_ms);
        splits.add(shape, at_ms * MS, length_ms * MS);
        at_ms += length_ms;
        if may_lengthen {
            plan.settings.duration_us = run_ms.max(at_ms + AFTER_MS) * MS;
        }
        at_ms += splits.stream.between(BETWEEN_MS.0.min(between_max_ms), between_max_ms);
    }
    splits.faults
}

/// Draws the requests of customers for all the time of a lengthened run. Its clients get more to do, unless the user has said how much.
pub(super) fn spread_work(plan: &mut Plan, scenario: &dyn Scenario, profile: &Profile) -> Result<(), String> {
    let run_us = plan.settings.duration_us;
    if run_us == profile.duration_us {
        return Ok(());
    }
    let is_count_set = profile.name.contains(OPERATIONS) || profile.operations != Profile::swarm().operations;
    if !is_count_set {
        for operations in plan.details.clients.values_mut() {
            *operations *= (run_us / profile.duration_us).min(WORK_FACTOR_MAX);
        }
    }
    let mut stream = Stream::new(plan.seed, "workload");
    let drawn = scenario.workload(&mut stream, profile.customers, profile.operations, run_us)?;
    plan.operations = drawn.operations;
    plan.details.actions = drawn.actions;
    Ok(())
}

struct Splits<'a> {
    stream: Stream,
    cast: &'a FaultTargets,
    /// The first is the one whose turn it is.
    members: Vec<NodeName>,
    faults: Vec<Fault>,
}

impl Splits<'_> {
    /// The shapes of a run's faults, in order. Seeds rotate through the rounds, so that a short campaign has each shape.
    fn round(&mut self, nth: u64, kinds: &[Family]) -> Vec<Shape> {
        use Shape::{Alone, Bridge, Minority, OneWay, PausedClient, PausedMember};
        let mut rounds = vec![
            vec![Minority, Bridge, OneWay, PausedMember],
            vec![Alone; self.members.len()],
            vec![PausedClient, PausedClient, PausedClient, PausedMember],
        ];
        for round in &mut rounds {
            round.retain(|shape| kinds.contains(&shape.family()));
        }
        rounds.retain(|round| !round.is_empty());
        if rounds.is_empty() {
            return Vec::new();
        }
        let mut round = rounds.swap_remove((nth % rounds.len() as u64) as usize);
        shuffle(&mut round, &mut self.stream);
        shuffle(&mut self.members, &mut self.stream);
        round
    }

    fn add(&mut self, shape: Shape, at_us: u64, duration_us: u64) {
        let (members, half) = (self.members.clone(), self.members.len() / 2);
        let (one, others) = (members[..1].to_vec(), members[1..].to_vec());
        let mut trigger = Trigger::At { us: at_us };
        let clients = self.clients();
        let what = match shape {
            Shape::Bridge if members.len() > 2 => {
                Harm::Partition { a: members[..half].to_vec(), b: members[half + 1..].to_vec() }
            }
            Shape::Alone | Shape::Bridge => Harm::Partition { a: one, b: others },
            Shape::Minority => Harm::Partition { a: members[..half].to_vec(), b: members[half..].to_vec() },
            Shape::OneWay if self.stream.chance(500) => Harm::PartitionOneWay { from: one, to: others },
            Shape::OneWay => Harm::PartitionOneWay { from: others, to: one },
            Shape::PausedClient if !clients.is_empty() => {
                let client = self.stream.pick(&clients).clone();
                // A pause matters in the middle of an operation, and a client is mostly idle.
                let point = Message { to: client.clone(), after_us: at_us }.to_string();
                let nth = self.stream.between(1, RESPONSES_MAX);
                trigger = Trigger::On { host: members[0].clone(), point, identity: None, nth };
                Harm::Pause { host: client }
            }
            Shape::PausedClient | Shape::PausedMember => Harm::Pause { host: members[0].clone() },
        };
        self.push(shape.family(), trigger.clone(), duration_us, what.clone());
        // The client may talk to any member.
        if let Trigger::On { point, nth, .. } = trigger {
            for host in members.into_iter().skip(1) {
                let trigger = Trigger::On { host, point: point.clone(), identity: None, nth };
                self.push(shape.family(), trigger, duration_us, what.clone());
            }
        }
        self.members.rotate_left(1);
    }

    /// The clients of the run, and the servers that call the cluster.
    fn clients(&self) -> Vec<NodeName> {
        let mut clients = self.cast.clients.clone();
        for link in self.cast.inner_links.iter().filter(|link| self.members.contains(&link.server)) {
            if !self.members.contains(&link.caller) && !clients.contains(&link.caller) {
                clients.push(link.caller.clone());
            }
        }
        clients
    }

    fn push(&mut self, family: Family, trigger: Trigger, duration_us: u64, what: Harm) {
        if self.faults.len() < FAULTS_MAX {
            let id = family as u32 * 100 + FIRST_ID + self.faults.len() as u32;
            self.faults.push(Fault { id, family, trigger, duration_us, what });
        }
    }
}

fn shuffle<T>(items: &mut [T], stream: &mut Stream) {
    for last in (1..items.len()).rev() {
        items.swap(last, stream.between(0, last as u64) as usize);
    }
}
