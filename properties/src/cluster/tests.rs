//! For each promise, runs that keep it and runs that break it.

use std::sync::Arc;

use dacapo_core::{
    NodeName, Position, Term,
    trace::{InCluster, What, WriteKind},
};

use super::{
    loss_halts_the_buses::LossHaltsTheBuses, one_bus_writes::OneBusWrites,
    shown_survives_failover::ShownSurvivesFailover, takeover_is_timely::TakeoverIsTimely,
};
use crate::testing::{Run, event};

fn wrote(number: u64, kind: WriteKind, term: u64) -> What {
    What::Cluster(InCluster::Wrote { number, kind, term: Term(term) })
}

fn failed_over(kept: u64, lost: u64) -> What {
    What::Cluster(InCluster::FailedOver { kept, lost, position: Position::ZERO })
}

/// `other` leads, and `bus` could.
fn led() -> Run {
    let mut run = Run::new();
    run.push("bus", What::Cluster(InCluster::Unhindered {}));
    run.push("other", wrote(1, WriteKind::Takeover, 1));
    run
}

#[test]
fn a_term_that_is_handed_out_twice_belongs_to_the_second_bus() {
    let mut run = led();
    run.push("database", failed_over(0, 1));
    run.push("bus", wrote(2, WriteKind::Takeover, 1));
    run.push("bus", wrote(3, WriteKind::Commit, 1));
    run.holds(OneBusWrites::default());
    run.push("other", wrote(4, WriteKind::Commit, 1));
    run.fails(OneBusWrites::default(), "after a takeover of bus in term 1");
}

#[test]
fn a_reader_gets_the_replicated_log_and_no_other() {
    let read = |id: &str, at_least: u64, end: u64| {
        let mut run = led();
        run.commit_events([event("a", "acc-1", 1, 1)]);
        let (bus, events) = (NodeName::of("bus"), vec![Arc::new(event(id, "acc-1", 1, 1))]);
        let (after, at_least, end) = (Position::ZERO, Position(at_least), Position(end));
        run.push("reader", What::Cluster(InCluster::Read { bus, asked: 0, after, at_least, events, end }));
        run
    };
    read("a", 1, 2).fails(ShownSurvivesFailover::default(), "replicated only up to 1");
    read("b", 1, 1).fails(ShownSurvivesFailover::default(), "event b for position 1");
    read("a", 2, 1).fails(ShownSurvivesFailover::default(), "had seen 2");
    let mut run = read("a", 1, 1);
    run.holds(ShownSurvivesFailover::default());
    run.push("database", failed_over(0, 0));
    run.fails(ShownSurvivesFailover::default(), "had been shown");
}

#[test]
fn a_witness_halts_the_buses_and_only_after_a_loss() {
    let after = |lost: u64, wait_ms: u64, node: &str, kind: WriteKind| {
        let mut run = led();
        run.push("bus", wrote(2, WriteKind::Takeover, 2));
        run.push("bus", What::Cluster(InCluster::Acknowledged { number: 2 }));
        run.push("database", failed_over(2 - lost, lost));
        run.wait_ms(wait_ms);
        run.push(node, wrote(3, kind, 1));
        run
    };
    after(1, 100, "bus", WriteKind::Halt).holds(LossHaltsTheBuses::default());
    after(0, 100, "bus", WriteKind::Halt).fails(LossHaltsTheBuses::default(), "has lost nothing");
    after(1, 100, "bus", WriteKind::Takeover).fails(LossHaltsTheBuses::default(), "wrote a takeover");
    after(1, 1_100, "other", WriteKind::Beat).fails(LossHaltsTheBuses::default(), "has not halted");
}

#[test]
fn a_takeover_counts_when_the_bus_has_recovered() {
    let after = |last: WriteKind, recovery_ms: u64| {
        let mut run = led();
        run.wait_ms(1_400);
        run.push("other", wrote(2, last, 1));
        run.push("bus", wrote(3, WriteKind::Takeover, 2));
        run.wait_ms(recovery_ms);
        run.recovered(2, 0);
        run
    };
    after(WriteKind::Beat, 1_400).holds(TakeoverIsTimely::default());
    after(WriteKind::Beat, 1_600).fails(TakeoverIsTimely::default(), "within 1.5s");
    after(WriteKind::Handover, 200).holds(TakeoverIsTimely::default());
    after(WriteKind::Handover, 400).fails(TakeoverIsTimely::default(), "within 300ms");
}
