//! Generating the faults of a cluster.
//!
//! What breaks a cluster is a second fault during a takeover or a failover. So half of the faults gather around two
//! moments of the run, which all kinds share.

use super::{buses, database};
use crate::{
    basics::{
        cast::{self, Cast},
        draw::{Stream, stateless_between},
    },
    plans::fault::{Family, Harm, Trigger},
};

const MS: u64 = 1_000;

/// Draws one fault for a run that lasts `run_us`: when it begins, how long it lasts, and what it does.
pub(crate) fn draw(family: Family, seed: u64, stream: &mut Stream, cast: &Cast, run_us: u64) -> (Trigger, u64, Harm) {
    let (first, last) = (run_us / 50, run_us / 10 * 7);
    let us = if stream.chance(500) {
        // One of the two shared moments, and up to 1.5 s after it.
        let moment = stream.between(0, 1);
        stateless_between(seed, "moment of many faults", &moment, first, last) + ms(stream, 0, 1_500)
    } else {
        stream.between(first, last)
    };
    // The range includes durations both below and above the lease and the deadline of a call.
    let lasts_us = ms(stream, 100, 3_000);
    let (lasts_us, harm) = match family {
        Family::Cluster => return (Trigger::At { us: 0 }, run_us, Harm::Cluster {}),
        Family::AsynchronousReplica => return (Trigger::At { us: 0 }, lasts_us / 3, Harm::AsynchronousReplica {}),
        Family::LeaderDown => (lasts_us, leader_down(stream)),
        Family::LeaderCut => (lasts_us, leader_cut(stream, cast)),
        Family::BusesDown => (lasts_us, buses_down(stream, lasts_us)),
        Family::WritesLate => {
            // Half of them race the takeover that they cause.
            let delay_us = if stream.chance(500) { ms(stream, 950, 1_200) } else { ms(stream, 100, 4_000) };
            (lasts_us, Harm::WritesLate { share_permille: *stream.pick(&[100, 300, 1_000]), delay_us })
        }
        Family::DatabaseAnswersLost => {
            (lasts_us / 2, Harm::DatabaseAnswersLost { share_permille: *stream.pick(&[20, 100, 500]) })
        }
        Family::ReplicaDown => (lasts_us, Harm::ReplicaDown {}),
        Family::ReplicaLags => (lasts_us, Harm::ReplicaLags {}),
        Family::WaitCancelled => (lasts_us / 3, Harm::WaitCancelled { warned: stream.chance(500) }),
        Family::DatabaseRestart => {
            let (after_us, down_us) = (ms(stream, 0, 300), ms(stream, 1, 300));
            (after_us + down_us + lasts_us / 3, Harm::DatabaseRestart { after_us, down_us })
        }
        Family::Failover => {
            let (after_us, silent) = (ms(stream, 0, 400), stream.chance(300));
            let lingers_us = if stream.chance(300) { ms(stream, 100, 3_000) } else { 0 };
            // The replica's clock is off by up to 10 s, in either direction.
            let clock_us = ms(stream, 0, 20_000) as i64 - 10_000_000;
            (after_us + lasts_us / 3, Harm::Failover { after_us, silent, lingers_us, clock_us })
        }
        Family::LossyFailover => {
            // Behind a proxy, a leader may reach the new primary without having seen any error.
            let down_us = if stream.chance(500) { 0 } else { ms(stream, 1, 500) };
            (lasts_us + down_us, Harm::LossyFailover { after_us: lasts_us })
        }
        _ => unreachable!("{family} is no fault of a cluster"),
    };
    (Trigger::At { us: us / MS * MS }, lasts_us, harm)
}

fn ms(stream: &mut Stream, low: u64, high: u64) -> u64 {
    stream.between(low, high) * MS
}

fn leader_down(stream: &mut Stream) -> Harm {
    let host = cast::bus();
    match stream.between(0, 3) {
        0 => Harm::Crash { host, silent: stream.chance(500) },
        1 => Harm::Leave { host },
        _ => Harm::Pause { host },
    }
}

fn leader_cut(stream: &mut Stream, cast: &Cast) -> Harm {
    let leader = vec![cast::bus()];
    match stream.between(0, 4) {
        0 => Harm::Partition { a: leader, b: vec![database()] },
        1 => Harm::PartitionOneWay { from: vec![database()], to: leader },
        2 => Harm::Hold { a: cast::bus(), b: database() },
        3 => Harm::Partition { a: leader, b: cast.instances() },
        _ => Harm::Isolate { host: cast::bus() },
    }
}

fn buses_down(stream: &mut Stream, lasts_us: u64) -> Harm {
    let host = stream.pick(&buses()).clone();
    let hosts = buses().into_iter().filter(|bus| *bus == host || stream.chance(500)).collect();
    match stream.between(0, 3) {
        0 => Harm::CrashSeveral { hosts, silent: stream.chance(500) },
        1 => Harm::Partition { a: hosts, b: vec![database()] },
        2 => Harm::RollingRestart { hosts: buses().into(), each_us: lasts_us.div_ceil(3) },
        _ => Harm::Pause { host },
    }
}
