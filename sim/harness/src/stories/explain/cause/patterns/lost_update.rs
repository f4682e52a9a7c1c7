//! The pattern in which a request reads a value, another commits a change to it, and the first overwrites that change.

use dacapo_picture::detail::{
    Request,
    meaning::{Cell, Operation, Store},
};

use super::{ActionAccess, Decision, Evidence, Role, StaleRead};

const SQLITE_REMEDY: &str = "Read after BEGIN IMMEDIATE, or let one UPDATE compute only what changes";

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    evidence.stale.iter().find_map(|stale| from_stale_read(evidence, *stale))
}

/// Finds a lost update between two equal requests (*copies*). SQLite writes nothing if a row already has the new value,
/// so the write of the second copy is not visible.
pub(super) fn find_of_copies<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    evidence.all().find_map(|update| from_copies(evidence, update))
}

fn from_stale_read<'a>(evidence: &Evidence<'a, '_>, stale: StaleRead<'a>) -> Option<Decision<'a>> {
    // One request has made `read` and then `write`. `missed` is the other's change, which that read did not see.
    let StaleRead { read, missed, write } = stale;
    let (theirs, own) = (missed.access, write.access);
    let is_same_row = write.overlaps(missed) && theirs.conditions == own.conditions;
    let is_update = matches!(theirs.operation, Operation::Overwrite | Operation::Change);
    let is_committed = write.changes() && evidence.facts.commit_of(write.action).is_some();
    if !(is_same_row && is_update && is_committed && evidence.trail.is_wrong(write)) {
        return None;
    }
    let is_read_of_value = |it: &ActionAccess<'a>| {
        it.is_read()
            && it.overlaps(write)
            && it.is_before(write)
            && has_lost_value(evidence, StaleRead { read: *it, ..stale })
    };
    // A later read of the value may have seen the change.
    let is_last_read = evidence.work_of(write).rfind(is_read_of_value).is_some_and(|it| it.action.id == read.action.id);
    let overwrites = own.operation == Operation::Overwrite && is_last_read;
    let remedy = match own.store {
        Store::Table if write.is_sqlite() => SQLITE_REMEDY,
        Store::Table if overwrites => "Lock the row before you read it, or let one UPDATE compute only what changes",
        Store::Key if overwrites => "Change the key with one command or script, or WATCH it before you read it",
        Store::File if overwrites => "Hold one lock from the read to the end of the write",
        _ => return None,
    };
    let mut name = own.label.clone();
    if own.store == Store::Table {
        name.extend([".", mask_column(write, lost_column(evidence, stale)?)]);
    }
    let decision = evidence.race(stale, |other| has_lost_value(evidence, other));
    Some(decision.named(&format!("Lost update of {name}"), &format!("lost update of {name}"), remedy))
}

/// Whether the read returned the value that is lost. A key or a file counts as a single value.
fn has_lost_value<'a>(evidence: &Evidence<'a, '_>, stale: StaleRead<'a>) -> bool {
    stale.write.access.store != Store::Table || lost_column(evidence, stale).is_some()
}

/// The column in which `write` undoes the change that was missed.
fn lost_column<'a>(evidence: &Evidence<'a, '_>, StaleRead { read, missed, write }: StaleRead<'a>) -> Option<&'a str> {
    let (differences, replaced) = (evidence.differences(write), &missed.access.replaced);
    for cell @ (column, _) in &write.access.written {
        let was_read = read.reads_column(column);
        // SQLite's statements are not visible, so there the write has to restore the old value.
        let is_lost =
            if write.is_sqlite() { replaced.contains(cell) } else { was_read && has_column(replaced, column) };
        // If no rows were compared, any column of the wrong table counts.
        if is_lost && (differences.is_empty() || differences.iter().any(|it| it.field.eq_ignore_ascii_case(column))) {
            return Some(column);
        }
    }
    None
}

/// `update` is the visible write of one copy. The other copy must have read the row earlier, and not written that column.
fn from_copies<'a>(evidence: &Evidence<'a, '_>, update: ActionAccess<'a>) -> Option<Decision<'a>> {
    if !update.is_sqlite() || update.access.replaced.is_empty() {
        return None;
    }
    let (column, _) = update.access.written.iter().find(|cell| is_wrong_value(evidence, update, cell))?;
    let read = evidence.reads_of(update).rfind(|read| read.is_before(update) && are_copies(evidence, *read, update))?;
    if evidence.work_of(read).any(|it| it.overlaps(update) && has_column(&it.access.written, column)) {
        return None;
    }
    let steps = vec![read.action, evidence.read_before(update)?.action, update.action];
    let table = &update.access.label;
    let column = mask_column(update, column);
    let name = format!("lost update of {table}.{column}, which two copies have read and only one has changed");
    let decision = Decision::new(steps).blaming(read.action, Role::StaleRead).blaming(update.action, Role::StaleWrite);
    Some(decision.named(&format!("Lost update of {table}.{column}"), &name, SQLITE_REMEDY))
}

fn mask_column<'a>(write: ActionAccess<'_>, column: &'a str) -> &'a str {
    if write.access.masked_columns.iter().any(|masked| masked == column) { crate::plans::secrets::MASK } else { column }
}

fn is_wrong_value(evidence: &Evidence<'_, '_>, update: ActionAccess<'_>, (column, value): &Cell) -> bool {
    evidence.differences(update).iter().any(|it| it.field == *column && it.value == *value)
}

/// Whether the accesses belong to two equal requests that were both confirmed.
fn are_copies(evidence: &Evidence<'_, '_>, one: ActionAccess<'_>, other: ActionAccess<'_>) -> bool {
    let (Some(one), Some(other)) = (evidence.facts.request_of(one.action), evidence.facts.request_of(other.action))
    else {
        return false;
    };
    is_confirmed(one) && is_confirmed(other) && one.step != other.step && one.asked == other.asked
}

const fn is_confirmed(request: &Request<'_>) -> bool {
    matches!(request.status, Some(200..400))
}

fn has_column(cells: &[Cell], column: &str) -> bool {
    cells.iter().any(|cell| cell.0 == column)
}
