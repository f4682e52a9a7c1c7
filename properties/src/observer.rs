//! How the bus's promises are judged: each is an [`Observer`], and all of them share one [`Known`].
//!
//! A [`Property`](crate::Property) works alone, while an observer uses facts that the [`Judge`](crate::Judge) collects once for all.

use dacapo_core::{Limits, Timestamp, digest::StableHasher, trace::Record};

use crate::{
    always, eventually,
    kinds::Kinds,
    known::Known,
    property::{Promise, Verdict},
};

/// Clones a boxed observer, for searches that branch. Every observer that is `Clone` has it.
pub trait BoxedClone {
    /// The copy.
    fn boxed_clone(&self) -> Box<dyn Observer>;
}

impl<T: Observer + Clone + 'static> BoxedClone for T {
    fn boxed_clone(&self) -> Box<dyn Observer> {
        Box::new(self.clone())
    }
}

/// A promise of the bus, judged from the records and what is known from the earlier ones.
pub trait Observer: Send + BoxedClone {
    /// What is promised.
    fn promise(&self) -> &'static Promise;
    /// The records that it has to see; the others change nothing for it.
    fn looks_at(&self) -> Kinds {
        Kinds::ALL
    }
    /// Checks one record, which `known` has already applied.
    fn observe(&mut self, known: &Known, record: &Record) -> Verdict;
    /// Makes the final check at the end of a run.
    fn finish(&mut self, known: &Known) -> Verdict {
        let _ = known;
        Ok(())
    }
    /// Adds to a digest all of its state that a later verdict may depend on, besides what [`Known::memory`] adds. Steps,
    /// counts and absolute times are left out. Two observers with the same digest give the same verdicts on the same further
    /// records, so a search that branches needs to explore only one of them.
    fn memory(&self, known: &Known, now: Timestamp, to: &mut StableHasher);
    /// How often it was in a position to fail.
    fn checks(&self) -> u64;
    /// Interesting situations, and how often each happened; their names are those of [`crate::SITUATIONS`].
    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![]
    }
}

/// Every promise of the bus, in the order of their numbers: the safety ones, then liveness.
pub const PROMISES: &[&Promise] = &[
    &always::shown_is_durable::PROMISE,
    &always::versions_are_gap_free::PROMISE,
    &always::expectations_hold::PROMISE,
    &always::publishing_is_idempotent::PROMISE,
    &always::lane_order::PROMISE,
    &always::one_owner_per_lane::PROMISE,
    &always::completes_once::PROMISE,
    &always::no_duplicate_processing::PROMISE,
    &always::rebuild_equals_live::PROMISE,
    &always::cause_precedes_effect::PROMISE,
    &always::bounded::PROMISE,
    &always::lanes_are_independent::PROMISE,
    &always::deadlines_are_kept::PROMISE,
    &always::tokens_are_obeyed::PROMISE,
    &always::backups_hold_the_log::PROMISE,
    &always::full_disk_is_answered::PROMISE,
    &always::ending_is_orderly::PROMISE,
    &always::states_are_of_the_log::PROMISE,
    &always::releases_work_side_by_side::PROMISE,
    &always::delivery_is_fair::PROMISE,
    &always::timers_fire_once::PROMISE,
    &eventually::everything_is_done::PROMISE,
    &eventually::every_request_is_answered::PROMISE,
];

/// The observers of [`PROMISES`], in that order.
pub fn bus_observers(limits: &Limits) -> Vec<Box<dyn Observer>> {
    vec![
        Box::new(always::ShownIsDurable::default()),
        Box::new(always::VersionsAreGapFree::default()),
        Box::new(always::ExpectationsHold::default()),
        Box::new(always::PublishingIsIdempotent::default()),
        Box::new(always::LaneOrder::new(limits)),
        Box::new(always::OneOwnerPerLane::default()),
        Box::new(always::CompletesOnce::default()),
        Box::new(always::NoDuplicateProcessing::default()),
        Box::new(always::RebuildEqualsLive::default()),
        Box::new(always::CausePrecedesEffect::default()),
        Box::new(always::LimitsAreKept::new(limits)),
        Box::new(always::LanesAreIndependent::new(limits)),
        Box::new(always::DeadlinesAreKept::default()),
        Box::new(always::TokensAreObeyed::default()),
        Box::new(always::BackupsHoldTheLog::default()),
        Box::new(always::FullDiskIsAnswered::default()),
        Box::new(always::EndingIsOrderly::default()),
        Box::new(always::StatesAreOfTheLog::default()),
        Box::new(always::ReleasesWorkSideBySide::default()),
        Box::new(always::delivery_is_fair::DeliveryIsFair::new(limits)),
        Box::new(always::timers_fire_once::TimersFireOnce::default()),
        Box::new(eventually::EverythingIsDone::default()),
        Box::new(eventually::EveryRequestIsAnswered::default()),
    ]
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    #[test]
    fn every_promise_has_an_observer_a_file_and_a_sentence() {
        let promised: Vec<&str> = PROMISES.iter().map(|promise| promise.name).collect();
        let observed: Vec<&str> =
            bus_observers(&Limits::default()).iter().map(|observer| observer.promise().name).collect();
        assert_eq!(promised, observed, "in the order of their numbers");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        // 12 and 13 are the bank's, 22 to 25 a cluster's.
        let numbers: Vec<usize> = (1..=11).chain(14..=21).chain(26..=27).collect();
        for (index, promise) in PROMISES.iter().enumerate() {
            let (folder, written) = match numbers.get(index) {
                Some(number) => ("always", format!("ARCHITECTURE.md, promise {number}")),
                None => ("eventually", "ARCHITECTURE.md, liveness".to_owned()),
            };
            assert_eq!(promise.source, written, "{}", promise.name);
            let file = source.join(folder).join(promise.name).with_extension("rs");
            let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            assert!(text.contains("const PROMISE: Promise"), "{}", file.display());
            assert!(promise.sentence.split_whitespace().count() > 5, "{} has a sentence", promise.name);
        }
    }

    #[test]
    fn no_file_of_a_property_is_without_a_promise() {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let named: BTreeSet<String> = PROMISES.iter().map(|promise| format!("{}.rs", promise.name)).collect();
        let files = ["always", "eventually"].iter().flat_map(|folder| {
            fs::read_dir(source.join(folder))
                .expect("the folder is there")
                .map(|file| file.expect("it can be listed").file_name().to_string_lossy().into_owned())
        });
        let files: BTreeSet<String> = files.filter(|file| file != "mod.rs").collect();
        assert_eq!(files, named);
    }
}
