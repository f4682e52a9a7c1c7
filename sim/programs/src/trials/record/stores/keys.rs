//! Decides which Redis keys go into which fixture. Suites roll their rows back but leave their keys, so most keys are stale.
//!
//! * A test that changes keys between two requests begins a new test case.
//! * A case of a test client gets the keys that its requests use, and the latest that the test has set itself. If a request
//!   searches a database, the case gets all keys of that database. A case of a test from outside always gets all keys.
//! * No fixture has a *queue*, or a worker would run the jobs of earlier requests in a trial. A queue is a list, a sorted set or a
//!   stream from which a service takes items in the background, or to which requests only add.
//! * No fixture has the keys that only the services' background work uses, such as a heartbeat.
//! * It is unknown which database number a service will select. So the keys of a test client go to all numbers, apart from those
//!   in which the suite would notice them.
//! * A test gets no keys if it needs none: if it changes none itself, and either uses HTTP or has no rows.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    sync::Arc,
};

use dacapo_harness::plans::plan::TableRows;

use super::history::{Database, History, KeyId, Use};
use crate::{
    script::without_ids,
    tables::{copying::ROWS_MAX, redis::Usage},
    trials::{
        learn::listed,
        record::{Exchange, Rows},
    },
};

/// A case also gets this many of the latest keys that the test has set. Its requests may not use them, but another case's may.
pub(super) const SEEDS_MAX: usize = 32;

/// How many databases a server has by default.
const DATABASES: u32 = 16;

/// A time to live is rounded to this many steps, so that fixtures can share a key.
const TTL_STEPS: u64 = 100;

/// What the whole recording shows about its keys. Names omit their databases, since suite and service may use different ones.
#[derive(Default)]
struct Roles<'a> {
    queues: BTreeSet<&'a [u8]>,
    of_background: BTreeSet<&'a [u8]>,
    /// The names that the test and its requests use in each database, and the databases that requests search.
    used: BTreeMap<&'a Database, BTreeSet<&'a [u8]>>,
    searched: BTreeSet<&'a Database>,
}

/// Builds the tables that hold the keys in fixtures.
struct Builder<'a> {
    history: &'a History,
    roles: Roles<'a>,
    /// The tables that all fixtures have.
    common: Rows,
    /// A cache of tables by the key, the time of its version, and its time to live.
    tables: BTreeMap<(KeyId, u64, Option<u64>), Arc<TableRows>>,
    has_cut_test_case: bool,
}

/// Adds keys to the fixtures of a recording, and begins further test cases where needed. Returns notes.
pub(super) fn attach(history: &History, exchanges: &mut [Exchange]) -> Vec<String> {
    if !history.uses.iter().any(|it| it.is_of_test) {
        return Vec::new();
    }
    let roles = Roles::of(history, exchanges);
    let mut builder =
        Builder { history, roles, common: Rows::new(), tables: BTreeMap::new(), has_cut_test_case: false };
    let (mut inside, mut outside): (Vec<_>, Vec<_>) = exchanges.iter_mut().partition(|it| it.context.client.is_some());
    // A test from outside may run a mock.
    if !outside.is_empty() && inside.iter().all(|it| it.context.unproven.is_some()) {
        builder.attach_outside(&mut outside);
    } else {
        builder.attach_inside(&mut inside);
    }
    builder.notes()
}

impl<'a> Roles<'a> {
    fn of(history: &'a History, exchanges: &[Exchange]) -> Self {
        // The times of the commands that were sent to serve requests, each with whether the test's own process has sent it.
        let (mut roles, mut times_of_requests) = (Self::default(), BTreeSet::new());
        let (mut appended, mut read) = (BTreeSet::new(), BTreeSet::new());
        let names = |it: &'a Use| it.keys.iter().map(|id| history.keys[*id].key.name.as_slice());
        for it in exchanges.iter().flat_map(|exchange| uses_by(history, exchange)) {
            times_of_requests.insert((it.at_us, it.is_of_test));
            roles.searched.extend(it.is_search.then_some(&it.database));
            if it.usage == Usage::Append { &mut appended } else { &mut read }.extend(names(it));
        }
        roles.queues = &appended - &read;
        for it in &history.uses {
            let serves_request = times_of_requests.contains(&(it.at_us, false));
            if it.is_of_test || serves_request {
                roles.used.entry(&it.database).or_default().extend(names(it));
            } else {
                roles.of_background.extend(names(it));
                roles.queues.extend(names(it).filter(|_| it.usage == Usage::Take));
            }
        }
        for plain in history.keys.iter().filter(|it| !it.is_sequence()) {
            roles.queues.remove(plain.key.name.as_slice());
        }
        roles
            .of_background
            .retain(|name| roles.queues.contains(name) || roles.used.values().all(|it| !it.contains(name)));
        roles
    }

