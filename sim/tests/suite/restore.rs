//! A backup is put in the store's place while everyone else goes on, on all engines.

use dacapo_core::trace::What;
use dacapo_harness::{Engine, Family, Fault, Harm, Outcome, Plan, Profile, Trigger, plans::plan::StoreKind};

use crate::support::{Flaw, Tally, short, survives};

const ENGINES: [Engine; 3] = [Engine::Event, Engine::Stack, Engine::Turmoil];

/// The backup is made and put in place at these milliseconds.
fn plan(seed: u64, store: StoreKind, (made, placed): (u64, u64), asked_us: u64) -> Plan {
    let mut plan = Plan::draw(&Tally(Flaw::None), seed, &Profile { families: [].into(), ..short() });
    (plan.settings.store, plan.settings.older) = (store, None);
    let (trigger, duration_us) = (Trigger::At { us: made * 1_000 }, (placed - made) * 1_000);
    let what = Harm::Restore { asked_us };
    plan.faults = vec![Fault { id: 1, family: Family::Restore, trigger, duration_us, what }];
    plan
}

/// Where the log ended before and after it was replaced.
fn replaced(outcome: &Outcome) -> Vec<(u64, u64)> {
    let (mut end, mut replaced) = (0, Vec::new());
    for record in &outcome.records {
        match &record.what {
            What::CommitDurable { commit } => end += commit.events.len() as u64,
            What::LogReplaced { position, .. } => {
                replaced.push((end, position.0));
                end = position.0;
            }
            _ => {}
        }
    }
    replaced
}

#[test]
fn everyone_goes_on_from_the_restored_log() {
    for (seed, engine) in (1..=dacapo_testkit::repeats(2, 6)).flat_map(|seed| ENGINES.map(|engine| (seed, engine))) {
        for (store, asked_us) in [(StoreKind::Memory, 0), (StoreKind::Disk, 0), (StoreKind::Disk, 200_000)] {
            let outcome = survives(&plan(seed, store, (600, 2_600), asked_us), engine);
            let replaced = replaced(&outcome);
            assert!(
                matches!(replaced[..], [(before, after)] if after < before),
                "seed {seed} on {engine}: {replaced:?}"
            );
            assert_eq!(outcome.reached.count("log replaced"), 1);
        }
    }
}

#[test]
fn a_run_with_a_restored_log_repeats_to_the_letter() {
    for engine in ENGINES {
        let plan = plan(7, StoreKind::Disk, (600, 2_600), 0);
        assert_eq!(survives(&plan, engine).fingerprint, survives(&plan, engine).fingerprint, "{engine}");
    }
}
