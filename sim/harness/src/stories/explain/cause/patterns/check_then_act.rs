//! The pattern in which two requests pass the same check before one commits the change that would have stopped the other.
//!
//! A repeated call or a second row is only the symptom. An idempotency key or a unique index would hide it, but not fix the race.

use dacapo_core::finding::Verdict;
use dacapo_picture::detail::meaning::{Operation, Store};

use super::{ActionAccess, Decision, Evidence, Role, StaleRead, is_same_work};

/// Finds a race in which both requests make a call that only one should make, or in which both are confirmed.
pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    // A retry after a fault also repeats a call before the first change, but it races with nothing.
    if !evidence.facts.is_race {
        return None;
    }
    // The violated property says that one of the two requests must be refused.
    let are_both_confirmed = evidence.facts.past.violation.property == Verdict::OneIsRefused.name();
    let surplus_call =
        |access| evidence.work_of(access).find(|it| it.is_call() && it.changes() && evidence.is_surplus(*it));
    let mut changes: Vec<_> =
        evidence.all().filter(|it| it.changes() && !it.is_call() && !evidence.is_bookkeeping(*it)).collect();
    // Prefer a change that is the first to its data, and then one that is no insert.
    changes
        .sort_by_cached_key(|change| (comes_second(evidence, *change), change.access.operation == Operation::Insert));
    for change in changes {
        // `check` is the read of the work that made the change. `reads` are those of other work that came before its commit.
        let Some((check, commit)) = evidence.read_before(change).zip(evidence.facts.commit_of(change.action)) else {
            continue;
        };
        let misses = |it: &ActionAccess<'_>| {
            !is_same_work(it.action, change.action) && evidence.facts.done_at(it.action) < commit.id
        };
        let reads: Vec<_> = evidence.reads_of(change).filter(misses).collect();
        let Some(&read) = reads.last() else { continue };
        let calls = [surplus_call(read), surplus_call(change)];
        let have_both_called = calls.iter().all(Option::is_some);
        if !(are_both_confirmed || have_both_called) {
            continue;
        }
        let steps = [read, check, change].into_iter().chain(calls.into_iter().flatten());
        let mut decision = Decision::new(steps.map(|it| it.action).collect());
        if reads.iter().all(|other| other.action.source == read.action.source) {
            decision = decision.blaming(read.action, Role::StaleRead);
        }
        return Some(with_remedy(decision.blaming(change.action, Role::StaleWrite), change));
    }
    None
}

/// Whether other work changed the same data earlier. Only that first change could have stopped the other request.
fn comes_second<'a>(evidence: &Evidence<'a, '_>, change: ActionAccess<'a>) -> bool {
    let mut earlier = evidence.all().filter(|it| it.changes() && it.is_before(change));
    earlier.any(|it| it.overlaps(change) && !is_same_work(it.action, change.action))
}

/// Finds a race in which both requests read a row and set the same value in it, and each then inserts a row: one too many.
pub(super) fn find_before_insert<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    let sets_same_mark = |StaleRead { read, missed, write }: StaleRead<'_>| {
        let mut common = write.access.written.iter().filter(|cell| missed.access.written.contains(cell));
        let was_read_with_other_value =
            common.any(|cell| read.action.meaning.row.iter().any(|old| old.0 == cell.0 && old != cell));
        write.access.operation == Operation::Overwrite
            && write.changes()
            && write.overlaps(missed)
            && was_read_with_other_value
    };
    let stale = evidence.stale.iter().copied().find(|stale| sets_same_mark(*stale))?;
    let mut later = evidence.work_of(stale.write).filter(|it| stale.write.is_before(*it));
    let insert = later.find(|it| it.access.operation == Operation::Insert && evidence.is_surplus(*it))?;
    let mut decision = evidence.race(stale, sets_same_mark);
    decision.steps.push(insert.action);
    Some(with_remedy(decision, stale.missed))
}

fn with_remedy<'a>(decision: Decision<'a>, change: ActionAccess<'a>) -> Decision<'a> {
    let remedy = match (change.access.store, change.access.operation) {
        (Store::Table, Operation::Insert) => {
            "Insert the row first, under a unique constraint, and go on only if that succeeds"
        }
        (Store::Table, _) => "Check and change the row in one statement, and go on only if that has changed it",
        (Store::Key, _) => "Check and change the key in one command or script, and go on only if that has changed it",
        _ => "Hold one lock from the read to the end of the write",
    };
    let label = &change.access.label;
    let decision = Decision { contested: Some(&change.action.object), ..decision };
    decision.named(&format!("Stale read of {label}"), &format!("check then act on {label}"), remedy)
}
