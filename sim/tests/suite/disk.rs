//! What a run does when its disk is in trouble: each fault of the disk as a story.

use std::thread;

use dacapo_core::{NodeName, trace::What};
use dacapo_harness::{
    End, Engine, Family, Fault, Harm, Outcome, Plan, Profile, Trigger,
    plans::{
        fault::points,
        plan::{Expects, StoreKind, Survivors},
    },
    runs::marks,
};

use crate::support::{Flaw, Tally, at, carry_out, on, plan_with, short};

/// A plan on a disk with these faults alone.
fn plan(seed: u64, faults: Vec<(Trigger, u64, Harm)>) -> Plan {
    let mut plan = plan_with(seed, Family::PowerCut, faults);
    plan.settings.survivors = Survivors::All;
    plan.settings.store = StoreKind::Disk;
    plan
}

fn power_cut(entries_lost_permille: u32) -> Harm {
    Harm::PowerCut { host: NodeName::of("bus"), written_permille: 375, torn_permille: 250, entries_lost_permille }
}

/// Carries it out on the event engine; nothing may be lost.
fn survives(plan: &Plan) -> Outcome {
    let outcome = carry_out(plan, Engine::Event);
    assert!(outcome.passed(), "seed {}: {:?} {:#?}", plan.seed, outcome.end, outcome.violation);
    assert_eq!(outcome.operations_succeeded, 23, "twenty additions and three looks");
    assert_eq!(outcome.noticed, None);
    outcome
}

fn recoveries(outcome: &Outcome) -> usize {
    outcome.records.iter().filter(|record| matches!(record.what, What::Recovered { .. })).count()
}

/// Whether a bus committed anything after a failed commit and before it recovered. The failed one itself may turn out
/// to be there.
fn goes_on_after_a_failed_commit(outcome: &Outcome) -> bool {
    let mut failed = None;
    for record in &outcome.records {
        match &record.what {
            What::CommitFailed { sequence, .. } => failed = Some(*sequence),
            What::Recovered { .. } => failed = None,
            What::CommitDurable { commit } if failed.is_some_and(|failed| failed != commit.sequence) => return true,
            _ => {}
        }
    }
    false
}

#[test]
fn a_run_is_the_same_on_every_store() {
    for engine in [Engine::Event, Engine::Stack] {
        let of = |store| {
            let mut plan = plan(3, vec![]);
            plan.settings.store = store;
            carry_out(&plan, engine).fingerprint
        };
        assert_eq!(of(StoreKind::Disk), of(StoreKind::Memory), "{engine:?}");
        assert_eq!(of(StoreKind::Disk), of(StoreKind::Sqlite), "{engine:?}");
    }
}

#[test]
fn a_power_cut_in_the_midst_of_any_write_or_sync_loses_nothing() {
    let (mut kept, mut gone) = (0, 0);
    for nth in (1..160).step_by(dacapo_testkit::repeats(5, 1)) {
        for point in [points::DISK_WRITE, points::DISK_SYNC] {
            let outcome = survives(&plan(nth, vec![(on(point, nth), 200_000, power_cut(500))]));
            kept += outcome.reached.count(marks::DOUBT_PROVED);
            gone += outcome.reached.count(marks::DOUBT_DISPROVED);
        }
    }
    assert!(kept > 0 && gone > 0, "commits were cut off in the middle, and came out both ways: {kept}, {gone}");
}

#[test]
fn a_process_killed_in_the_midst_of_a_write_leaves_a_store_that_recovers() {
    for nth in (1..40).step_by(dacapo_testkit::repeats(3, 1)) {
        let killed = Harm::Crash { host: NodeName::of("bus"), silent: false };
        survives(&plan(nth, vec![(on(points::DISK_WRITE, nth * 4), 100_000, killed)]));
    }
}

