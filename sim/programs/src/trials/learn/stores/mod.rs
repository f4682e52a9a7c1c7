//! Completes access sets where the traffic does not show what a request uses.
//!
//! 1. A statement is *understood* if the catalogue says that it names only plain tables, and runs no code of the database.
//! 2. If a request has any other statement, or an encrypted connection, one more baseline measures it (`measuring`). It wrote the
//!    tables whose rows differ, and read those whose counters have grown (`tally`). All requests are measured if a database is in
//!    use and no traffic to it is seen, as behind a Unix socket.
//! 3. The measured tables are added to each access that may have used them. So statements only say where to hold. An encrypted
//!    message counts as a commit if the server syncs before it replies.
//! 4. Any remaining access may use anything in its store: all tables, or all keys of that Redis. So may a script or an unknown
//!    command. That makes requests conflict, but is not evidence of a read or an effect.
//!
//! All servers of SQL count as one store, so a pooler or a replica in between does not matter. SQLite needs none of this: its
//! writes are taken from its pages, and each transaction counts as a read of all its tables. An access's `unseen` holds what it
//! may use without showing it, and an `Opaque` resource stands for unknown state of a store.

mod measuring;
mod tally;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{Trial, TrialRequest};

use self::tally::Tally;
use crate::script::{
    Access, AccessKind, Moment, Part, Resource, ScriptRun,
    databases::{Catalogue, Clarity, Report},
    without_ids,
};

type Resources = BTreeSet<Resource>;

/// What is known of the stores of an application.
#[derive(Default)]
pub(crate) struct Stores {
    catalogue: Catalogue,
    tables: Arc<Resources>,
    /// The keys that the test was seen to use in each store other than SQL.
    keys: BTreeMap<ServiceName, Arc<Resources>>,
    /// A database is in use, and no traffic to it is seen.
    is_unobserved: bool,
    /// The measurements by request id and status. Requests that were not measured use those by route and status.
    by_request: BTreeMap<(u32, u16), Tally>,
    by_route: BTreeMap<(String, u16), Tally>,
}

/// What an access may do besides what it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reach {
    Nothing,
    Reads,
    /// Its write may lead to other writes.
    Cascades,
    /// Its write may lead to reads and other writes.
    Triggers,
    Anything,
}

impl Stores {
    /// Builds the stores from a traced replay that has asked for the catalogue.
    pub(crate) fn of(replay: &ScriptRun) -> Self {
        let mut stores = Self::default();
        if let Some(Report::Catalogue(catalogue)) = replay.reports.last() {
            stores.catalogue = catalogue.clone();
        }
        let mut tables: Resources = stores.catalogue.tables.iter().cloned().map(Resource::Table).collect();
        let is_seen = replay.accesses.iter().any(|access| access.unseen.is_sql);
        stores.is_unobserved = !is_seen && (stores.catalogue.has_gaps || !tables.is_empty());
        let mut kinds_of_keys = BTreeSet::new();
        for access in &replay.accesses {
            let Some(store) = &access.unseen.store else { continue };
            for resource in access.reads.union(&access.writes) {
                match resource {
                    Resource::Table(_) => _ = tables.insert(resource.clone()),
                    // Conflicts ignore ids, so one key represents its kind.
                    Resource::Key(name) if !kinds_of_keys.insert((store, without_ids(name))) => {}
                    _ => _ = Arc::make_mut(stores.keys.entry(store.clone()).or_default()).insert(resource.clone()),
                }
            }
        }
        Self { tables: tables.into(), ..stores }
    }

