//! Distinguishes housekeeping writes to a table or key from a request's deliberate change of it.
//!
//! If each request records a visit in `users`, one that renames a user still changes that table. It is recognised by writing the
//! table more often than any read does, or with a different statement. And if some read only renews the expiry of a key, any
//! request that changes the key's value does so on purpose.

use std::collections::{BTreeMap, BTreeSet};

use super::TestModel;
use crate::script::{Access, AccessKind, AccessSet, Resource, without_ids};

/// The commands of Redis that change nothing but the expiry of a key.
const RENEWALS: [&str; 5] = ["EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "GETEX"];

/// How reads write a table as housekeeping: by which statements, and how often at most.
#[derive(Default)]
pub(crate) struct Routine {
    statements: BTreeSet<Option<u64>>,
    writes_max: usize,
}

impl TestModel {
    pub(super) fn find_routines(&self) -> BTreeMap<Resource, Routine> {
        let mut routines: BTreeMap<Resource, Routine> = BTreeMap::new();
        for table in self.housekeeping.iter().filter(|it| matches!(it, Resource::Table(_))) {
            let routine = routines.entry(table.clone()).or_default();
            for id in self.ids().filter(|id| self.request(*id).is_read) {
                let statements = writes_of(&self.step(id).access_set, table);
                routine.writes_max = routine.writes_max.max(statements.len());
                routine.statements.extend(statements);
            }
        }
        for key in self.housekeeping.iter().filter(|it| matches!(it, Resource::Key(_))) {
            let mut reads = self.ids().filter(|id| self.request(*id).is_read).map(|id| &self.step(id).access_set);
            let is_new = !routines.keys().any(|known| is_alike(known, key));
            // A read writes the key, but not its value: it only renews the expiry.
            if is_new && reads.any(|it| it.writes().contains(key) && writes_of(it, key).is_empty()) {
                routines.insert(key.clone(), Routine::default());
            }
        }
        routines
    }

    /// The housekeeping resources, without the tables and keys that this access set changes deliberately.
    pub(crate) fn housekeeping_in(&self, access_set: &AccessSet) -> BTreeSet<Resource> {
        let mut housekeeping = self.housekeeping.clone();
        for (table, routine) in &self.routines {
            let statements = writes_of(access_set, table);
            if statements.len() > routine.writes_max || statements.iter().any(|it| !routine.statements.contains(it)) {
                housekeeping.retain(|other| !is_alike(other, table));
            }
        }
        housekeeping
    }
}

/// The statement of each write to a table, or to the value of a key.
fn writes_of(access_set: &AccessSet, table: &Resource) -> Vec<Option<u64>> {
    let is_renewal = |access: &Access| RENEWALS.iter().any(|verb| access.verb.eq_ignore_ascii_case(verb));
    let changes = access_set.accesses.iter().filter(|it| it.kind != AccessKind::Commit && !is_renewal(it));
    changes.filter(|it| it.writes.iter().any(|written| is_alike(written, table))).map(|it| it.statement).collect()
}

/// Whether two resources are equal, apart from the ids in keys, which differ between runs.
fn is_alike(one: &Resource, other: &Resource) -> bool {
    match (one, other) {
        (Resource::Key(one), Resource::Key(other)) => without_ids(one) == without_ids(other),
        _ => one == other,
    }
}
