//! Promise 30: the file of a following backup is always the store as of one commit, and loses nothing.
//!
//! * A file that has changed is a state of the present log, and holds all that it held before. So it cannot have
//!   followed a store that was set back.
//! * A file that the follower reports as current is the state after the last commit.
//! * A follower stops only after the store was replaced.

use std::sync::Arc;

use dacapo_core::{
    Event, Timestamp,
    digest::{StableHasher, digest_of},
    store::{Commit, Completion, Recovered},
    trace::{FollowerState, Record, What},
};

use crate::{
    always::backups_hold_the_log::{BusTables, describe_mismatch},
    kinds::Kinds,
    known::Known,
    observer::Observer,
    property::{Promise, Verdict},
};

/// What is promised.
pub const PROMISE: Promise = Promise {
    name: "follower_holds_a_commit",
    sentence: "a following backup is always the store as of one commit, the last one when it has caught up, and \
               never loses what it has held",
    source: "ARCHITECTURE.md, promise 30",
};

/// Judges [`PROMISE`]. It remembers the file of the last record.
#[derive(Debug, Clone, Default)]
pub(crate) struct FollowerHoldsACommit {
    digest: u64,
    events: Vec<Arc<Event>>,
    completions: Vec<Completion>,
    checks: u64,
}

impl Observer for FollowerHoldsACommit {
    fn promise(&self) -> &'static Promise {
        &PROMISE
    }

    fn looks_at(&self) -> Kinds {
        Kinds::RESTORED
    }

    fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let What::Followed { state, recovered, events, completions } = &record.what else { return Ok(()) };
        let broken = |how: &str| {
            PROMISE.broken(record, format!("the following backup at position {} {how}", recovered.position), &[])
        };
        let commits: Vec<&Commit> = known.log().all_commits().map(|commit| &**commit).collect();
        let digest = digest_of(0, &(recovered, events, completions));
        // A file that has not changed may still be a state of a log that was replaced, unless it is said to be current.
        if (digest != self.digest || *state == FollowerState::Current)
            && let Some(how) = describe_mismatch(&commits, recovered, events, completions)
        {
            return broken(&how);
        }
        if !events.starts_with(&self.events) || !self.completions.iter().all(|held| completions.contains(held)) {
            return broken("has lost events or completions that it held");
        }
        if *state == FollowerState::Current
            && let Some(what) = outdated_part(known, recovered, completions)
        {
            return broken(&format!("is said to be current, but lacks the latest {what}"));
        }
        if *state == FollowerState::Stopped && known.replacements() == 0 {
            return broken("has stopped, though the store was never replaced");
        }
        *self = Self { digest, events: events.clone(), completions: completions.clone(), checks: self.checks + 1 };
        Ok(())
    }

    fn memory(&self, _known: &Known, _now: Timestamp, to: &mut StableHasher) {
        std::hash::Hash::hash(&self.digest, to);
    }

    fn checks(&self) -> u64 {
        self.checks
    }
}

/// Names the part of the backup that differs from the state after the last commit, if any.
fn outdated_part(known: &Known, recovered: &Recovered, completions: &[Completion]) -> Option<&'static str> {
    if recovered.position != known.log().end() {
        return Some("events");
    }
    let mut beside = BusTables::default();
    for commit in known.log().all_commits() {
        beside.apply(commit);
    }
    beside.differing_table(recovered, completions)
}

#[cfg(test)]
mod tests {
    use FollowerState::{Behind, Current, Stopped};
    use dacapo_core::Position;

    use super::*;
    use crate::testing::{Run, event};

    /// The commits end at the positions 1 and 3. Then the backup is seen with these states and ends.
    fn run(seen: &[(FollowerState, u64)]) -> Run {
        let nth = |position: u64| event(&format!("e-{position}"), "acc-1", position, position);
        let mut run = Run::new();
        run.commit_events([nth(1)]);
        run.commit_events([nth(2), nth(3)]);
        for &(state, end) in seen {
            let recovered = Box::new(Recovered { position: Position(end), ..Recovered::default() });
            let events = (1..=end).map(nth).map(Arc::new).collect();
            run.push("bus", What::Followed { state, recovered, events, completions: Vec::new() });
        }
        run
    }

    #[test]
    fn a_backup_may_be_behind_and_catch_up() {
        run(&[(Behind, 1), (Current, 3)]).holds(FollowerHoldsACommit::default());
    }

    #[test]
    fn each_rule_can_be_broken() {
        run(&[(Behind, 2)]).fails(FollowerHoldsACommit::default(), "is of no commit");
        run(&[(Current, 3), (Behind, 1)]).fails(FollowerHoldsACommit::default(), "has lost");
        run(&[(Current, 1)]).fails(FollowerHoldsACommit::default(), "lacks the latest events");
        run(&[(Stopped, 3)]).fails(FollowerHoldsACommit::default(), "never replaced");
    }
}