    /// Completes the accesses of a traced run of these requests.
    pub(crate) fn complete(&self, run: &mut ScriptRun, trial: &Trial) {
        let mut all = std::mem::take(&mut run.accesses);
        for response in run.responses.iter().filter(|_| self.is_unobserved) {
            all.push(self.unobserved_access((response.part, response.id)));
        }
        let mut by_request: BTreeMap<(Part, u32), Vec<&mut Access>> = BTreeMap::new();
        for access in &mut all {
            by_request.entry(access.request).or_default().push(access);
        }
        for ((part, id), mut accesses) in by_request {
            let (request, response) = (trial.request(id), run.of(part).find(|response| response.id == id));
            let tally =
                request.zip(response).and_then(|(request, response)| self.tally(request, response.answer.status));
            let moments = if matches!(part, Part::Tried(_)) { &run.moments[..] } else { &[] };
            self.complete_request(&mut accesses, tally, request.is_some_and(|it| it.is_read), moments);
        }
        // No hold can be placed, so the access set must not count as precise: timings have to find the races.
        for access in all.iter_mut().filter(|it| self.is_unobserved && it.unseen.is_sql && !it.writes.is_empty()) {
            Arc::make_mut(&mut access.unseen.writes).extend(access.unseen.store.clone().map(Resource::Opaque));
        }
        run.accesses = all;
    }

    /// Whether a statement may write tables that it does not name, as through a view, a function, a parent or a trigger.
    pub(crate) fn may_write_unnamed(&self, access: &Access) -> bool {
        access.unseen.is_sql && matches!(self.reach(access), Reach::Triggers | Reach::Anything)
    }

    fn tally(&self, request: &TrialRequest, status: u16) -> Option<&Tally> {
        self.by_request.get(&(request.id, status)).or_else(|| self.by_route.get(&(request.route.clone(), status)))
    }

    /// A placeholder access for all that a request does at a database whose traffic is not seen. No hold can stop it.
    fn unobserved_access(&self, request: (Part, u32)) -> Access {
        let mut access = Access { request, name: "use of the database".to_owned(), ..Access::default() };
        access.unseen.store = self.catalogue.databases.first().map(|(server, _)| ServiceName::of(server.as_str()));
        (access.unseen.is_sql, access.unseen.clarity) = (true, Clarity::Unknown);
        access
    }

    fn reach(&self, access: &Access) -> Reach {
        match access.unseen.clarity {
            Clarity::Unknown | Clarity::Unreadable => return Reach::Anything,
            Clarity::UnknownRead => return Reach::Reads,
            Clarity::Parsed if !access.unseen.is_sql || access.kind == AccessKind::Commit => return Reach::Nothing,
            Clarity::Parsed => {}
        }
        let Catalogue { tables, indirect, functions, triggering, cascading, has_gaps, .. } = &self.catalogue;
        let is_indirect = |name: &String| indirect.contains(name) || !tables.contains(name);
        let may_be_function = |name: &String| functions.contains(name) || *has_gaps || tables.is_empty();
        let (names, written) = (&access.unseen.names, || table_names(&access.writes));
        // A trigger or a rule may write elsewhere, and report that no row has changed.
        let is_diverted = matches!(access.verb.as_str(), "INSERT" | "UPDATE" | "DELETE")
            && access.writes.is_empty()
            && table_names(&access.reads).any(|name| triggering.contains(name));
        let reads_more = table_names(&access.reads).any(is_indirect) || names.iter().any(|it| indirect.contains(it));
        let cascades = access.verb != "INSERT" && written().any(|name| cascading.contains(name));
        if names.iter().any(may_be_function) || written().any(is_indirect) || is_diverted {
            Reach::Anything
        } else if written().any(|name| triggering.contains(name)) || (cascades && reads_more) {
            Reach::Triggers
        } else if cascades {
            Reach::Cascades
        } else if reads_more {
            Reach::Reads
        } else {
            Reach::Nothing
        }
    }

