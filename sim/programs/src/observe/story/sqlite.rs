//! Folds the file calls of SQLite into what they mean: which tables were read, and which rows a commit has changed.

use std::collections::BTreeMap;

use dacapo_picture::detail::{
    Action, Effect, Kind,
    meaning::{Access, Operation, Store},
};
use dacapo_preload::observed::{Call, Verb};

use super::{
    Observer,
    btree::{PAGE_BYTES, Pages},
    ties::Thread,
};
use crate::observe::sqlite::format::MAGIC;

/// What stands before each page in the write-ahead log.
const FRAME_BYTES: usize = 24;

const COMMITS: &str = "commits to";

#[derive(Default)]
pub(super) struct Databases {
    /// By machine and path.
    all: BTreeMap<(String, String), Database>,
    /// The thread that made the last call on a file, if that was SQLite's.
    last: Option<Thread>,
}

#[derive(Default)]
struct Database {
    pages: Pages,
    uncommitted: BTreeMap<u32, Vec<u8>>,
    /// For each offset in the write-ahead log: the page there, and whether it ends a transaction.
    frames: BTreeMap<u64, (u32, bool)>,
    /// A journal that is deleted without having been written, or after it was read back, has undone a transaction.
    has_journaled: bool,
    /// What each thread has read since the last commit: for which request, in which action, and the tables.
    reading: BTreeMap<Thread, (Option<u64>, u64, Vec<String>)>,
}

enum Meaning {
    /// The name of a table, and the same with what it holds.
    Reads(Option<(String, String)>),
    Ends(&'static str),
}

impl Databases {
    pub(super) fn stop(&mut self, machine: &str) {
        for (_, database) in self.all.iter_mut().filter(|(key, _)| key.0 == machine) {
            *database = Database::default();
        }
    }

