//! Describes what a request uses, in a form that holds in every run, and decides whether two requests conflict.
//!
//! Two requests conflict if one writes a table, key or file that the other uses. Rows are not told apart, since that would miss
//! inserts. A provider is not shared state: two requests do not conflict because both send a mail.
//! What a request may use without that being visible counts as used.

use std::collections::BTreeSet;

use dacapo_harness::plans::plan::Trial;

use crate::{
    script::{Access, AccessKind, AccessSet, Resource, without_ids},
    trials::learn::TestModel,
};

/// The resources of an access set, without the ids in their names.
#[derive(Debug, Clone, Default)]
pub(crate) struct Usage {
    pub(crate) reads: BTreeSet<Resource>,
    pub(crate) writes: BTreeSet<Resource>,
}

impl TestModel {
    /// The usage of a request in the replay of the whole test.
    pub(super) fn usage(&self, id: u32) -> Usage {
        self.usage_in(&self.step(id).access_set)
    }

    /// Like `usage_in`, but a suite with fixtures also leaves out bookkeeping tables, where a race only warns. If the request writes
    /// nothing else, its last write counts: a rate limiter comes before the work, and the note that a mail was sent comes after it.
    pub(super) fn usage_of_state(&self, trial: &Trial, access_set: &AccessSet) -> Usage {
        let all = self.usage_in(access_set);
        if self.whole.tables.is_empty() {
            return all;
        }
        let mut tables: BTreeSet<Resource> = self.state_tables(trial).into_iter().map(Resource::Table).collect();
        if !all.with_tables(&tables).is_precise() {
            let last_write = access_set.accesses.iter().rfind(|access| !access.writes.is_disjoint(&all.writes));
            tables.extend(last_write.into_iter().flat_map(|access| access.writes.iter().cloned()));
        }
        let usage = all.with_tables(&tables);
        if usage.is_precise() { usage } else { all }
    }

    /// The usage of an access set, without what all requests write on the side, such as a log.
    pub(super) fn usage_in(&self, access_set: &AccessSet) -> Usage {
        let Usage { reads, writes } = Usage::of(access_set);
        let housekeeping = shared_state(&self.housekeeping_in(access_set));
        Usage { reads: &reads - &housekeeping, writes: &writes - &housekeeping }
    }
}

impl Usage {
    pub(crate) fn of(access_set: &AccessSet) -> Self {
        let (mut reads, mut writes) = (access_set.reads(), access_set.writes());
        for access in &access_set.accesses {
            reads.extend(access.unseen.reads.iter());
            writes.extend(access.unseen.writes.iter());
        }
        Self { reads: shared_state(reads), writes: shared_state(writes) }
    }

    pub(super) fn of_access(access: &Access) -> Self {
        Self {
            reads: shared_state(access.reads.union(&access.unseen.reads)),
            writes: shared_state(access.writes.union(&access.unseen.writes)),
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.reads.extend(other.reads);
        self.writes.extend(other.writes);
    }

    /// Leaves out all other tables.
    fn with_tables(&self, tables: &BTreeSet<Resource>) -> Self {
        let mut usage = self.clone();
        for resources in [&mut usage.reads, &mut usage.writes] {
            resources.retain(|it| !matches!(it, Resource::Table(_)) || tables.contains(it));
        }
        usage
    }

    /// What one of the two writes, and the other uses.
    pub(super) fn contested<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Resource> {
        let written_here = self.writes.intersection(&other.writes).chain(self.writes.intersection(&other.reads));
        written_here.chain(self.reads.intersection(&other.writes))
    }

    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        self.contested(other).next().is_some()
    }

    /// Whether it writes only files, and reads none of those. A run that ends before their first reader takes them for logs,
    /// and shows no write.
    pub(super) fn may_pass_for_logging(&self) -> bool {
        !self.writes.is_empty()
            && self.writes.is_disjoint(&self.reads)
            && self.writes.iter().all(|resource| matches!(resource, Resource::File(_)))
    }

    /// Whether this shows what the request does. It does not for state in memory, in plain files, or behind an unknown protocol.
    pub(super) fn is_precise(&self) -> bool {
        self.writes.iter().any(|resource| matches!(resource, Resource::Table(_) | Resource::Key(_)))
            && !self.writes.iter().any(|resource| matches!(resource, Resource::Opaque(_)))
    }
}

impl Access {
    pub(super) fn resources(&self) -> impl Iterator<Item = &Resource> {
        self.reads.iter().chain(&self.writes)
    }

    pub(super) fn is_call_to_provider(&self) -> bool {
        self.resources().any(|resource| matches!(resource, Resource::Provider(_)))
    }

    /// Whether others can see a change once it has happened.
    pub(super) fn has_lasting_effect(&self) -> bool {
        self.kind != AccessKind::PendingWrite && !self.writes.is_empty()
    }
}

fn shared_state<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> BTreeSet<Resource> {
    let general = |resource: &Resource| match resource {
        Resource::Provider(_) => None,
        Resource::Key(name) => Some(Resource::Key(without_ids(name))),
        Resource::File(name) => Some(Resource::File(without_ids(name))),
        other => Some(other.clone()),
    };
    resources.into_iter().filter_map(general).collect()
}
