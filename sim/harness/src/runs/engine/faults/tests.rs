//! Faults that overlap, and faults that begin at points.

use super::*;
use crate::plans::fault::Family;

fn fault(id: u32, us: u64, duration_us: u64, what: Harm) -> Fault {
    Fault { id, family: Family::Partition, trigger: Trigger::At { us }, duration_us, what }
}

#[test]
fn the_end_of_one_fault_never_ends_another() {
    let (bus, one) = (NodeName::of("bus"), NodeName::of("accounts-0"));
    let partition = Harm::Partition { a: vec![bus.clone()], b: vec![one.clone()] };
    let hold = Harm::Hold { a: bus.clone(), b: one.clone() };
    let faults = [
        fault(1, 0, 100, partition.clone()),
        fault(2, 50, 100, partition),
        fault(3, 0, 300, hold),
        fault(4, 0, 120, Harm::Isolate { host: one.clone() }),
    ];
    let mut table = FaultTable::new(Chance::new(1, None), &faults);
    assert_eq!(table.begin_due(0), vec![1, 3, 4]);
    assert_eq!(table.link_state(&bus, &one), LinkState::Cut);
    table.begin_due(50);
    assert_eq!(table.end_due(100), vec![1]);
    assert_eq!(table.link_state(&bus, &one), LinkState::Cut, "the second partition and the isolation go on");
    assert_eq!(table.end_due(120), vec![4]);
    assert_eq!(table.link_state(&one, &bus), LinkState::Cut, "the second partition goes on");
    assert_eq!(table.end_due(150), vec![2]);
    assert_eq!(table.link_state(&bus, &one), LinkState::Held);
    assert_eq!(table.heal(1_000), (vec![3], vec![]));
    assert_eq!(table.link_state(&bus, &one), LinkState::Open);
}

#[test]
fn a_point_counts_for_its_host_name_and_identity_alone() {
    let bus = NodeName::of("bus");
    let trigger = Trigger::On { host: bus.clone(), point: "commit".to_owned(), identity: None, nth: 2 };
    let what = Harm::Crash { host: bus.clone(), silent: false };
    let mut table = FaultTable::new(
        Chance::new(1, None),
        &[Fault { id: 7, family: Family::CrashAtPoint, trigger, duration_us: 10, what }],
    );
    let commit = |n| Point { name: "commit", identity: Identity::Sequence(n) };
    assert!(table.reach_times(&NodeName::of("accounts-0"), commit(1), 1, 5).is_empty());
    assert!(table.reach_times(&bus, commit(1), 1, 5).is_empty());
    assert_eq!(table.reach_times(&bus, commit(2), 1, 6), vec![7]);
    assert!(table.reach_times(&bus, commit(3), 1, 7).is_empty(), "it begins once");
    assert_eq!(table.down(&bus, 7), Some(Down::Killed));
    assert_eq!(table.end_due(16), vec![7]);
    assert_eq!(table.down(&bus, 16), None);
}

#[test]
fn what_never_began_is_reported() {
    let trigger = Trigger::On { host: NodeName::of("bus"), point: "commit".to_owned(), identity: None, nth: 2 };
    let what = Harm::SlowStore { extra_us: 1 };
    let mut table = FaultTable::new(
        Chance::new(1, None),
        &[Fault { id: 7, family: Family::SlowStore, trigger, duration_us: 10, what }],
    );
    assert_eq!(table.heal(1_000), (vec![], vec![7]));
}

#[test]
fn what_meets_a_completion_depends_on_its_event_and_not_on_its_place_in_the_log() {
    let host = NodeName::of("mirrors-0");
    let what = Harm::CompletionLost { host: host.clone(), share_permille: 500 };
    let faults = [fault(1, 0, 100, what)];
    let table = |ids: &[&str]| {
        let mut table = FaultTable::new(Chance::new(1, None), &faults);
        table.begin_due(0);
        table.observe(&identity::tests::commit(1, 1, ids));
        table
    };
    let ids = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let (whole, without) = (table(&ids), table(&ids[1..]));
    let met = |table: &FaultTable, position| {
        let delivery = Identity::Delivery(dacapo_core::Position(position), 1);
        table.completing(&host, &ServiceName::of("mirrors"), delivery)
    };
    let of_whole: Vec<_> = (2..=8).map(|position| met(&whole, position)).collect();
    let of_rest: Vec<_> = (1..=7).map(|position| met(&without, position)).collect();
    assert_eq!(of_whole, of_rest);
    assert!(of_whole.contains(&None) && of_whole.contains(&Some(Completing::Lost)), "{of_whole:?}");
}

#[test]
fn only_a_marked_plan_sets_wall_clocks_right_and_never_after_a_planned_fault() {
    let bus = NodeName::of("bus");
    for (recovers, id, wrong_us) in [(true, 1, 0), (false, 1, 57), (true, u32::MAX, 57)] {
        let step = Harm::ClockStep { host: bus.clone(), wall_us: 50, monotonic_us: 7 };
        let mut table = FaultTable::new(Chance::new(1, None), &[fault(id, 0, 10, step)]);
        table.wall_clocks.recovers = recovers;
        table.begin_due(0);
        table.end_due(10);
        assert_eq!(table.clocks(&bus, 20).wall_us, 50);
        table.heal(30);
        let off = table.clocks(&bus, 40);
        assert_eq!((off.monotonic_us, off.monotonic_us + off.wall_us), (7, wrong_us));
    }
}