    /// Learns the pages from a call that is not shown.
    pub(super) fn follow(&mut self, machine: &str, bytes: &[u8]) {
        let Some(call) = Call::decode(bytes).filter(|call| call.result >= 0) else { return };
        let path = String::from_utf8_lossy(call.path);
        let key = (machine.to_owned(), database_of(&path).to_owned());
        if call.offset == Some(0) && call.data.starts_with(MAGIC) {
            self.all.entry(key.clone()).or_default();
        }
        if let Some(database) = self.all.get_mut(&key)
            && let Some(Meaning::Ends(_)) = database.take(&path[key.1.len()..], &call)
        {
            database.pages.commit(std::mem::take(&mut database.uncommitted));
            (database.reading, database.has_journaled) = Default::default();
        }
    }
}

impl Observer {
    /// Tells what a call means if it is SQLite's, and returns whether it is.
    pub(super) fn on_sqlite(&mut self, thread: Thread, path: &str, call: &Call<'_>) -> bool {
        let name = database_of(path);
        let key = (self.machines[thread.host].clone(), name.to_owned());
        if call.offset == Some(0) && call.data.starts_with(MAGIC) {
            self.sqlite
                .all
                .entry(key.clone())
                .or_insert_with(|| Database { has_journaled: call.verb == Verb::Write, ..Database::default() });
        }
        let Some(mut database) = self.sqlite.all.remove(&key) else {
            let is_folder = || self.sqlite.all.keys().any(|(_, it)| it.rsplit_once('/').is_some_and(|it| it.0 == path));
            self.sqlite.last = self.sqlite.last.filter(|_| call.verb == Verb::Close || is_folder());
            return self.sqlite.last == Some(thread);
        };
        let mut action = Action::new(Kind::File, format!("reads {name}"));
        (action.machine, action.object) = key.clone();
        match (call.result >= 0).then(|| database.take(&path[name.len()..], call)).flatten() {
            Some(Meaning::Ends(verb)) => {
                let (changes, accesses) = database.pages.commit(std::mem::take(&mut database.uncommitted));
                let changes = changes.join("; ");
                if verb == COMMITS {
                    action.meaning.accesses = accesses;
                }
                action.text = format!("{verb} {name}{}{changes}", if changes.is_empty() { "" } else { ": " });
                action.effect = Effect::Write;
                (database.reading, database.has_journaled) = Default::default();
                let tie = self.ties.of(thread, &action);
                self.add(thread, tie, action);
            }
            Some(Meaning::Reads(table)) if self.has_begun => {
                action.effect = Effect::Read;
                // Pages in the cache of a connection are read unseen.
                action.meaning.accesses.push(Access::new(Store::Table, "", Operation::Read));
                let tie = self.ties.of(thread, &Action::default());
                let known = database.reading.remove(&thread).filter(|(request, ..)| *request == tie.request);
                let (_, id, mut tables) = known.unwrap_or_else(|| (None, self.add(thread, tie, action), Vec::new()));
                let is_told =
                    |words: &str| tables.iter().any(|it| it == words || it.starts_with(&format!("{words} (")));
                if let Some((table, words)) = table.filter(|(_, words)| !is_told(words)) {
                    tables.retain(|known| *known != table);
                    tables.push(words);
                    let text = self.shown(&format!("reads {name}: {}", tables.join("; ")));
                    if let Some(action) = self.actions.get_mut(&id) {
                        action.text = text;
                        action.meaning.accesses.push(Access::new(Store::Table, &table.to_lowercase(), Operation::Read));
                    }
                }
                database.reading.insert(thread, (tie.request, id, tables));
            }
            _ => {}
        }
        self.sqlite.all.insert(key, database);
        self.sqlite.last = Some(thread);
        true
    }
}

/// The path of the database to which a file may belong.
fn database_of(path: &str) -> &str {
    ["-journal", "-wal", "-shm"].iter().find_map(|end| path.strip_suffix(end)).unwrap_or(path)
}

impl Database {
    /// Takes a call on the file with this suffix.
    fn take(&mut self, suffix: &str, call: &Call<'_>) -> Option<Meaning> {
        let (offset, is_page) = (call.offset.unwrap_or_default(), call.data.len() == PAGE_BYTES);
        let place = (offset / PAGE_BYTES as u64 + 1) as u32;
        match (suffix, call.verb) {
            ("-shm", Verb::LockShared) => return Some(Meaning::Reads(None)),
            // Each transaction begins with a look at the counter of changes.
            ("", Verb::Read) if offset == 24 => return Some(Meaning::Reads(None)),
            ("" | "-wal", Verb::Read) if is_page => {
                let number = if suffix.is_empty() { place } else { self.frames.get(&offset)?.0 };
                return (!self.uncommitted.contains_key(&number))
                    .then(|| Meaning::Reads(self.pages.read(number, call.data)));
            }
            ("-wal", Verb::Read | Verb::Write) if call.result as usize % PAGE_BYTES == FRAME_BYTES => {
                let [number, size, ..] = call.data.as_chunks::<4>().0 else { return None };
                // Frames that are written over were those of a rollback, or are in the database by now.
                if call.verb == Verb::Write {
                    for (page, _) in self.frames.split_off(&offset).values() {
                        self.uncommitted.remove(page);
                    }
                }
                self.frames.insert(offset + FRAME_BYTES as u64, (u32::from_be_bytes(*number), *size != [0; 4]));
            }
            ("-wal", Verb::Write) => {
                let (number, is_last) = *self.frames.get(&offset)?;
                self.write(number, call.data);
                return is_last.then_some(Meaning::Ends(COMMITS));
            }
            // With a log, these are checkpoints.
            ("", Verb::Write) if self.frames.is_empty() => self.write(place, call.data),
            ("-journal", Verb::Read) if call.result as usize == PAGE_BYTES => self.has_journaled = false,
            ("-journal", Verb::Write) => self.has_journaled = true,
            ("-journal", Verb::Delete | Verb::Truncate) | ("", Verb::Unlock) if !self.uncommitted.is_empty() => {
                return Some(Meaning::Ends(if self.has_journaled || suffix.is_empty() {
                    COMMITS
                } else {
                    "rolls back"
                }));
            }
            _ => {}
        }
        None
    }

    fn write(&mut self, number: u32, data: &[u8]) {
        let is_kept = data.len() == PAGE_BYTES && self.uncommitted.len() < Pages::MAX;
        self.uncommitted.insert(number, if is_kept { data.to_vec() } else { Vec::new() });
    }
}
