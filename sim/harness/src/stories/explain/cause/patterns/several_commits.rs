//! The pattern in which a host stops after one commit of a request, and before another to the same store.

use dacapo_picture::detail::{
    Kind,
    meaning::{Operation, Store},
};

use super::{ActionAccess, Decision, Evidence, Role, is_same_work};

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    let stop = evidence.stop?;
    // The writes that were committed before the stop, and those that it left uncommitted or undone.
    let (mut kept, mut lost) = (Vec::new(), Vec::new());
    for write in evidence.all().filter(|it| it.changes() && evidence.trail.is_wrong(*it) && is_atomic(*it)) {
        let is_before_stop = write.action.id < stop.id;
        match evidence.facts.commit_of(write.action) {
            Some(_) if is_before_stop => kept.push(write),
            None if is_before_stop || write.action.kind == Kind::Undone => lost.push(write),
            _ => {}
        }
    }
    for done in kept.into_iter().rev() {
        let Some(rest) = lost.iter().find(|rest| completes(**rest, done)) else { continue };
        let remedy = match done.access.store {
            Store::File => "Keep what belongs together in one file, and replace it with one rename",
            _ => "Make these changes in one transaction",
        };
        let mistake = match (&done.access.label, &rest.access.label) {
            (kept, lost) if kept == lost => format!("Partial commit of {kept}"),
            (kept, lost) => format!("Commit of {kept} without {lost}"),
        };
        let decision = Decision::new(vec![done.action, stop, rest.action]);
        let decision = decision.blaming(done.action, Role::Done).blaming(rest.action, Role::Undone);
        return Some(decision.named(&mistake, "several commits", remedy));
    }
    None
}

fn is_atomic(write: ActionAccess<'_>) -> bool {
    match write.access.store {
        Store::File => write.action.meaning.operation == Operation::Rename,
        store => store != Store::Provider,
    }
}

/// Whether the lost write `rest` continues the work of the committed write `done`.
fn completes(rest: ActionAccess<'_>, done: ActionAccess<'_>) -> bool {
    let is_own = rest.action.kind == Kind::Undone || is_same_work(rest.action, done.action);
    // A later change to the same row does not count: it is just the next state, as of a job that was claimed before.
    let is_other_data = rest.shares_store(done) && !rest.overlaps(done);
    is_own && is_other_data && rest.action.host == done.action.host && done.is_before(rest)
}
