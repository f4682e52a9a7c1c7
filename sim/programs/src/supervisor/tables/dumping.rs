//! Dumps the databases that a test uses while it is recorded. Only the server runs meanwhile, and nothing arrives anywhere.
//!
//! * For a hook, the databases that the test has used since the last dump are read before and after each request.
//! * For a server on the test's host, they are read before any packet of HTTP arrives there, or at its client.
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
            Access, DatabaseDump, DatabaseName, ROWS_MAX, SQLITE, SchemaCache,
            activity::{Activity, Actor},
            database_of_client,
            digests::{Change, TableDigests},
            placing::Target,
        },
        sqlite,
    },
};

/// How a file of SQLite begins, as far as a write is told.
const SQLITE_HEAD: &[u8] = b"SQLite f";

/// Servers are their places among [`Run::servers`].
#[derive(Debug, Default)]
pub(in crate::supervisor) struct Dumper {
    connections: BTreeMap<u64, Peer>,
    /// The thread that has last opened a connection from each port.
    pub(super) callers: BTreeMap<u32, Actor>,
    /// What the test has used since the last dump for a request in its process, and who has. The latest is the last.
    used: Vec<(Peer, BTreeSet<Actor>)>,
    /// The files that it has written meanwhile, and that may be copies of a database.
    copies: BTreeMap<String, Actor>,
    /// The connections on which a server of the test owes a response.
    asking: BTreeSet<u64>,
    pub(super) has_asked_itself: bool,
    /// The digest of each server's rows when the test turned to it, since its last request.
    before: BTreeMap<usize, u64>,
    /// The files of SQLite that the test has opened, and whether it has written each since its last request.
    pub(super) files: BTreeMap<String, bool>,
    /// The workers whose test client serves a request. What the test's host sends meanwhile is the application's.
    serving: BTreeSet<String>,
    /// The databases whose rows the hook of the last request tells itself; none before the first.
    pub(super) of_hook: Option<Vec<String>>,
    at_start: BTreeMap<usize, Vec<Target>>,
    known: BTreeMap<DatabaseName, SchemaCache>,
    /// Of the last dump of each database of a server.
    digests: BTreeMap<DatabaseName, u64>,
    table_digests: TableDigests,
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
    #[serde(default)]
    worker: String,
    /// The hook tells the rows of these itself.
    #[serde(default)]
    databases: Option<Vec<String>>,
}

type Dumps = Vec<(DatabaseName, DatabaseDump)>;

impl Dumper {
    /// Takes a call on a file that the test has made.
    pub(super) fn take_call_on_file(&mut self, call: &StepCall<'_>, actor: Actor) {
        let path = String::from_utf8_lossy(call.path);
        let name = path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")).unwrap_or(&path);
        if call.kind == StepKind::Lock {
            self.files.entry(name.to_owned()).or_default();
            self.uses(Peer::File(name.to_owned()), actor);
        } else if call.kind == StepKind::Write
            && !path.ends_with("-shm")
            && let Some(is_written) = self.files.get_mut(name)
        {
            *is_written = true;
            self.uses(Peer::File(name.to_owned()), actor);
        } else if let Some(name) = self.committed_file(call.kind, name) {
            self.uses(Peer::File(name), actor);
        } else if call.kind == StepKind::Write && (call.data.is_empty() || call.data == SQLITE_HEAD) {
            self.copies.insert(path.to_string(), actor);
        }
    }

    /// The file whose transaction this call may commit. Another case may have had it dumped since its last write.
    fn committed_file(&self, kind: StepKind, path: &str) -> Option<String> {
        let name = path.strip_suffix("-journal").filter(|_| matches!(kind, StepKind::Write | StepKind::Delete))?;
        self.files.contains_key(name).then(|| name.to_owned())
    }

    /// Takes a packet to or from a server. Its responses count too, since a dump may overtake a statement.
    fn uses_server(&mut self, packet: &Packet) {
        // So short a packet asks for TLS, pings, or logs out.
        if let Some(peer @ Peer::Server(..)) =
            self.connections.get(&packet.connection).filter(|_| packet.bytes.len() > 8)
        {
            self.uses(peer.clone(), self.callers.get(&packet.ports[0]).copied().unwrap_or_default());
        }
    }

    fn uses(&mut self, peer: Peer, actor: Actor) {
        let place = self.used.iter().rposition(|(other, _)| *other == peer);
        let mut actors = place.map(|place| self.used.remove(place).1).unwrap_or_default();
        actors.insert(actor);
        self.used.push((peer, actors));
    }

