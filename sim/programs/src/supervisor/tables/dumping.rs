//! Dumps the databases that a test uses while it is recorded. Only the server runs meanwhile, and nothing arrives anywhere.
//!
//! * For a hook, the databases that the test has used since the last dump are read before and after each request.
//! * A test that speaks HTTP gets a fixture only where it has changed a database itself. So a server is read when the test
//!   turns to it, and again before the test's next request. Of SQLite, the test's own writes tell that.
//! * A test that uses no database causes no dump.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

use dacapo_harness::plan::TableRows;
use dacapo_picture::words::grouped;
use dacapo_preload::observed::steps::{StepCall, StepKind};
use serde::Deserialize;

use super::SqliteFile;
use crate::{
    run_request::{Line, Packet},
    supervisor::Run,
    tables::{
        copying::{
            Access, DatabaseName, Dumped, Known, ROWS_MAX, SQLITE, database_of_client,
            placing::Target,
            told::{Change, Told},
        },
        sqlite,
    },
};

/// Servers are their places among [`Run::servers`].
#[derive(Debug, Default)]
pub(in crate::supervisor) struct Dumper {
    connections: BTreeMap<u64, Peer>,
    /// What the test has used since the last dump for a hook. The latest is the last.
    used: Vec<Peer>,
    /// The digest of each server's rows when the test turned to it, since its last request.
    before: BTreeMap<usize, u64>,
    /// The files of SQLite that the test has opened, and whether it has written each since its last request.
    pub(super) files: BTreeMap<String, bool>,
    /// A test client serves a request, so what the test's process sends is the application's.
    is_serving: bool,
    /// The databases whose rows the hook of the last request tells itself; none before the first.
    pub(super) of_hook: Option<Vec<String>>,
    at_start: BTreeMap<usize, Vec<Target>>,
    known: BTreeMap<DatabaseName, Known>,
    /// Of the last dump of each database of a server.
    digests: BTreeMap<DatabaseName, u64>,
    told: Told,
    notes: BTreeSet<String>,
}

/// What the test talks to.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Peer {
    Http,
    /// A server, and the database if the connection shows it.
    Server(usize, Option<String>),
    File(String),
    Other,
}

/// What a line of a hook has to do with dumps.
#[derive(Deserialize)]
struct HookLine {
    dacapo_test: String,
    /// The hook tells the rows of these itself.
    #[serde(default)]
    databases: Option<Vec<String>>,
}

type Dumps = Vec<(DatabaseName, Dumped)>;

impl Dumper {
    /// Takes a call on a file that the test has made.
    pub(in crate::supervisor) fn take_call(&mut self, bytes: &[u8]) {
        let Some(call) = StepCall::decode(bytes) else { return };
        let path = String::from_utf8_lossy(call.path);
        let name = path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")).unwrap_or(&path);
        if call.kind == StepKind::Lock {
            self.files.entry(name.to_owned()).or_default();
            self.uses(Peer::File(name.to_owned()));
        } else if call.kind == StepKind::Write
            && !path.ends_with("-shm")
            && let Some(is_written) = self.files.get_mut(name)
        {
            *is_written = true;
            self.uses(Peer::File(name.to_owned()));
        }
    }

    fn uses(&mut self, peer: Peer) {
        self.used.retain(|other| *other != peer);
        self.used.push(peer);
    }
}

