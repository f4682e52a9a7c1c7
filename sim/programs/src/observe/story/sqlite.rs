//! Reports which tables an SQLite transaction has read, and which rows it has changed.

use std::{collections::BTreeMap, mem};

use dacapo_picture::detail::Action;
use dacapo_preload::observed::Verb;

use super::{Observer, actions, readers::Readers, rows::SeenPages, ties::Thread};
use crate::observe::{
    files::FileCall,
    sqlite::{
        fold::{Fold, Progress, database_of},
        format::MAGIC,
    },
};

#[derive(Default)]
pub(super) struct Databases {
    /// By machine and path.
    all: BTreeMap<(String, String), Database>,
    /// The thread that made the last file call, if that call was SQLite's.
    last: Option<Thread>,
    pub(super) readers: Readers,
}

#[derive(Default)]
struct Database {
    fold: Fold,
    pages: SeenPages,
    /// What each thread has read since the last commit.
    readings: BTreeMap<Thread, Reading>,
}

struct Reading {
    request: Option<u64>,
    action: u64,
    /// The tables that it has read, each with its rows if there is at most one.
    tables: Vec<(String, Option<String>)>,
}

impl Databases {
    pub(super) fn stop(&mut self, machine: &str) {
        for (_, database) in self.all.iter_mut().filter(|(key, _)| key.0 == machine) {
            *database = Database::default();
        }
    }
}

impl Observer {
    /// Processes a call if it is SQLite's, and returns whether it is. Without a thread, only its pages are recorded.
    pub(super) fn on_sqlite(&mut self, host: usize, thread: Option<Thread>, call: &FileCall<'_>) -> bool {
        let key = (self.machines[host].clone(), database_of(&call.path).to_owned());
        let has_header = call.offset == Some(0) && call.data.starts_with(MAGIC);
        let Some(mut database) = self.sqlite.all.remove(&key).or_else(|| has_header.then(Database::default)) else {
            // A close, or a call on a database's folder, is SQLite's too if it directly follows such a call of the same thread.
            let mut folders = self.sqlite.all.keys().filter_map(|(_, path)| path.rsplit_once('/'));
            self.sqlite.last.take_if(|_| call.verb != Verb::Close && !folders.any(|(folder, _)| folder == call.path));
            return self.sqlite.last == thread;
        };
        let progress = database.fold.on_call(call);
        if let Some(reading) = thread.and_then(|thread| database.readings.get(&thread)) {
            let statements = self.sqlite.readers.statements(reading.action);
            match (&progress, call.verb) {
                (Some(Progress::Ends(_)), _) => statements.on_commit(),
                (_, Verb::Lock) => statements.on_lock(&self.stack),
                _ => {}
            }
        }
        match progress {
            Some(Progress::Ends(end)) => {
                let changes = database.pages.commit(mem::take(&mut database.fold.written));
                database.readings.clear();
                if let Some(thread) = thread {
                    let mut action = actions::for_transaction(&key.1, end, &changes);
                    (action.machine, action.object) = key.clone();
                    let tie = self.ties.tie_for(thread, &action);
                    action.meaning.stack.clone_from(&self.stack);
                    self.add(thread, tie, action);
                }
            }
            Some(Progress::Reads(number)) => {
                let table = database.pages.read(number, call.data);
                self.add_reading(thread, &key, &mut database, table);
            }
            Some(Progress::Begins) => self.add_reading(thread, &key, &mut database, None),
            Some(Progress::Spills) | None => {}
        }
        self.sqlite.all.insert(key, database);
        self.sqlite.last = thread;
        true
    }

    /// Records a read. Everything that a thread reads for one request is one action.
    fn add_reading(
        &mut self,
        thread: Option<Thread>,
        key: &(String, String),
        database: &mut Database,
        table: Option<(String, Option<String>)>,
    ) {
        let Some(thread) = thread.filter(|_| self.has_begun) else { return };
        let tie = self.ties.tie_for(thread, &Action::default());
        let known = database.readings.remove(&thread).filter(|reading| reading.request == tie.request);
        let mut reading = known.unwrap_or_else(|| {
            let mut action = actions::for_reading(&key.1, &[]);
            (action.machine, action.object) = key.clone();
            Reading { request: tie.request, action: self.add(thread, tie, action), tables: Vec::new() }
        });
        self.sqlite
            .readers
            .statements(reading.action)
            .on_read(&self.stack, table.as_ref().map(|(name, _)| name.to_lowercase()));
        // A table is listed again only with rows that are new. Those replace an entry without rows.
        if let Some((name, rows)) = table
            && !reading.tables.iter().any(|items| items.0 == name && (rows.is_none() || items.1 == rows))
        {
            reading.tables.retain(|items| items.0 != name || items.1.is_some());
            reading.tables.push((name, rows));
            self.update(thread.host, reading.action, actions::for_reading(&key.1, &reading.tables));
        }
        database.readings.insert(thread, reading);
    }
}
