//! Finds which of the dumped databases belong to a request that is served in the test's process, and gives it their rows.
//!
//! Many suites create a database for each case or worker. Two databases are *copies* if one has all tables of the other. A schema
//! that only one has does not count, since runners keep their own records there. Of a set of copies, a request gets one, which is
//! chosen at its response by the fields of [`Evidence`]. If two have the same evidence, the request is in doubt.
//!
//! An SQLite file that only other processes use, and no request, belongs to a tool such as cargo. It is in no fixture.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_harness::plans::plan::TableRows;

use super::{Rows, hooks::Versions};
use crate::{
    observe::protocols::http::Message,
    tables::copying::{DatabaseName, SQLITE, TableName, activity::Actor},
    trials::learn::test_cases::has_value,
};

/// Only this many most recently used databases are candidates for a request.
const CANDIDATES_MAX: usize = 64;

/// At most this many words of an exchange are searched for in rows. A word below the minimum length may match by chance.
const WORDS_MAX: usize = 64;
const WORD_BYTES_MIN: usize = 8;

/// A logical time that orders dumps and requests. No two requests begin at the same tick.
pub(super) type Tick = u64;

#[derive(Debug, Default)]
pub(super) struct Databases {
    all: Vec<Database>,
    indices: BTreeMap<DatabaseName, usize>,
    /// The indices of the candidates, the most recently used first.
    recent: Vec<usize>,
    now: Tick,
}

#[derive(Debug, Default)]
struct Database {
    kind: String,
    /// The name of the first database with these tables, so that equal tables of all cases are stored once.
    shown_name: String,
    tables: BTreeMap<TableName, Arc<TableRows>>,
    /// Its rows from each tick on.
    history: Vec<(Tick, Rows)>,
    used_at: Tick,
    users: BTreeSet<Actor>,
    /// The last request that has used it, and the tick of its response.
    served: Option<(Origin, Tick)>,
}

/// When a request has begun, and who serves it.
#[derive(Debug, Clone, Default)]
pub(super) struct Origin {
    pub(super) since: Tick,
    pub(super) actor: Actor,
    pub(super) worker: String,
    pub(super) case: Option<usize>,
    /// Another request is in flight, so this one may go to a mock while other cases use their databases.
    pub(super) is_nested: bool,
}

/// The rows before and after a request.
#[derive(Debug, Default)]
pub(super) struct RowsAround {
    pub(super) before: Rows,
    pub(super) after: Rows,
    /// Whether a database was used meanwhile.
    pub(super) is_used: bool,
    /// Whether the rows, or their changes, may be those of another worker.
    pub(super) is_in_doubt: bool,
}

/// The evidence that a database belongs to a request. An earlier field outweighs all later ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Evidence {
    is_used_meanwhile: bool,
    is_of_process: bool,
    /// How many words of the exchange, such as tokens and ids, are in its rows.
    words: usize,
    last_user: LastUser,
    /// This is weak, since some runtimes move a case from thread to thread.
    is_of_thread: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LastUser {
    OtherWorker,
    Unknown,
    SameCase,
}

impl Databases {
    pub(super) const fn tick(&mut self) -> Tick {
        self.now += 1;
        self.now
    }

    /// Records the tables that have changed since the last dump.
    pub(super) fn take_dump(&mut self, tables: Vec<TableRows>, versions: &mut Versions) {
        let mut by_database: BTreeMap<DatabaseName, BTreeMap<TableName, TableRows>> = BTreeMap::new();
        for table in tables {
            let name = DatabaseName { kind: table.kind.clone(), service: String::new(), name: table.database.clone() };
            by_database.entry(name).or_default().insert((table.schema.clone(), table.table.clone()), table);
        }
        for (name, tables) in by_database {
            let (index, now) = (self.index_of(name, &tables), self.tick());
            let database = &mut self.all[index];
            for (name, mut table) in tables {
                table.database.clone_from(&database.shown_name);
                database.tables.insert(name, versions.share(table));
            }
            database.history.push((now, database.tables.values().cloned().collect()));
        }
    }

    /// Records that `users` have used a database. A database without tables is not known, and is skipped.
    pub(super) fn take_use(&mut self, name: &DatabaseName, users: BTreeSet<Actor>) {
        let Some(&index) = self.indices.get(name) else { return };
        self.all[index].used_at = self.tick();
        self.all[index].users.extend(users);
        self.recent.retain(|other| *other != index);
        self.recent.insert(0, index);
        self.recent.truncate(CANDIDATES_MAX);
    }

    /// Treats the first rows of this database as if they had existed before all requests.
    pub(super) fn backdate(&mut self, name: &DatabaseName) {
        if let Some(&index) = self.indices.get(name) {
            self.all[index].history[0].0 = 0;
        }
    }

