//! Derives which tables were used in an interval, from their rows and the database's statistics counters.
//!
//! * A table was written if its rows differ. A confirmed change has also written what it has updated to the same values.
//! * It was read if it has more scans than writes can explain: those of an `UPDATE`, a `DELETE`, an upsert or a foreign key.
//! * It was not read if it has none, or only the one with which its rows were found for a change.
//! * Otherwise it was *possibly* read. So was a table that idle programs use too.

use std::{collections::BTreeSet, sync::Arc};

use super::Resources;
use crate::script::{
    Reading, Resource, Table,
    databases::{Catalogue, Counter, Counters},
};

#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    pub(super) reads: Resources,
    pub(super) writes: Resources,
    pub(super) possible_reads: Arc<Resources>,
    pub(super) possible_writes: Arc<Resources>,
}

/// The rows and counters at the start and at the end of an interval.
pub(super) struct Interval<'a> {
    pub(super) rows: [&'a Reading; 2],
    pub(super) counters: [&'a Counters; 2],
}

impl Tally {
    /// Counters include what was rolled back, so their writes count only if `is_change`.
    pub(super) fn of(interval: &Interval<'_>, catalogue: &Catalogue, is_change: bool) -> Self {
        let [before, after] = interval.counters;
        let has_counters = before.failure.is_none() && after.failure.is_none();
        let growth = if has_counters { after.since(before) } else { Vec::new() };
        let mut possible = if has_counters { after.opened.clone() } else { catalogue.tables.clone() };
        let (mut reads, mut writes) = (BTreeSet::new(), changed_tables(interval.rows));
        for counter in &growth {
            let name = counter.table.clone();
            if counter.written() > 0 && is_change {
                writes.insert(name.clone());
            }
            match was_read(counter, checks_of_keys(&name, &growth, catalogue)) {
                Some(true) => _ = reads.insert(name),
                Some(false) => {}
                None => _ = possible.insert(name),
            }
        }
        let tables = |names: &BTreeSet<String>| -> Resources {
            names.intersection(&catalogue.tables).cloned().map(Resource::Table).collect()
        };
        let is_blind = is_change && !has_counters && interval.rows.iter().any(|rows| !rows.unread.is_empty());
        Self {
            reads: tables(&reads),
            writes: tables(&writes),
            possible_reads: tables(&possible).into(),
            possible_writes: if is_blind { tables(&catalogue.tables).into() } else { Arc::default() },
        }
    }

    /// Demotes the reads of these tables to possible reads, since another program may have made them.
    pub(super) fn doubt_reads(&mut self, tables: &Resources) {
        Arc::make_mut(&mut self.possible_reads).extend(&self.reads & tables);
        self.reads = &self.reads - tables;
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.reads.extend(other.reads.iter().cloned());
        self.writes.extend(other.writes.iter().cloned());
        Arc::make_mut(&mut self.possible_reads).extend(other.possible_reads.iter().cloned());
        Arc::make_mut(&mut self.possible_writes).extend(other.possible_writes.iter().cloned());
    }
}

/// Whether the table was read. `None` if the counter is ambiguous: one `UPDATE` without an index fetches any number of rows.
const fn was_read(counter: &Counter, checks_of_keys: u64) -> Option<bool> {
    let own_scans = if counter.updated + counter.deleted > 0 { 1 } else { 0 };
    let has_unexplained_scans = counter.scans > counter.written() + checks_of_keys;
    if has_unexplained_scans || (counter.fetched > 0 && counter.written() == 0) {
        Some(true)
    } else if counter.scans <= own_scans && counter.fetched <= counter.updated + counter.deleted {
        Some(false)
    } else {
        None
    }
}

/// How often the server itself may have scanned a table for its foreign keys.
fn checks_of_keys(table: &str, growth: &[Counter], catalogue: &Catalogue) -> u64 {
    let refers = |from: &str, to: &str| catalogue.references.contains(&(from.to_owned(), to.to_owned()));
    let mut checks = 0;
    for other in growth.iter().filter(|other| other.written() > 0) {
        checks += if refers(&other.table, table) { other.inserted } else { 0 };
        checks += if refers(table, &other.table) { other.deleted } else { 0 };
    }
    checks
}

fn changed_tables([before, after]: [&Reading; 2]) -> BTreeSet<String> {
    let mut changed = BTreeSet::new();
    for (one, other) in [(before, after), (after, before)] {
        let differs = |table: &&Table| !other.tables.contains(table) && !other.is_unread(table);
        changed.extend(one.tables.iter().filter(differs).map(|table| table.name.clone()));
    }
    changed
}