    fn complete_request(&self, accesses: &mut [&mut Access], tally: Option<&Tally>, is_read: bool, moments: &[Moment]) {
        let reaches: Vec<Reach> = accesses.iter().map(|access| self.reach(access)).collect();
        let named: Resources = accesses.iter().flat_map(|access| access.writes.iter().cloned()).collect();
        let last_commit = accesses.iter().rposition(|access| is_encrypted_commit(access, moments));
        // Ignore a measurement without writes if the request commits in this run, since it then does something else.
        let tally = tally.filter(|tally| last_commit.is_none() || is_read || !tally.writes.is_empty());
        let mut pending = Resources::new();
        for (index, (access, reach)) in accesses.iter_mut().zip(reaches).enumerate() {
            match tally.filter(|_| access.unseen.is_sql) {
                _ if reach == Reach::Nothing => {}
                // An encrypted message gets its kind from the syncs of the server. After the last commit, it can only read.
                Some(tally) if access.unseen.clarity == Clarity::Unreadable => {
                    let is_over = last_commit.is_some_and(|last| last < index);
                    add_measured(access, if is_over { Reach::Reads } else { reach }, tally, &named);
                    if access.kind == AccessKind::Write && last_commit.is_some() {
                        let commits = is_encrypted_commit(access, moments);
                        access.kind = if commits { AccessKind::Commit } else { AccessKind::PendingWrite };
                    }
                    continue;
                }
                Some(tally) => add_measured(access, reach, tally, &named),
                None => self.add_anything(access, reach, is_read),
            }
            if access.unseen.is_sql {
                follow_transaction(access, reach, &mut pending);
            }
        }
    }

    /// Assumes that an access may use anything in its store. An apparent read is assumed not to write, or it would race with every change.
    fn add_anything(&self, access: &mut Access, reach: Reach, is_read: bool) {
        let Some(store) = access.unseen.store.clone() else { return };
        let all = if access.unseen.is_sql { Some(&self.tables) } else { self.keys.get(&store) };
        let all = all.cloned().unwrap_or_default();
        if reach != Reach::Cascades {
            access.unseen.reads = Arc::clone(&all);
        }
        if reach != Reach::Reads && !is_read {
            access.unseen.writes = all;
            if access.writes.is_empty() {
                access.reads.insert(Resource::Opaque(store.clone()));
                access.writes.insert(Resource::Opaque(store));
            }
        }
        set_kind(access);
    }
}

/// Adds the measured tables to an access. `named` is what the statements of its request write by name.
fn add_measured(access: &mut Access, reach: Reach, tally: &Tally, named: &Resources) {
    for resources in [&mut access.reads, &mut access.writes] {
        resources.retain(|resource| !matches!(resource, Resource::Opaque(_)));
    }
    if reach != Reach::Cascades {
        access.reads.extend(tally.reads.iter().cloned());
        access.unseen.reads = Arc::clone(&tally.possible_reads);
    }
    if reach != Reach::Reads {
        let own = tally.writes.iter().filter(|table| reach == Reach::Anything || !named.contains(table));
        access.writes.extend(own.cloned());
        access.unseen.writes = Arc::clone(&tally.possible_writes);
    }
    set_kind(access);
}

fn set_kind(access: &mut Access) {
    access.kind = match access.kind {
        _ if access.writes.is_empty() => AccessKind::Read,
        AccessKind::Commit => AccessKind::Commit,
        _ if access.unseen.is_in_transaction => AccessKind::PendingWrite,
        _ => AccessKind::Write,
    };
}

/// Gives a commit the writes that were added to the statements of its transaction.
fn follow_transaction(access: &mut Access, reach: Reach, pending: &mut Resources) {
    let commits = access.kind == AccessKind::Commit || matches!(access.verb.as_str(), "COMMIT" | "END");
    if commits && !pending.is_empty() {
        access.kind = AccessKind::Commit;
        access.writes.retain(|resource| !matches!(resource, Resource::Opaque(_)));
        access.writes.append(pending);
    } else if access.kind == AccessKind::PendingWrite && reach != Reach::Nothing {
        pending.extend(access.writes.iter().cloned());
    }
}

/// Whether an access is an unreadable message to a database, and another host syncs before its sender gets a reply.
fn is_encrypted_commit(access: &Access, moments: &[Moment]) -> bool {
    let Some([message, later @ ..]) = moments.get(access.moment..) else { return false };
    let mut until_reply = later.iter().take_while(|moment| moment.receiver().as_ref() != Some(&message.host));
    access.unseen.is_sql
        && access.unseen.clarity == Clarity::Unreadable
        && until_reply.any(|moment| moment.point == "sync" && moment.host != message.host)
}

fn table_names(resources: &Resources) -> impl Iterator<Item = &String> {
    resources.iter().filter_map(|resource| if let Resource::Table(name) = resource { Some(name) } else { None })
}