    /// The databases whose rows a hook tells for the request that is under way.
    fn left_to_hook(&self) -> Vec<String> {
        self.of_hook.clone().filter(|_| !self.serving.is_empty()).unwrap_or_default()
    }
}

impl Run<'_> {
    /// Takes a packet of a recorded test before it is told, and before it arrives.
    pub(in crate::supervisor) fn dump_for_packet(&mut self, packet: &Packet) -> io::Result<()> {
        let [Some(caller), Some(listener)] = packet.hosts.map(|n| self.specs.get(n)) else { return Ok(()) };
        if caller.is_test && listener.is_test {
            return self.dump_for_own_server(packet);
        }
        if !caller.is_test {
            return Ok(());
        }
        if packet.way == 1 {
            self.tables.dumper.uses_server(packet);
            return Ok(());
        }
        let known = self.tables.dumper.connections.remove(&packet.connection);
        if packet.bytes.is_empty() {
            return Ok(());
        }
        let mut peer = known.unwrap_or_else(|| self.peer_of(packet));
        match &mut peer {
            Peer::Http if self.tables.dumper.serving.is_empty() => {
                self.report_service_disk(caller, false)?;
                self.dump_for_outside_request()?;
            }
            Peer::Server(nth, database) => {
                self.turn_to_server(*nth)?;
                if let Some(name) = database_of_client(self.servers()[*nth].server.product, &packet.bytes) {
                    self.dump_before_first_use(*nth, &name)?;
                    *database = Some(name);
                }
            }
            _ => {}
        }
        self.tables.dumper.connections.insert(packet.connection, peer);
        self.tables.dumper.uses_server(packet);
        Ok(())
    }

    /// Takes a line of a hook before it is told. The hook sleeps after those that need a dump.
    pub(in crate::supervisor) fn dump_for_hook(&mut self, line: &str) -> io::Result<()> {
        let Ok(HookLine { dacapo_test: event, worker, databases }) = serde_json::from_str(line) else { return Ok(()) };
        let dumper = &mut self.tables.dumper;
        if matches!(event.as_str(), "response" | "outcome") {
            dumper.serving.remove(&worker);
        }
        let change = match event.as_str() {
            "request" => {
                dumper.of_hook = Some(databases.unwrap_or_default());
                dumper.serving.insert(worker);
                Change::Any
            }
            "response" => Change::OfRows,
            _ => return Ok(()),
        };
        let of_hook = dumper.of_hook.clone().unwrap_or_default();
        self.dump_used(change, &of_hook)
    }

    fn dump_for_own_server(&mut self, packet: &Packet) -> io::Result<()> {
        let dumper = &mut self.tables.dumper;
        dumper.asking.remove(&packet.connection);
        let first = || if begins_request(&packet.bytes) { Peer::Http } else { Peer::Other };
        if packet.bytes.is_empty() || *dumper.connections.entry(packet.connection).or_insert_with(first) != Peer::Http {
            return Ok(());
        }
        dumper.has_asked_itself = true;
        dumper.asking.extend((packet.way == 0).then_some(packet.connection));
        let of_hook = dumper.left_to_hook();
        self.dump_used(if packet.way == 0 { Change::Any } else { Change::OfRows }, &of_hook)
    }

    /// Tells the changes and the users of all that was used, but for what a hook tells itself.
    fn dump_used(&mut self, change: Change, of_hook: &[String]) -> io::Result<()> {
        self.dump_used_keys()?;
        self.use_copied_databases();
        let mut used = std::mem::take(&mut self.tables.dumper.used);
        // The database that was used last is the likeliest, so guesses come first.
        used.sort_by_key(|(peer, _)| !matches!(peer, Peer::Server(_, None)));
        for (peer, actors) in used {
            for (name, dump) in self.dump_peer(peer, of_hook)? {
                let name = self.report_rows_of_test(name, dump, change)?;
                self.report(&Line::Activity(Activity::Used(name, actors.clone())))?;
            }
        }
        Ok(())
    }

    fn dump_peer(&mut self, peer: Peer, of_hook: &[String]) -> io::Result<Dumps> {
        Ok(match peer {
            Peer::Server(nth, Some(name)) if !of_hook.contains(&name) => {
                Dumps::from_iter(self.dump_database(nth, &name)?)
            }
            Peer::Server(nth, None) if of_hook.is_empty() => {
                let earlier = self.tables.dumper.digests.clone();
                let all = self.dump_server(nth)?.into_iter();
                all.filter(|(name, dump)| earlier.get(name) != Some(&dump.digest())).collect()
            }
            Peer::File(name) if of_hook.is_empty() => Dumps::from_iter(self.dump_file_of_test(name)?),
            _ => Dumps::new(),
        })
    }

    /// A case may copy a template, which only its request opens.
    fn use_copied_databases(&mut self) {
        let test = self.specs.len() - 1;
        for (name, actor) in std::mem::take(&mut self.tables.dumper.copies) {
            let files = self.files_of(test);
            if files.path_of(test, name.as_ref()).is_some_and(|path| !sqlite::table_names(&files, &path).is_empty()) {
                self.tables.dumper.uses(Peer::File(name), actor);
            }
        }
    }

    /// A pool may connect only when a request needs it, to a database that was made from a template.
    fn dump_before_first_use(&mut self, nth: usize, database: &str) -> io::Result<()> {
        let name = DatabaseName { service: String::new(), ..self.servers()[nth].database(database) };
        let dumper = &self.tables.dumper;
        let is_idle = dumper.serving.is_empty() && dumper.asking.is_empty();
        if is_idle || dumper.table_digests.has(&name) || dumper.left_to_hook().contains(&name.name) {
            return Ok(());
        }
        let Some((_, dump)) = self.dump_database(nth, database)? else { return Ok(()) };
        let name = self.report_rows_of_test(name, dump, Change::Any)?;
        self.report(&Line::Activity(Activity::Opens(name)))
    }

    /// Such rows belong to no service yet. Returns the name under which they are told.
    fn report_rows_of_test(
        &mut self,
        name: DatabaseName,
        dump: DatabaseDump,
        change: Change,
    ) -> io::Result<DatabaseName> {
        let name = DatabaseName { service: String::new(), ..name };
        let news = self.news(vec![(name.clone(), dump)], change)?;
        if !news.is_empty() {
            self.report(&Line::Rows(news))?;
        }
        Ok(name)
    }

    fn peer_of(&mut self, packet: &Packet) -> Peer {
        if begins_request(&packet.bytes) {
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
        has_changed |= std::mem::take(&mut self.tables.keys.are_written);
        if !has_changed {
            return Ok(());
        }
        self.dump_all_keys()?;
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
        self.report(&Line::Rows(news))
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

    fn dump_file_of_test(&mut self, name: String) -> io::Result<Option<(DatabaseName, DatabaseDump)>> {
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

    fn dump_database(&mut self, nth: usize, database: &str) -> io::Result<Option<(DatabaseName, DatabaseDump)>> {
        let name = self.servers()[nth].database(database);
        let mut known = self.tables.dumper.known.remove(&name).unwrap_or_default();
        let at_start = self.tables.dumper.at_start.get(&nth).cloned().unwrap_or_default();
        let dump = self.visit(nth, |server, visit| server.dump(visit, database, &mut known, &at_start))?;
        // The test may have dropped it.
        if dump.is_err() && self.visit(nth, Access::database_names)?.is_ok_and(|all| !all.contains(&name.name)) {
            return Ok(None);
        }
        self.tables.dumper.known.insert(name.clone(), known);
        self.tables.dumper.digests.extend(dump.iter().map(|dump| (name.clone(), dump.digest())));
        self.or_note(name, dump.map_err(|why| why.to_string()))
    }

    fn news(&mut self, dumps: Dumps, change: Change) -> io::Result<Vec<TableRows>> {
        let mut news = Vec::new();
        for (name, dump) in dumps {
            for (_, table) in &dump.too_large {
                let limit = grouped(ROWS_MAX as u64);
                self.note(format!("fixtures do not follow `{table}`, which has more than {limit} rows"))?;
            }
            news.extend(self.tables.dumper.table_digests.news(&name, dump, change));
        }
        Ok(news)
    }

    fn or_note(
        &mut self,
        name: DatabaseName,
        dump: Result<DatabaseDump, String>,
    ) -> io::Result<Option<(DatabaseName, DatabaseDump)>> {
        match dump {
            Ok(dump) => Ok(Some((name, dump))),
            Err(why) => self.note(format!("fixtures may lack rows of {}: {why}", name.name)).map(|()| None),
        }
    }

    fn note(&mut self, text: String) -> io::Result<()> {
        if self.tables.dumper.notes.insert(text.clone()) { self.report(&Line::NoteOnRows(text)) } else { Ok(()) }
    }
}

fn begins_request(bytes: &[u8]) -> bool {
    let letters = bytes.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    letters > 0 && bytes.get(letters) == Some(&b' ')
}

fn digest_of_all(dumps: &Dumps) -> u64 {
    dumps.iter().map(|(_, dump)| dump.digest()).fold(0, u64::wrapping_add)
}