impl Run<'_> {
    /// Takes a packet of a recorded test before it is told, and before it arrives.
    pub(in crate::supervisor) fn dump_for_packet(&mut self, packet: &Packet) -> io::Result<()> {
        let [Some(caller), Some(listener)] = packet.hosts.map(|n| self.specs.get(n)) else { return Ok(()) };
        if !caller.is_test || listener.is_test || packet.way == 1 {
            return Ok(());
        }
        let known = self.tables.dumper.connections.remove(&packet.connection);
        if packet.bytes.is_empty() {
            return Ok(());
        }
        let mut peer = known.unwrap_or_else(|| self.peer_of(packet));
        match &mut peer {
            Peer::Http if !self.tables.dumper.is_serving => {
                self.tell_service_disk(caller, false)?;
                self.dump_for_outside_request()?;
            }
            Peer::Server(nth, database) => {
                self.turn_to_server(*nth)?;
                *database = database_of_client(self.servers()[*nth].server.product, &packet.bytes).or(database.take());
                // So short a packet asks for TLS, or logs out.
                if packet.bytes.len() > 8 {
                    self.tables.dumper.uses(peer.clone());
                }
            }
            _ => {}
        }
        self.tables.dumper.connections.insert(packet.connection, peer);
        Ok(())
    }

    /// Takes a line of a hook before it is told. The hook sleeps after those that need a dump.
    pub(in crate::supervisor) fn dump_for_hook(&mut self, line: &str) -> io::Result<()> {
        let Ok(HookLine { dacapo_test: event, databases }) = serde_json::from_str(line) else { return Ok(()) };
        let dumper = &mut self.tables.dumper;
        let change = match event.as_str() {
            "request" => {
                dumper.of_hook = Some(databases.unwrap_or_default());
                Change::Any
            }
            "response" => Change::OfRows,
            _ => return Ok(()),
        };
        dumper.is_serving = change == Change::Any;
        let (of_hook, mut used, mut dumps) =
            (dumper.of_hook.clone().unwrap_or_default(), std::mem::take(&mut dumper.used), Dumps::new());
        // A later dump replaces one with the same tables, so guesses come first.
        used.sort_by_key(|peer| !matches!(peer, Peer::Server(_, None)));
        for peer in used {
            match peer {
                Peer::Server(nth, Some(name)) if !of_hook.contains(&name) => {
                    dumps.extend(self.dump_database(nth, &name)?);
                }
                Peer::Server(nth, None) if of_hook.is_empty() => {
                    let earlier = self.tables.dumper.digests.clone();
                    let all = self.dump_server(nth)?.into_iter();
                    dumps.extend(all.filter(|(name, dumped)| earlier.get(name) != Some(&dumped.digest())));
                }
                Peer::File(name) if of_hook.is_empty() => dumps.extend(self.dump_file_of_test(name)?),
                _ => {}
            }
        }
        for (name, _) in &mut dumps {
            name.service.clear();
        }
        let news = self.news(dumps, change)?;
        if news.is_empty() { Ok(()) } else { self.tell(&Line::Rows(news)) }
    }

    fn peer_of(&mut self, packet: &Packet) -> Peer {
        let letters = packet.bytes.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
        if letters > 0 && packet.bytes.get(letters) == Some(&b' ') {
            return Peer::Http;
        }
        let server = self.servers().iter().position(|it| it.server.host == packet.hosts[1]);
        server.map_or(Peer::Other, |nth| Peer::Server(nth, None))
    }

    fn turn_to_server(&mut self, nth: usize) -> io::Result<()> {
        if !self.tables.dumper.before.contains_key(&nth) {
            let digest = digest_of_all(&self.dump_server(nth)?);
            self.tables.dumper.before.insert(nth, digest);
        }
        Ok(())
    }

    /// Tells all databases of the services if the test has changed one, since their rows belong together.
    fn dump_for_outside_request(&mut self) -> io::Result<()> {
        let before = std::mem::take(&mut self.tables.dumper.before);
        let (mut has_changed, mut dumps) = (self.has_written_file_of_service(), Dumps::new());
        for (nth, digest) in &before {
            let own = self.dump_server(*nth)?;
            has_changed |= digest_of_all(&own) != *digest;
            dumps.extend(own);
        }
        if !has_changed {
            return Ok(());
        }
        for nth in (0..self.servers().len()).filter(|nth| !before.contains_key(nth)) {
            dumps.extend(self.dump_server(nth)?);
        }
        for files in self.machines.files(self.specs) {
            for path in files.opened_sqlite() {
                if let Some(SqliteFile { name, .. }) = SqliteFile::of(&files, &path) {
                    dumps.extend(self.or_note(name, sqlite::dump(&files, &path))?);
                }
            }
        }
        let news = self.news(dumps, Change::Any)?;
        self.tell(&Line::Rows(news))
    }

    fn has_written_file_of_service(&mut self) -> bool {
        let all = self.tables.dumper.files.iter_mut();
        let written: Vec<String> = all.filter_map(|(name, it)| std::mem::take(it).then(|| name.clone())).collect();
        let test = self.specs.len() - 1;
        written.iter().any(|name| {
            let files = self.files_of(test);
            files.path_of(test, name.as_ref()).is_some_and(|path| SqliteFile::of(&files, &path).is_some())
        })
    }

    fn dump_file_of_test(&mut self, name: String) -> io::Result<Option<(DatabaseName, Dumped)>> {
        let test = self.specs.len() - 1;
        let files = self.files_of(test);
        let Some(path) = files.path_of(test, Path::new(&name)) else { return Ok(None) };
        self.or_note(
            DatabaseName { kind: SQLITE.to_owned(), service: String::new(), name },
            sqlite::dump(&files, &path),
        )
    }

    fn dump_server(&mut self, nth: usize) -> io::Result<Dumps> {
        if !self.tables.dumper.at_start.contains_key(&nth) {
            let targets = self.visit(nth, Access::targets)?.unwrap_or_default();
            self.tables.dumper.at_start.insert(nth, targets);
        }
        let (mut dumps, service) = (Dumps::new(), self.servers()[nth].server.name.clone());
        match self.visit(nth, Access::database_names)? {
            Ok(names) => {
                for name in names {
                    dumps.extend(self.dump_database(nth, &name)?);
                }
            }
            Err(why) => self.note(format!("fixtures may lack rows of {service}: {why}"))?,
        }
        Ok(dumps)
    }

    fn dump_database(&mut self, nth: usize, database: &str) -> io::Result<Option<(DatabaseName, Dumped)>> {
        let name = self.servers()[nth].database(database);
        let mut known = self.tables.dumper.known.remove(&name).unwrap_or_default();
        let at_start = self.tables.dumper.at_start.get(&nth).cloned().unwrap_or_default();
        let dumped = self.visit(nth, |server, visit| server.dump(visit, database, &mut known, &at_start))?;
        // The test may have dropped it.
        if dumped.is_err() && self.visit(nth, Access::database_names)?.is_ok_and(|all| !all.contains(&name.name)) {
            return Ok(None);
        }
        self.tables.dumper.known.insert(name.clone(), known);
        self.tables.dumper.digests.extend(dumped.iter().map(|dumped| (name.clone(), dumped.digest())));
        self.or_note(name, dumped.map_err(|why| why.to_string()))
    }

    fn news(&mut self, dumps: Dumps, change: Change) -> io::Result<Vec<TableRows>> {
        let mut news = Vec::new();
        for (name, dumped) in dumps {
            for (_, table) in &dumped.too_large {
                let limit = grouped(ROWS_MAX as u64);
                self.note(format!("fixtures do not follow `{table}`, which has more than {limit} rows"))?;
            }
            news.extend(self.tables.dumper.told.news(&name, dumped, change));
        }
        Ok(news)
    }

    fn or_note(
        &mut self,
        name: DatabaseName,
        dumped: Result<Dumped, String>,
    ) -> io::Result<Option<(DatabaseName, Dumped)>> {
        match dumped {
            Ok(dumped) => Ok(Some((name, dumped))),
            Err(why) => self.note(format!("fixtures may lack rows of {}: {why}", name.name)).map(|()| None),
        }
    }

    fn note(&mut self, text: String) -> io::Result<()> {
        if self.tables.dumper.notes.insert(text.clone()) { self.tell(&Line::NoteOnRows(text)) } else { Ok(()) }
    }
}

fn digest_of_all(dumps: &Dumps) -> u64 {
    dumps.iter().map(|(_, dumped)| dumped.digest()).fold(0, u64::wrapping_add)
}
