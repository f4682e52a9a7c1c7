//! Several buses on the simulated replicated database.

use std::time::Duration;

use dacapo_backends::cluster::{Blocking, cases};
use dacapo_core::{
    NodeName,
    planted::{BUILT_IN, Bug},
    trace::What,
};
use dacapo_engines::{database, run, verify};
use dacapo_harness::{
    Engine, Harm, Outcome, Plan, Profile, RunOptions,
    plans::{
        cluster,
        plan::planned::{self, Planned, When},
    },
    runs::{marks::cluster as marks, recorder::Keep},
};
use dacapo_properties::conformance;

use crate::support::{Flaw, Tally, short};

const TALLY: Tally = Tally(Flaw::None);

fn during(from_ms: u64, to_ms: u64) -> When {
    planned::at(Duration::from_millis(from_ms)).lasting(Duration::from_millis(to_ms - from_ms))
}

/// A cluster with these faults alone, for so long.
fn plan(seed: u64, lasting_ms: u64, faults: &[Planned]) -> Plan {
    let mut plan = Plan::draw(&TALLY, seed, &Profile { families: [].into(), ..short() });
    planned::add(&mut plan, faults.iter().chain([&during(0, lasting_ms).harm(Harm::Cluster {})]));
    plan
}

fn survives(plan: &Plan) -> Outcome {
    let outcome = run(&TALLY, plan, &RunOptions { keep: Keep::All, ..RunOptions::default() }).expect("is right");
    assert!(outcome.passed(), "seed {}: {:#?}", plan.seed, outcome.violation);
    outcome
}

/// Who began to lead at which millisecond.
fn leaders(outcome: &Outcome) -> Vec<(&NodeName, u64)> {
    let recovered = outcome.records.iter().filter(|record| matches!(record.what, What::Recovered { .. }));
    recovered.map(|record| (&record.node, record.at.0 / 1_000)).collect()
}

#[test]
fn the_simulated_database_passes_the_cases_of_the_real_one() {
    let mut make = || Blocking::new(database::without_faults()).expect("has a runtime");
    cases::check(&mut make);
    conformance::check(&mut || Box::new(make()));
}

#[test]
fn without_faults_one_bus_leads_and_the_others_answer_reads() {
    let outcome = survives(&plan(1, 10_000, &[]));
    assert_eq!(leaders(&outcome).len(), 1);
    for mark in [marks::STANDBY_QUERIED, marks::STANDBY_FOLLOWED, marks::STANDBY_REBUILT] {
        assert!(outcome.reached.count(mark) > 0, "{mark}");
    }
}

#[test]
fn another_bus_takes_over_whatever_fault_hits_the_leader() {
    let when = during(1_000, 3_500);
    let lease = 1_800..2_300;
    for (fault, within) in [
        (when.crash("bus"), &lease),
        (when.pause("bus"), &lease),
        (when.cut("bus", "database"), &lease),
        (when.restart("bus"), &(1_000..1_300)),
    ] {
        let outcome = survives(&plan(2, 4_000, std::slice::from_ref(&fault)));
        let leaders = leaders(&outcome);
        assert!(matches!(leaders[..], [(a, _), (b, at)] if a != b && within.contains(&at)), "{fault}: {leaders:?}");
    }
}

#[test]
fn a_takeover_that_is_late_is_not_held_against_the_last_bus() {
    let faults = [
        during(0, 5_000).crash("bus-1"),
        during(0, 500).crash("bus-2"),
        during(1_000, 5_000).crash("bus-0"),
        during(1_500, 2_500).harm(Harm::WritesLate { share_permille: 1_000, delay_us: 1_400_000 }),
    ];
    let outcome = survives(&plan(1, 5_000, &faults));
    assert!(matches!(leaders(&outcome)[..], [_, (_, 3_200..3_700)]), "{:?}", leaders(&outcome));
}

#[test]
fn no_bus_leads_while_the_replica_is_asynchronous() {
    let outcome = survives(&plan(3, 4_000, &[during(0, 1_000).harm(Harm::AsynchronousReplica {})]));
    assert!(matches!(leaders(&outcome)[..], [(_, 1_000..1_300)]), "{:?}", leaders(&outcome));
}

#[test]
fn a_bus_whose_term_was_handed_out_again_halts_the_others() {
    let faults = [
        during(0, 500).crash("bus-1"),
        during(0, 8_000).crash("bus-2"),
        during(800, 4_000).harm(Harm::LossyFailover { after_us: 3_000_000 }),
        during(1_000, 4_100).crash("bus-0"),
        during(2_900, 6_000).pause("bus-1"),
    ];
    // An idle leader wakes up to a beat, and not to a read that would tell it.
    let plan = Plan { operations: Vec::new(), ..plan(4, 8_000, &faults) };
    assert_eq!(survives(&plan).reached.count(marks::LOSS_ACCEPTED), 1);
    if !BUILT_IN {
        return dacapo_testkit::skip("this build has no planted bugs");
    }
    let outcome = run(&TALLY, &plan.with_bug(Bug::TermAlone), &RunOptions::default()).expect("is right");
    let message = outcome.violation.expect("is found").message;
    assert!(message.contains("bus-1 in term 2 entered the database after a takeover of bus-0 in term 2"), "{message}");
}

#[test]
fn a_new_standby_shows_nothing_whose_loss_it_would_miss() {
    // While waits are cancelled, the row holds one bare takeover after another.
    let faults = [
        during(300, 3_500).harm(Harm::LossyFailover { after_us: 3_200_000 }),
        during(2_000, 3_500).harm(Harm::WaitCancelled { warned: true }),
        during(2_500, 2_510).harm(Harm::CrashSeveral { hosts: cluster::buses().into(), silent: false }),
    ];
    survives(&plan(1, 5_000, &faults));
}

#[test]
fn a_deposed_leader_on_a_former_primary_does_not_deny_what_a_reader_has_seen() {
    let failover = Harm::Failover { after_us: 0, silent: false, lingers_us: 4_000_000, clock_us: 0 };
    let faults = [during(500, 3_500).pause("bus"), during(600, 650).harm(failover)];
    for seed in 1..=4 {
        survives(&plan(seed, 5_000, &faults));
    }
}

#[test]
fn runs_of_a_cluster_pass_and_repeat_on_both_networks() {
    for (seed, engine, profile) in [
        (1, Engine::Stack, Profile::cluster()),
        (2, Engine::Stack, Profile::cluster_loss()),
        (3, Engine::Turmoil, Profile::cluster_loss()),
    ] {
        let plan = Plan::draw(&TALLY, seed, &Profile { families: profile.families, duration_us: 8_000_000, ..short() });
        assert_eq!(Plan::from_json(&plan.to_json()).as_ref(), Ok(&plan));
        let verified = verify(&TALLY, &plan, &RunOptions { engine, ..RunOptions::default() }).expect("is right");
        assert!(verified.outcome.passed(), "seed {seed}: {:#?}", verified.outcome.violation);
        assert!(verified.difference.is_none(), "seed {seed}: {:#?}", verified.difference);
    }
}

#[test]
fn a_cluster_has_no_file_to_restore() {
    let refused = plan(1, 4_000, &[during(1, 2).harm(Harm::Restore { asked_us: 0 })]).check(&TALLY);
    assert!(refused.is_err_and(|error| error.to_string().contains("in a cluster")));
}
