//! The pattern in which background work marks a row as claimed and is interrupted, so that the mark stays.

use dacapo_picture::detail::{
    meaning::{Operation, Store},
    values,
};

use super::{ActionAccess, Decision, Evidence, Role};

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    let (facts, stop) = (evidence.facts, evidence.stop?);
    let is_saved = |it: &ActionAccess<'a>| it.changes() && facts.commit_of(it.action).is_some();
    let is_update = |it: &ActionAccess<'_>| {
        it.access.store == Store::Table && matches!(it.access.operation, Operation::Overwrite | Operation::Change)
    };
    let mut updates = evidence.all().filter(|it| is_update(it) && is_saved(it) && it.action.id < stop.id);
    let claim = updates.rfind(|it| is_background(evidence, *it) && is_wrong_mark(evidence, *it))?;
    let is_changed_again =
        evidence.all().any(|it| claim.is_before(it) && is_update(&it) && is_saved(&it) && it.overlaps(claim));
    if is_changed_again {
        return None;
    }
    let remedy = "Give a job that is taken a lease, and queue it again when that runs out";
    let decision = Decision::new(vec![claim.action, stop]).blaming(claim.action, Role::Claim);
    let table = &claim.access.label;
    Some(decision.named(&format!("Stuck job of table {table}"), &format!("a stuck job in {table}"), remedy))
}

/// Whether no client is waiting for the action.
fn is_background(evidence: &Evidence<'_, '_>, ActionAccess { action, .. }: ActionAccess<'_>) -> bool {
    let response = action.cause.and_then(|call| evidence.facts.replies.get(&call));
    !evidence.facts.serves_http(action) || response.is_some_and(|response| response.id < action.id)
}

/// Whether the write stored a value that the baseline does not end with.
fn is_wrong_mark(evidence: &Evidence<'_, '_>, write: ActionAccess<'_>) -> bool {
    evidence.differences(write).iter().any(|differing| {
        let mut cells = write.access.written.iter();
        cells.any(|(column, value)| *column == differing.field && values(value).eq(values(&differing.value)))
    })
}
