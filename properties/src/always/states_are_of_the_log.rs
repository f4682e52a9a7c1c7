//! Promise 20: nothing is built on a log that was replaced.
//!
//! A backup that replaces the store removes events, and other events will get their positions. An instance that had
//! applied removed events has a state, or a view, that no log explains. It may keep that state until it learns of the
//! replacement; after a welcome from a bus of the present log, the next event must be applied to a state without them.

use std::{collections::BTreeMap, hash::Hash as _};

use dacapo_core::{
    InstanceName, Key, Position, ServiceName, Timestamp,
    digest::StableHasher,
    trace::{Record, What},
    unordered::Unordered,
};

use crate::{
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Moment, Promise, Verdict},
    sometimes,
};

/// What is promised.
pub(crate) const PROMISE: Promise = Promise {
    name: "states_are_of_the_log",
    sentence: "after a backup has replaced the store, events are applied only to states and views that were built \
               from the present log",
    source: "ARCHITECTURE.md, promise 20",
};

/// How far a key's state, or a view, has been folded.
#[derive(Debug, Clone, Copy)]
struct FoldProgress {
    /// The last event that was applied.
    last: Position,
    when: Moment,
    /// The last applied event that is not in the present log.
    lost: Option<(Position, Moment)>,
}

/// One incarnation of an instance of a service.
type Incarnation = (ServiceName, InstanceName, u64);

/// Judges [`PROMISE`].
#[derive(Debug, Clone, Default)]
pub(crate) struct StatesAreOfTheLog {
    /// The progress of each state, by key. The view has the key `None`.
    incarnations: BTreeMap<Incarnation, Unordered<Option<Key>, FoldProgress>>,
    replaced: u64,
    /// How often an instance forgot all its states while one of them rested on a lost event.
    forgotten: u64,
    checks: u64,
}

impl Observer for StatesAreOfTheLog {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::APPLIED.and(Kinds::VIEWED).and(Kinds::FORGOTTEN).and(Kinds::LOG_REPLACED).and(Kinds::FOUND)
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        match &record.what {
            What::Applied { service, instance, incarnation, key, position, after, .. } => {
                let owner = (service.clone(), instance.clone(), *incarnation);
                // The event is applied to a fresh state, which rests on nothing.
                if after.0 == 0 {
                    self.incarnations.entry(owner.clone()).or_default().remove(&Some(key.clone()));
                }
                self.check_fold(known, record, owner, Some(key), *position)
            }
            What::Viewed { service, instance, incarnation, position, .. } => {
                self.check_fold(known, record, (service.clone(), instance.clone(), *incarnation), None, *position)
            }
            // Without a key, the instance has forgotten all its states and its view.
            What::Forgotten { service, instance, incarnation, key } => {
                let owner = (service.clone(), instance.clone(), *incarnation);
                let Some(folded) = self.incarnations.get_mut(&owner) else { return Ok(()) };
                let is_lost = |folded: &FoldProgress| folded.lost.is_some();
                if key.is_some() {
                    folded.remove(key);
                } else {
                    self.forgotten += u64::from(folded.sorted().into_values().any(is_lost));
                    folded.clear();
                }
                Ok(())
            }
            What::LogReplaced { .. } => {
                self.replaced += 1;
                let end = known.log().end();
                for folds in self.incarnations.values_mut() {
                    folds.change_each(|_, folded| {
                        if folded.last > end {
                            folded.lost = Some((folded.last, folded.when));
                        }
                    });
                }
                Ok(())
            }
            // Lost events that were brought back unchanged belong to the present log.
            What::Found { commit } => {
                let Some(first) = commit.events.first() else { return Ok(()) };
                let found = first.position..=known.logs.shared_end();
                for folds in self.incarnations.values_mut() {
                    folds.change_each(|_, folded| folded.lost = folded.lost.filter(|(last, _)| !found.contains(last)));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        // No search replaces a log.
        self.replaced.hash(to);
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        vec![(sometimes::LOG_REPLACED, self.replaced), (sometimes::FORMER_LOG_FORGOTTEN, self.forgotten)]
    }
}

impl StatesAreOfTheLog {
    /// Checks and records that an event is applied to a key's state, or to the view.
    fn check_fold(
        &mut self,
        known: &Known,
        record: &Record,
        owner: Incarnation,
        key: Option<&Key>,
        position: Position,
    ) -> Verdict {
        self.checks += u64::from(self.replaced > 0);
        let now = Moment::from(record);
        // This is `Some` while the node still follows a replaced log: the position up to which that equals the present one.
        let shared = known.shared_with(&record.node);
        let folded = self.incarnations.entry(owner.clone()).or_default();
        let before = folded.get(&key.cloned()).and_then(|folded| folded.lost);
        if let (Some((lost, when)), None) = (before, shared) {
            let (service, instance, incarnation) = owner;
            let what = key.map_or_else(|| "its view".to_owned(), |key| format!("its state of {key}"));
            let message = format!(
                "{instance} of {service} (incarnation {incarnation}) goes on with position {position} in {what}, which \
                 rests on position {lost} of a log that was replaced ({when})"
            );
            return PROMISE.broken(record, message, &[when]);
        }
        let is_gone = shared.is_some_and(|shared| position > shared);
        let lost = if is_gone { Some((position, now)) } else { before };
        folded.insert(key.cloned(), FoldProgress { last: position, when: now, lost });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Run, applied, event};

    /// An instance has folded two events, and the second is gone.
    fn replaced() -> Run {
        let mut run = Run::new();
        run.register("accounts", &["Debit"]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.commit_events([event("b", "acc-1", 2, 2)]);
        run.push("accounts-1", applied("acc-1", 1, 1, 0));
        run.push("accounts-1", applied("acc-1", 2, 2, 1));
        run.log_replaced(2);
        run
    }

    #[test]
    fn who_has_not_heard_of_it_may_go_on() {
        let mut run = replaced();
        run.push("accounts-1", applied("acc-1", 3, 3, 2));
        run.holds(StatesAreOfTheLog::default());
    }

    #[test]
    fn a_state_of_a_former_log_is_not_gone_on_from() {
        let mut run = replaced();
        run.commit_events([event("c", "acc-1", 2, 2), event("d", "acc-1", 3, 3)]);
        run.welcomed_again("accounts-1");
        let mut forgets = run.clone();
        run.push("accounts-1", applied("acc-1", 3, 3, 2));
        run.fails(
            StatesAreOfTheLog::default(),
            "goes on with position 3 in its state of acc-1, which rests on position 2 of a log that was replaced",
        );
        forgets.forgotten("accounts", "accounts-1", 1);
        for (position, after) in [(1, 0), (2, 1), (3, 2)] {
            forgets.push("accounts-1", applied("acc-1", position, position, after));
        }
        let met = forgets.holds(StatesAreOfTheLog::default());
        assert_eq!(met, [("log replaced", 1), ("former log forgotten", 1)]);
    }

    #[test]
    fn what_both_logs_hold_may_be_kept() {
        let mut run = Run::new();
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.push("accounts-1", applied("acc-1", 1, 1, 0));
        run.commit_events([event("b", "acc-1", 2, 2)]);
        run.log_replaced(2);
        run.welcomed_again("accounts-1");
        run.commit_events([event("c", "acc-1", 2, 2)]);
        run.push("accounts-1", applied("acc-1", 2, 2, 1));
        run.holds(StatesAreOfTheLog::default());
    }
}
