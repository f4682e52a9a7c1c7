//! The pattern in which two requests look for a row, miss each other's insert, and both insert the row.

use dacapo_picture::detail::meaning::{Operation, Store};

use super::{ActionAccess, Decision, Evidence, StaleRead};

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    // One request has made `read` and then `write`. `missed` is the other's change, which that read did not see.
    for stale @ StaleRead { read, missed, write } in evidence.stale.iter().copied() {
        let both_insert = inserts_into(missed, read) && inserts_into(write, read);
        if !(both_insert && evidence.read_before(missed).is_some() && is_check(stale)) {
            continue;
        }
        let remedy = if evidence.facts.has_failed(write.action) {
            "Insert without the check, and treat a conflict as a row that exists"
        } else if evidence.is_surplus(write) {
            "Add a unique constraint and handle its conflict, or hold a lock over both steps"
        } else {
            continue;
        };
        let table = &read.access.label;
        let (mistake, name) = (format!("Double insert into {table}"), format!("check then insert in {table}"));
        return Some(evidence.race(stale, is_check).named(&mistake, &name, remedy));
    }
    None
}

fn inserts_into(ActionAccess { access, .. }: ActionAccess<'_>, read: ActionAccess<'_>) -> bool {
    read.access.store == Store::Table && access.operation == Operation::Insert && access.object == read.access.object
}

/// Whether the read looked for a value that both requests insert. With SQLite, a read's conditions are not visible.
fn is_check(StaleRead { read, missed, write }: StaleRead<'_>) -> bool {
    if read.is_sqlite() {
        return missed.access.written.iter().any(|cell| write.access.written.contains(cell));
    }
    let is_empty_or_count = read.action.meaning.is_empty || read.action.meaning.row.len() == 1;
    is_empty_or_count && read.access.conditions.iter().any(|(_, value)| writes(missed, value) && writes(write, value))
}

fn writes(insert: ActionAccess<'_>, value: &str) -> bool {
    insert.access.written.iter().any(|cell| cell.1 == value)
}