#[test]
fn a_power_cut_that_takes_every_unsynced_directory_entry_loses_nothing() {
    for seed in (1..20).step_by(dacapo_testkit::repeats(3, 1)) {
        let faults =
            vec![(at(seed * 150), 100_000, power_cut(1_000)), (at(seed * 150 + 600), 50_000, power_cut(1_000))];
        assert!(recoveries(&survives(&plan(seed, faults))) >= 2);
    }
}

#[test]
fn a_sync_that_fails_stops_the_bus_which_recovers_and_loses_nothing() {
    let mut failed = 0;
    for seed in 1..20 {
        let faults =
            vec![(at(500), 800_000, Harm::FsyncFails { share_permille: 300 }), (at(1_500), 100_000, power_cut(500))];
        let outcome = survives(&plan(seed, faults));
        failed += outcome.reached.count(marks::SYNC_FAILED);
        assert!(!goes_on_after_a_failed_commit(&outcome), "seed {seed}");
        if seed >= dacapo_testkit::repeats(6, 19) && failed > 20 {
            break;
        }
    }
    assert!(failed > 20, "{failed}");
}

#[test]
fn what_cannot_be_read_is_never_taken_for_what_is_not_there() {
    let mut failed = 0;
    for seed in 1..20 {
        let crash = Harm::Crash { host: NodeName::of("bus"), silent: false };
        let faults = vec![(at(300), 2_000_000, Harm::ReadError { share_permille: 200 }), (at(600), 10_000, crash)];
        failed += survives(&plan(seed, faults)).reached.count(marks::READ_FAILED);
        if seed >= dacapo_testkit::repeats(6, 19) && failed > 20 {
            break;
        }
    }
    assert!(failed > 20, "{failed}");
}

#[test]
fn a_bus_on_a_full_disk_serves_again_once_there_is_room() {
    let mut full = 0;
    for seed in 1..20 {
        let faults = vec![(at(400), 1_500_000, Harm::DiskFull { room_bytes: 4_096 * (seed % 4) })];
        full += survives(&plan(seed, faults)).reached.count(marks::DISK_WAS_FULL);
        if seed >= dacapo_testkit::repeats(6, 19) && full > 20 {
            break;
        }
    }
    assert!(full > 20, "{full}");
}

#[test]
fn a_slow_disk_makes_the_run_slower_and_nothing_else() {
    let slow = Harm::SlowDisk { write_us: 300, sync_us: 20_000, stalls_permille: 100, stall_us: 400_000 };
    let (calm, slow) = (survives(&plan(4, vec![])), survives(&plan(4, vec![(at(0), 4_000_000, slow)])));
    assert_ne!(calm.fingerprint, slow.fingerprint);
    assert_eq!(recoveries(&slow), 1);
}

#[test]
fn a_disk_that_lies_is_found_out_or_has_lost_nothing() {
    let (mut noticed, mut lost) = (0, 0);
    // Of two runs out of three the store is damaged rather than short, and is refused before it can be seen that it is.
    for seed in 1..80 {
        let faults =
            vec![(at(0), 4_000_000, Harm::FsyncLies { share_permille: 1_000 }), (at(1_500), 100_000, power_cut(500))];
        let plan = plan(seed, faults);
        assert_eq!(plan.expects(), Expects::Detection);
        let outcome = carry_out(&plan, Engine::Event);
        assert_eq!(outcome.end, End::Passed, "seed {seed}: {:#?}", outcome.violation);
        noticed += usize::from(outcome.noticed.is_some());
        lost += usize::from(outcome.reached.count(marks::DISK_LOST) > 0);
    }
    assert!(lost > 10 && noticed > 70, "{lost} lost something, {noticed} were noticed");
}

