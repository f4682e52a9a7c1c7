//! Tells housekeeping in a table from a request's own change of it.
//!
//! If each request notes a visit in `users`, one that renames a user still changes that table. It shows by writing the table more
//! often than any read does, or with another statement.

use std::collections::{BTreeMap, BTreeSet};

use super::Learned;
use crate::script::{AccessKind, Footprint, Resource};

/// How reads write a table on the side.
#[derive(Default)]
pub(crate) struct Routine {
    statements: BTreeSet<Option<u64>>,
    writes_max: usize,
}

impl Learned {
    pub(super) fn find_routines(&self) -> BTreeMap<Resource, Routine> {
        let mut routines: BTreeMap<Resource, Routine> = BTreeMap::new();
        for table in self.housekeeping.iter().filter(|it| matches!(it, Resource::Table(_))) {
            let routine = routines.entry(table.clone()).or_default();
            for id in self.ids().filter(|id| self.request(*id).is_read) {
                let statements = writes_of(&self.step(id).footprint, table);
                routine.writes_max = routine.writes_max.max(statements.len());
                routine.statements.extend(statements);
            }
        }
        routines
    }

    /// The housekeeping, without the tables that this footprint changes in a way of its own.
    pub(crate) fn housekeeping_in(&self, footprint: &Footprint) -> BTreeSet<Resource> {
        let mut housekeeping = self.housekeeping.clone();
        for (table, routine) in &self.routines {
            let statements = writes_of(footprint, table);
            if statements.len() > routine.writes_max || statements.iter().any(|it| !routine.statements.contains(it)) {
                housekeeping.remove(table);
            }
        }
        housekeeping
    }
}

/// The statement of each write to a table.
fn writes_of(footprint: &Footprint, table: &Resource) -> Vec<Option<u64>> {
    let writes = footprint.accesses.iter().filter(|it| it.kind != AccessKind::Commit && it.writes.contains(table));
    writes.map(|access| access.statement).collect()
}