    /// The other database numbers that get copies of a database's keys.
    fn copies(&self, own @ (server, number): &Database) -> impl Iterator<Item = u32> {
        (0..DATABASES).filter(move |other_number| {
            let other = (server.clone(), *other_number);
            let shares_name = self.used.get(&other).is_some_and(|names| !names.is_disjoint(&self.used[own]));
            other_number != number && !shares_name && !self.searched.contains(&other)
        })
    }
}

impl Builder<'_> {
    /// Gives keys to the requests that the test has served in its own process.
    fn attach_inside(&mut self, exchanges: &mut [&mut Exchange]) {
        let mut ends_us: Vec<u64> = exchanges.iter().map(|it| it.answered_us).collect();
        ends_us.sort_unstable();
        // For each fixture, the keys that the test itself has changed since the previous response. Those are its *seeds*.
        let mut seeded = Vec::new();
        for Exchange { sent_us, context, .. } in exchanges.iter_mut().map(|it| &mut **it) {
            let previous_us = ends_us[..ends_us.partition_point(|us| us < sent_us)].last().copied().unwrap_or(0);
            let own = self.changed_by_test(&(previous_us..*sent_us));
            if !own.is_empty() && context.fixture.is_none() {
                context.fixture = context.client.as_ref().map(|client| client.rows.clone());
            }
            seeded.extend(context.fixture.is_some().then_some(own));
        }
        let has_rows = exchanges.iter().flat_map(|it| &it.context.fixture).any(|rows| !rows.is_empty());
        if !has_rows && seeded.iter().all(Vec::is_empty) {
            return;
        }
        self.build_common_tables(true);
        let mut seeds = VecDeque::new();
        for (test_case, own) in exchanges.chunk_by_mut(|_, next| next.context.fixture.is_none()).zip(seeded) {
            let exists =
                |id: &KeyId| self.history.version_at(*id, test_case[0].sent_us).is_some_and(|it| it.content.is_some());
            seeds.extend(own.into_iter().filter(exists));
            seeds.drain(..seeds.len().saturating_sub(SEEDS_MAX));
            let mut keys: BTreeSet<KeyId> = test_case.iter().flat_map(|exchange| self.used_by(exchange)).collect();
            keys.extend(&seeds);
            for exchange in test_case {
                self.add_keys(exchange, &keys);
            }
        }
    }

    /// Gives keys to the requests that the test has sent to a service.
    fn attach_outside(&mut self, exchanges: &mut [&mut Exchange]) {
        let (mut previous_us, mut has_changed) = (0, false);
        for exchange in exchanges.iter_mut() {
            let span = std::mem::replace(&mut previous_us, exchange.sent_us)..exchange.sent_us;
            if self.test_writes_in(&span) {
                exchange.context.fixture.get_or_insert_default();
                has_changed = true;
            }
        }
        let Some(first) = exchanges.first_mut().filter(|_| has_changed) else { return };
        // Without a first fixture, the keys that the test creates would count as those with which the services begin.
        first.context.fixture.get_or_insert_default();
        self.build_common_tables(false);
        let all = (0..self.history.keys.len()).collect();
        for exchange in exchanges.iter_mut().filter(|it| it.context.fixture.is_some()) {
            self.add_keys(exchange, &all);
        }
    }

    fn notes(&self) -> Vec<String> {
        let filled = self.history.uses.iter().filter(|it| it.is_of_test && it.may_write).flat_map(|it| &it.keys);
        let filled = filled.map(|id| &self.history.keys[*id]);
        let is_taken = |name: &[u8]| self.roles.of_background.contains(name);
        let queues: BTreeSet<String> = filled
            .filter(|it| {
                // A queue is worth a note if a service takes from it, or if a dump has seen it.
                self.roles.queues.contains(&*it.key.name) && (is_taken(&it.key.name) || !it.versions.is_empty())
            })
            .map(|it| without_ids(&it.key.name.escape_ascii().to_string()).trim_end_matches(':').to_owned())
            .collect();
        let mut notes = Vec::new();
        if !queues.is_empty() {
            notes.push(format!("these keys of Redis count as queues, and are in no fixture: {}", listed(queues)));
        }
        if self.has_cut_test_case {
            notes.push(format!("a fixture has only the latest {ROWS_MAX} keys of Redis"));
        }
        notes
    }

    fn is_loaded(&self, id: KeyId) -> bool {
        let name = self.history.keys[id].key.name.as_slice();
        !self.roles.queues.contains(name) && !self.roles.of_background.contains(name)
    }

    fn test_writes_in(&self, span: &Range<u64>) -> bool {
        let mut writes = self.history.uses_in(span).filter(|it| it.is_of_test && it.may_write);
        writes.any(|it| it.keys.is_empty() || it.keys.iter().any(|id| self.is_loaded(*id)))
    }

    fn changed_by_test(&self, span: &Range<u64>) -> Vec<KeyId> {
        let writes = self.test_writes_in(span);
        self.history.changed_in(span).filter(|id| writes && self.is_loaded(*id)).collect()
    }

    fn used_by(&self, exchange: &Exchange) -> Vec<KeyId> {
        let mut keys: Vec<KeyId> = self.history.changed_in(&(exchange.sent_us..exchange.answered_us)).collect();
        let mut searched = BTreeSet::new();
        for it in uses_by(self.history, exchange) {
            keys.extend(&it.keys);
            if it.is_search && searched.insert(&it.database) {
                keys.extend((0..self.history.keys.len()).filter(|id| self.history.keys[*id].database() == it.database));
            }
        }
        keys
    }

    fn build_common_tables(&mut self, with_copies: bool) {
        for database @ (server, number) in self.roles.used.keys().filter(|(server, _)| self.history.is_read(server)) {
            self.common.push(server.spared_table(*number, &self.roles.of_background).into());
            if with_copies {
                self.common.push(server.copies_table(*number, self.roles.copies(database)).into());
            }
        }
    }

    fn add_keys(&mut self, exchange: &mut Exchange, keys: &BTreeSet<KeyId>) {
        let mut tables: Rows = keys.iter().filter_map(|id| self.table(*id, exchange)).collect();
        self.has_cut_test_case |= tables.len() > ROWS_MAX;
        tables.drain(..tables.len().saturating_sub(ROWS_MAX));
        let context = &mut exchange.context;
        for rows in context.fixture.iter_mut().chain(context.client.as_mut().map(|client| &mut client.rows)) {
            rows.extend(self.common.iter().chain(&tables).cloned());
        }
    }

    /// The table that holds a key in the state in which a request found it.
    fn table(&mut self, id: KeyId, exchange: &Exchange) -> Option<Arc<TableRows>> {
        // A request of a test client may itself cause the first dump.
        let earliest_us = if exchange.context.client.is_some() { self.history.first_dump_us(id) } else { 0 };
        let (at_us, key) = (exchange.sent_us.max(earliest_us), &self.history.keys[id]);
        let version = self.history.version_at(id, at_us).filter(|_| self.is_loaded(id))?;
        let content = version.content.as_ref().filter(|it| it.expires_us.is_none_or(|us| us > at_us));
        // Loading deletes all other keys anyway.
        if content.is_none() && self.history.version_at(id, self.history.first_dump_us(id)).is_none() {
            return None;
        }
        let ttl_ms = content.and_then(|it| it.expires_us).map(|expires_us| {
            let (whole_us, passed_us) = (expires_us - version.dumped_us, at_us - version.dumped_us);
            // The time that has passed is rounded down to whole steps.
            (whole_us - passed_us + passed_us % whole_us.div_ceil(TTL_STEPS)).div_ceil(1_000)
        });
        let shared = self.tables.entry((id, version.dumped_us, ttl_ms));
        Some(Arc::clone(shared.or_insert_with(|| key.server.key_table(&key.key, content, ttl_ms).into())))
    }
}

/// The commands that the application has sent while it served a request.
fn uses_by<'a>(history: &'a History, exchange: &Exchange) -> Vec<&'a Use> {
    let span = exchange.sent_us..exchange.answered_us;
    history.uses_in(&span).filter(|it| it.is_of_test == exchange.context.client.is_some()).collect()
}