    /// Chooses the databases of a request that gets its response now.
    pub(super) fn around(&mut self, origin: &Origin, exchange: [&Message; 2]) -> RowsAround {
        let mut around = RowsAround::default();
        let mut chosen: Vec<(usize, Evidence)> = Vec::new();
        for (index, evidence) in self.ranked(origin, exchange) {
            match chosen.iter().find(|(other, _)| self.all[*other].is_copy_of(&self.all[index])) {
                Some((_, best)) => around.is_in_doubt |= evidence.is_used_meanwhile && evidence == *best,
                None => chosen.push((index, evidence)),
            }
        }
        chosen.sort_by_key(|(index, _)| (&self.all[*index].kind, &self.all[*index].shown_name));
        let now = self.tick();
        for (index, evidence) in chosen {
            let database = &mut self.all[index];
            around.before.extend_from_slice(database.rows_at(origin.since));
            around.after.extend_from_slice(database.rows_at(now));
            around.is_used |= evidence.is_used_meanwhile;
            around.is_in_doubt |= database.is_shared_during(origin);
            let is_own_change =
                database.has_changed_since(origin.since) && (evidence.is_of_thread || evidence.words > 0);
            // A nested request becomes the last user only if the change is evidently its own.
            let is_surely_used = evidence.is_used_meanwhile && !around.is_in_doubt;
            if is_surely_used && (!origin.is_nested || is_own_change) {
                database.served = Some((origin.clone(), now));
            }
        }
        around
    }

    /// The indices of the candidates with their evidence, the likeliest first.
    fn ranked(&self, origin: &Origin, exchange: [&Message; 2]) -> Vec<(usize, Evidence)> {
        let used = self.recent.iter().filter(|index| self.all[**index].used_at > origin.since);
        let words = if used.count() > 1 { words_of(exchange) } else { BTreeSet::new() };
        let mut ranked = Vec::new();
        for &index in &self.recent {
            let database = &self.all[index];
            let evidence = database.evidence(origin, &words);
            let is_of_application = evidence.is_used_meanwhile || evidence.is_of_process || database.served.is_some();
            if is_of_application || database.kind != SQLITE {
                ranked.push((index, evidence));
            }
        }
        // On a tie, prefer a changed database, so that no change is missed. Then the newest: an earlier case may still poll an older one.
        ranked.sort_by_key(|&(index, evidence)| {
            let has_changed = self.all[index].has_changed_since(origin.since);
            Reverse((evidence, has_changed, evidence.is_used_meanwhile.then_some(index)))
        });
        ranked
    }

    fn index_of(&mut self, name: DatabaseName, tables: &BTreeMap<TableName, TableRows>) -> usize {
        *self.indices.entry(name).or_insert_with_key(|name| {
            let first = self.all.iter().find(|it| it.kind == name.kind && it.tables.keys().eq(tables.keys()));
            let shown_name = first.map_or(&name.name, |it| &it.shown_name).clone();
            self.all.push(Database { kind: name.kind.clone(), shown_name, ..Database::default() });
            self.all.len() - 1
        })
    }
}

impl Database {
    fn rows_at(&self, tick: Tick) -> &[Arc<TableRows>] {
        self.history.iter().rfind(|(since, _)| *since <= tick).map_or(&[], |(_, rows)| rows)
    }

    fn has_changed_since(&self, tick: Tick) -> bool {
        self.history.last().is_some_and(|(since, _)| *since > tick)
    }

    fn is_shared_during(&self, origin: &Origin) -> bool {
        let has_overlapped = |(other, until): &(Origin, Tick)| other.worker != origin.worker && *until > origin.since;
        self.served.as_ref().is_some_and(has_overlapped) && self.has_changed_since(origin.since)
    }

    fn evidence(&self, origin: &Origin, words: &BTreeSet<&str>) -> Evidence {
        let is_used_meanwhile = self.used_at > origin.since;
        let rows = self.history.last().filter(|_| is_used_meanwhile).map(|(_, rows)| rows);
        let last_user = match &self.served {
            Some((last, _)) if last.worker == origin.worker && last.case == origin.case => LastUser::SameCase,
            Some((last, _)) if last.worker != origin.worker && is_used_meanwhile => LastUser::OtherWorker,
            _ => LastUser::Unknown,
        };
        Evidence {
            is_used_meanwhile,
            is_of_process: self.users.iter().any(|user| user.process == origin.actor.process),
            words: rows.map_or(0, |rows| words.iter().filter(|word| has_value(rows, word)).count()),
            last_user,
            is_of_thread: is_used_meanwhile && self.users.contains(&origin.actor),
        }
    }

    fn is_copy_of(&self, other: &Self) -> bool {
        self.kind == other.kind
            && (self.shown_name == other.shown_name || self.has_tables_of(other) || other.has_tables_of(self))
    }

    fn has_tables_of(&self, other: &Self) -> bool {
        let has_schema = |schema: &String| schema.is_empty() || self.tables.keys().any(|(own, _)| own == schema);
        let mut names = other.tables.keys().filter(|(schema, _)| has_schema(schema)).peekable();
        names.peek().is_some() && names.all(|name| self.tables.contains_key(name))
    }
}

fn words_of(exchange: [&Message; 2]) -> BTreeSet<&str> {
    let mut texts = Vec::new();
    for message in exchange {
        texts.push(message.target.as_str());
        texts.extend(message.headers.iter().map(|(_, value)| value.as_str()));
        texts.extend(str::from_utf8(&message.body));
    }
    let words = texts.into_iter().flat_map(|text| text.split(|it: char| !it.is_alphanumeric() && !"-_.@".contains(it)));
    words.filter(|word| word.len() >= WORD_BYTES_MIN).take(WORDS_MAX).collect()
}