/// What is noticed if syncs lie from this moment on, and a power cut then takes all that was written since.
fn noticed_after_lies(mut planned: Plan, from_us: u64) -> String {
    let host = NodeName::of("bus");
    let cut = Harm::PowerCut { host, written_permille: 0, torn_permille: 0, entries_lost_permille: 0 };
    let lies = (Trigger::At { us: from_us }, 1_000_000, Harm::FsyncLies { share_permille: 1_000 });
    let faults = planned.faults.drain(..).map(|fault| (fault.trigger, fault.duration_us, fault.what));
    planned.faults =
        plan(1, faults.chain([lies, (Trigger::At { us: from_us + 900_000 }, 100_000, cut)]).collect()).faults;
    let outcome = carry_out(&planned, Engine::Event);
    assert_eq!(outcome.end, End::Passed, "{:#?}", outcome.violation);
    outcome.noticed.unwrap_or_default()
}

#[test]
fn a_disk_that_loses_only_completions_is_found_out() {
    let mut plan = plan(1, vec![]);
    plan.operations.truncate(1);
    // The commit behind the last one with an event holds nothing but that event's completion.
    let has_events = |what: &What| matches!(what, What::CommitDurable { commit } if !commit.events.is_empty());
    let last = carry_out(&plan, Engine::Event).records.into_iter().rfind(|record| has_events(&record.what));
    let noticed = noticed_after_lies(plan, last.expect("something is added").at.0 + 1);
    assert!(noticed.contains("completions, but had made"), "{noticed}");
}

#[test]
fn a_disk_that_loses_only_a_term_is_found_out() {
    // The bus has nothing to do, so the term is all that it writes after this restart.
    let restart = (at(1_100), 10_000, Harm::Crash { host: NodeName::of("bus"), silent: false });
    let noticed = noticed_after_lies(Plan { operations: Vec::new(), ..plan(1, vec![restart]) }, 1_000_000);
    assert!(noticed.contains("the store gives out term"), "{noticed}");
}

#[test]
fn bits_that_rot_are_refused_and_never_served() {
    let mut refused = 0;
    for seed in 1..30 {
        let crash = Harm::Crash { host: NodeName::of("bus"), silent: false };
        let faults = vec![(at(1_400), 100_000, crash), (at(1_450), 1_000, Harm::BitRot { bits: 32 })];
        let outcome = carry_out(&plan(seed, faults), Engine::Event);
        assert_eq!(outcome.end, End::Passed, "seed {seed}: {:#?}", outcome.violation);
        refused += usize::from(outcome.noticed.is_some());
        if seed >= dacapo_testkit::repeats(12, 29) && refused > 10 {
            break;
        }
    }
    assert!(refused > 10, "{refused}");
}

#[test]
fn a_plan_with_disk_faults_is_the_same_twice_and_beside_others() {
    let profile = Profile { disk_permille: 1_000, ..Profile { name: "disk".to_owned(), ..short() } };
    let fingerprints = || -> Vec<_> {
        let of = |seed| carry_out(&Plan::draw(&Tally(Flaw::None), seed, &profile), Engine::Event).fingerprint;
        (1..=dacapo_testkit::repeats(4, 12)).map(of).collect()
    };
    let alone = fingerprints();
    assert_eq!(alone, fingerprints());
    let (one, other) = thread::scope(|scope| {
        let (one, other) = (scope.spawn(fingerprints), scope.spawn(fingerprints));
        (one.join().expect("no panic"), other.join().expect("no panic"))
    });
    assert_eq!(alone, one);
    assert_eq!(alone, other);
}

#[test]
fn the_store_of_a_plan_is_drawn_from_a_stream_of_its_own() {
    let draw = |disk_permille| Plan::draw(&Tally(Flaw::None), 9, &Profile { disk_permille, ..short() });
    let (on_disk, in_memory) = (draw(1_000), draw(0));
    assert_eq!((on_disk.settings.store, in_memory.settings.store), (StoreKind::Disk, StoreKind::Memory));
    assert_eq!(on_disk.operations, in_memory.operations);
    let others: Vec<&Fault> = on_disk.faults.iter().filter(|fault| !fault.family.is_of_disk()).collect();
    assert_eq!(others, in_memory.faults.iter().collect::<Vec<_>>());
}
