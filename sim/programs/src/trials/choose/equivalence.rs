//! Finds the kills that leave the same state as others, so that they can be dropped.
//!
//! * A program is killed once before its first lasting effect, and after each: a commit, a write outside a transaction, a call on
//!   a file, a call to a provider, a response. A kill after any other statement equals the one before. Background work begins anew.
//! * A database is killed once before each commit reaches it. A store of keys may forget, so it is also killed after each write.
//! * A kill after a sync equals that after the write before it. SQLite is killed once among the pages of a commit, and after it.
//! * Whatever the access set does not explain keeps every kill, as with an unknown protocol.
//!
//! No reset is dropped: an error that the application swallows shows at one statement only.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::NodeName;

use crate::{
    observe::Point,
    script::{Access, AccessSet, Moment, Resource},
};

/// The moments of a request, with what its access set says about them.
pub(super) struct Timeline<'a> {
    moments: &'a [Moment],
    /// By the positions of their moments.
    accesses: BTreeMap<usize, Vec<&'a Access>>,
    /// The hosts whose statements or commands were understood.
    stores: BTreeSet<NodeName>,
}

impl<'a> Timeline<'a> {
    pub(super) fn of(moments: &'a [Moment], access_set: &'a AccessSet) -> Self {
        let mut timeline = Self { moments, accesses: BTreeMap::new(), stores: BTreeSet::new() };
        for access in &access_set.accesses {
            timeline.accesses.entry(access.moment).or_default().push(access);
            if is_understood(access) && !is_call_on_file(access) {
                timeline.stores.extend(moments.get(access.moment).and_then(Moment::receiver));
            }
        }
        timeline
    }

    /// The positions of the moments at which a kill is needed. `can_reset` says whether a message can be lost in a reset.
    pub(super) fn kills(&self, can_reset: &dyn Fn(&Moment) -> bool) -> BTreeSet<usize> {
        let (mut kills, mut begun) = (BTreeSet::new(), BTreeSet::new());
        for (position, moment) in self.moments.iter().enumerate() {
            if self.stores.contains(&moment.host) {
                continue;
            }
            // The first moment of a host, and the first of its background work, always get a kill.
            let is_first = begun.insert((&moment.host, moment.is_late));
            match moment.receiver() {
                Some(store) if self.stores.contains(&store) && self.is_lasting(position, &store) => {
                    kills.insert(position);
                    kills.extend(self.kills_of_store(position, &store, can_reset));
                }
                Some(store) if self.stores.contains(&store) => kills.extend(is_first.then_some(position)),
                None if !is_first && self.is_redundant(position) => {}
                _ => _ = kills.insert(position),
            }
        }
        kills
    }

    /// Whether this message changes its store permanently. An SQL function may do so unseen, but then the store syncs first.
    fn is_lasting(&self, message: usize, store: &NodeName) -> bool {
        let reply = self.reply(message, store).unwrap_or(message);
        self.accesses_at(message).any(Access::has_lasting_effect)
            || self.moments[message..reply].iter().any(|moment| moment.host == *store && moment.point == "sync")
    }

    /// The moments at which a store is killed for one commit: its last before it, its first after it, and its reply.
    fn kills_of_store(&self, commit: usize, store: &NodeName, can_reset: &dyn Fn(&Moment) -> bool) -> Vec<usize> {
        let before = self.moments[..commit].iter().rposition(|moment| moment.host == *store);
        let during = (commit..self.moments.len()).find(|position| self.moments[*position].host == *store);
        let reply = self.reply(commit, store);
        // A kill during the commit loses its confirmation, as a reset does.
        let is_covered = before.is_some() && reply.is_some_and(|reply| can_reset(&self.moments[reply]));
        let may_forget = self.accesses_at(commit).flat_map(|it| &it.writes).any(|it| matches!(it, Resource::Key(_)));
        [before, during.filter(|_| !is_covered), reply.filter(|_| may_forget)].into_iter().flatten().collect()
    }

    fn reply(&self, message: usize, store: &NodeName) -> Option<usize> {
        let sender = &self.moments[message].host;
        let is_reply = |moment: &Moment| moment.host == *store && moment.receiver().as_ref() == Some(sender);
        self.moments[message..].iter().position(is_reply).map(|distance| message + distance)
    }

    /// Whether a kill after this file call leaves the same state as another kill.
    fn is_redundant(&self, call: usize) -> bool {
        let Moment { host, point, .. } = &self.moments[call];
        if self.accesses_at(call).any(|access| !access.writes.is_empty()) {
            return false;
        }
        let previous = self.moments[..call].iter().rfind(|moment| moment.host == *host);
        if point == "sync" && previous.is_some_and(|it| ["write", "rename"].contains(&it.point.as_str())) {
            return true;
        }
        let is_own = |access: &&&Access| access.step.as_ref().is_some_and(|step| step.host == *host);
        let last = self.accesses.range(..=call).flat_map(|(_, all)| all).rfind(is_own);
        let is_of_sqlite = last.is_some_and(|last| is_understood(last) && is_call_on_file(last));
        let next = self.accesses.range(call + 1..).flat_map(|(_, all)| all).find(is_own);
        let commit = next.filter(|next| next.has_lasting_effect()).map_or(call, |commit| commit.moment);
        let pages_left =
            self.moments.iter().take(commit).skip(call).filter(|it| it.host == *host && it.point == "write");
        // Without a journal, a kill before the last page tears the file. The pages that are left include this one.
        let is_before_last_page = point == "write" && pages_left.count() == 2;
        is_of_sqlite && !is_before_last_page
    }

    fn accesses_at(&self, position: usize) -> impl Iterator<Item = &'a Access> {
        self.accesses.get(&position).into_iter().flatten().copied()
    }
}

fn is_understood(access: &Access) -> bool {
    access.resources().any(|resource| matches!(resource, Resource::Table(_) | Resource::Key(_)))
}

fn is_call_on_file(access: &Access) -> bool {
    access.step.as_ref().is_none_or(|step| matches!(step.point.parse(), Ok(Point::File { .. })))
}
