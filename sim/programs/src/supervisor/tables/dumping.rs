//! Dumps the databases that a test uses while it is recorded. During a dump only the server runs, and no packet arrives.
//!
//! * With a *hook* (code in the test's process that reports its requests), the databases that the test has used since the last
//!   dump are read before and after each request.
//! * With a server on the test's host, they are read before any HTTP packet arrives there, or at its client.
//! * A test that speaks HTTP gets a fixture only where it has changed a database itself. So a server is read when the test
//!   first uses it, and again before the test's next request. For SQLite, the test's own writes show the change.
//! * A test that uses no database causes no dump.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
};

use dacapo_harness::plans::plan::TableRows;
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

/// The start of an SQLite file, cut to the length that is reported of a write.
const SQLITE_HEAD: &[u8] = b"SQLite f";

/// The state of dumping during a recording. A server is identified by its index in [`Run::servers`].
#[derive(Debug, Default)]
pub(in crate::supervisor) struct Dumper {
    connections: BTreeMap<u64, Peer>,
    /// The thread that has last opened a connection from each port.
    pub(super) callers: BTreeMap<u32, Actor>,
    /// What the test has used since the last dump for an in-process request, and by which threads. The most recent comes last.
    used: Vec<(Peer, BTreeSet<Actor>)>,
    /// The files that the test has written since then, and that may be copies of a database.
    copies: BTreeMap<String, Actor>,
    /// The connections on which a server of the test owes a response.
    open_requests: BTreeSet<u64>,
    pub(super) has_called_itself: bool,
    /// The digest of each server's rows when the test first used it after its last request.
    digests_before: BTreeMap<usize, u64>,
    /// The SQLite files that the test has opened, and whether it has written each since its last request.
    pub(super) files: BTreeMap<String, bool>,
    /// The workers whose test client is serving a request. What the test's host sends meanwhile is the application's.
    serving: BTreeSet<String>,
    /// The databases whose rows the hook of the last request reports itself. `None` before the first request.
    pub(super) hook_databases: Option<Vec<String>>,
    at_start: BTreeMap<usize, Vec<Target>>,
    schemas: BTreeMap<DatabaseName, SchemaCache>,
    /// The digest of the last dump of each database of a server.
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

/// The fields of a hook's line that matter for dumps.
#[derive(Deserialize)]
struct HookLine {
    dacapo_test: String,
    #[serde(default)]
    worker: String,
    /// The hook reports the rows of these databases itself.
    #[serde(default)]
    databases: Option<Vec<String>>,
}

type Dumps = Vec<(DatabaseName, DatabaseDump)>;

impl Dumper {
    /// Tracks a file call of the test. A lock marks an SQLite file. A write of SQLite's header, or one without data, may make a copy.
    pub(super) fn track_file_call(&mut self, call: &StepCall<'_>, actor: Actor) {
        let path = String::from_utf8_lossy(call.path);
        let name = path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")).unwrap_or(&path);
        if call.kind == StepKind::Lock {
            self.files.entry(name.to_owned()).or_default();
            self.mark_used(Peer::File(name.to_owned()), actor);
        } else if call.kind == StepKind::Write
            && !path.ends_with("-shm")
            && let Some(is_written) = self.files.get_mut(name)
        {
            *is_written = true;
            self.mark_used(Peer::File(name.to_owned()), actor);
        } else if let Some(name) = self.committed_file(call.kind, name) {
            self.mark_used(Peer::File(name), actor);
        } else if call.kind == StepKind::Write && (call.data.is_empty() || call.data == SQLITE_HEAD) {
            self.copies.insert(path.to_string(), actor);
        }
    }

    /// The file whose transaction this call may commit. Another test case may have caused a dump since its last write.
    fn committed_file(&self, kind: StepKind, path: &str) -> Option<String> {
        let name = path.strip_suffix("-journal").filter(|_| matches!(kind, StepKind::Write | StepKind::Delete))?;
        self.files.contains_key(name).then(|| name.to_owned())
    }

    /// Tracks a packet to or from a server. Its responses count too, since a dump may overtake a statement.
    fn track_server_use(&mut self, packet: &Packet) {
        // A packet of at most 8 bytes only asks for TLS, pings, or logs out.
        if let Some(peer @ Peer::Server(..)) =
            self.connections.get(&packet.connection).filter(|_| packet.bytes.len() > 8)
        {
            self.mark_used(peer.clone(), self.callers.get(&packet.ports[0]).copied().unwrap_or_default());
        }
    }

    fn mark_used(&mut self, peer: Peer, actor: Actor) {
        let index = self.used.iter().rposition(|(other, _)| *other == peer);
        let mut actors = index.map_or_default(|index| self.used.remove(index).1);
        actors.insert(actor);
        self.used.push((peer, actors));
    }

    /// The databases whose rows a hook reports for the request in flight.
    fn left_to_hook(&self) -> Vec<String> {
        self.hook_databases.clone().filter(|_| !self.serving.is_empty()).unwrap_or_default()
    }
}

impl Run<'_> {
    /// Makes the dumps that a packet of a recorded test needs, before the packet is reported and before it arrives.
    pub(in crate::supervisor) fn dump_for_packet(&mut self, packet: &Packet) -> io::Result<()> {
        let [Some(caller), Some(listener)] = packet.hosts.map(|n| self.specs.get(n)) else { return Ok(()) };
        if caller.is_test && listener.is_test {
            return self.dump_for_own_server(packet);
        }
        if !caller.is_test {
            return Ok(());
        }
        let is_response = packet.way == 1;
        if is_response {
            self.tables.dumper.track_server_use(packet);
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
                self.digest_at_first_use(*nth)?;
                if let Some(name) = database_of_client(self.servers()[*nth].server.product, &packet.bytes) {
                    self.dump_before_first_use(*nth, &name)?;
                    *database = Some(name);
                }
            }
            _ => {}
        }
        self.tables.dumper.connections.insert(packet.connection, peer);
        self.tables.dumper.track_server_use(packet);
        Ok(())
    }

    /// Makes the dumps that a hook's line needs, before the line is reported. The hook sleeps after each such line.
    pub(in crate::supervisor) fn dump_for_hook(&mut self, line: &str) -> io::Result<()> {
        let Ok(HookLine { dacapo_test: event, worker, databases }) = serde_json::from_str(line) else { return Ok(()) };
        let dumper = &mut self.tables.dumper;
        if matches!(event.as_str(), "response" | "outcome") {
            dumper.serving.remove(&worker);
        }
        let change = match event.as_str() {
            "request" => {
                dumper.hook_databases = Some(databases.unwrap_or_default());
                dumper.serving.insert(worker);
                Change::Any
            }
            "response" => Change::OfRows,
            _ => return Ok(()),
        };
        let by_hook = dumper.hook_databases.clone().unwrap_or_default();
        self.dump_used(change, &by_hook)
    }

    fn dump_for_own_server(&mut self, packet: &Packet) -> io::Result<()> {
        let dumper = &mut self.tables.dumper;
        dumper.open_requests.remove(&packet.connection);
        let is_request = packet.way == 0;
        let first_peer = || if begins_request(&packet.bytes) { Peer::Http } else { Peer::Other };
        if packet.bytes.is_empty()
            || *dumper.connections.entry(packet.connection).or_insert_with(first_peer) != Peer::Http
        {
            return Ok(());
        }
        dumper.has_called_itself = true;
        dumper.open_requests.extend(is_request.then_some(packet.connection));
        let by_hook = dumper.left_to_hook();
        self.dump_used(if is_request { Change::Any } else { Change::OfRows }, &by_hook)
    }

    /// Reports the changes and the users of each used database, except those in `by_hook`, which a hook reports itself.
    fn dump_used(&mut self, change: Change, by_hook: &[String]) -> io::Result<()> {
        self.dump_used_keys()?;
        self.use_copied_databases();
        let mut used = std::mem::take(&mut self.tables.dumper.used);
        // The database that is reported last counts as the likeliest, so servers whose database is unknown come first.
        used.sort_by_key(|(peer, _)| !matches!(peer, Peer::Server(_, None)));
        for (peer, actors) in used {
            for (name, dump) in self.dump_peer(peer, by_hook)? {
                let name = self.report_rows_of_test(name, dump, change)?;
                self.report(&Line::Activity(Activity::Used(name, actors.clone())))?;
            }
        }
        Ok(())
    }

    /// A hook names only databases of servers. If it reports any, nothing is dumped that cannot be matched by name.
    fn dump_peer(&mut self, peer: Peer, by_hook: &[String]) -> io::Result<Dumps> {
        Ok(match peer {
            Peer::Server(nth, Some(name)) if !by_hook.contains(&name) => {
                Dumps::from_iter(self.dump_database(nth, &name)?)
            }
            Peer::Server(nth, None) if by_hook.is_empty() => {
                let earlier = self.tables.dumper.digests.clone();
                let all = self.dump_server(nth)?.into_iter();
                all.filter(|(name, dump)| earlier.get(name) != Some(&dump.digest())).collect()
            }
            Peer::File(name) if by_hook.is_empty() => Dumps::from_iter(self.dump_file_of_test(name)?),
            _ => Dumps::new(),
        })
    }

    /// Marks copied SQLite files as used. A test case may copy a template, which only its request opens. The test is the last host.
    fn use_copied_databases(&mut self) {
        let test = self.specs.len() - 1;
        for (name, actor) in std::mem::take(&mut self.tables.dumper.copies) {
            let files = self.files_of(test);
            if files.path_of(test, name.as_ref()).is_some_and(|path| !sqlite::table_names(&files, &path).is_empty()) {
                self.tables.dumper.mark_used(Peer::File(name), actor);
            }
        }
    }

    /// Dumps a database that is first opened during a request. A pool may connect that late, to a database made from a template.
    fn dump_before_first_use(&mut self, nth: usize, database: &str) -> io::Result<()> {
        let name = DatabaseName { service: String::new(), ..self.servers()[nth].database(database) };
        let dumper = &self.tables.dumper;
        let is_idle = dumper.serving.is_empty() && dumper.open_requests.is_empty();
        if is_idle || dumper.table_digests.has(&name) || dumper.left_to_hook().contains(&name.name) {
            return Ok(());
        }
        let Some((_, dump)) = self.dump_database(nth, database)? else { return Ok(()) };
        let name = self.report_rows_of_test(name, dump, Change::Any)?;
        self.report(&Line::Activity(Activity::Opens(name)))
    }

    /// Reports rows that belong to no service yet. Returns the name under which they are reported.
    fn report_rows_of_test(
        &mut self,
        name: DatabaseName,
        dump: DatabaseDump,
        change: Change,
    ) -> io::Result<DatabaseName> {
        let name = DatabaseName { service: String::new(), ..name };
        let changed = self.changed_tables(vec![(name.clone(), dump)], change)?;
        if !changed.is_empty() {
            self.report(&Line::Rows(changed))?;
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

    fn digest_at_first_use(&mut self, nth: usize) -> io::Result<()> {
        if !self.tables.dumper.digests_before.contains_key(&nth) {
            let digest = digest_of_all(&self.dump_server(nth)?);
            self.tables.dumper.digests_before.insert(nth, digest);
        }
        Ok(())
    }

    /// Reports all databases of the services if the test has changed one, since their rows belong together.
    fn dump_for_outside_request(&mut self) -> io::Result<()> {
        let before = std::mem::take(&mut self.tables.dumper.digests_before);
        let mut has_changed = self.has_written_file_of_service();
        let mut dumps = Dumps::new();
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
                    dumps.extend(self.ok_or_note(name, sqlite::dump(&files, &path))?);
                }
            }
        }
        let news = self.changed_tables(dumps, Change::Any)?;
        self.report(&Line::Rows(news))
    }

    /// Whether the test has written an SQLite file that a service sees. Resets the marks of all written files.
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
        self.ok_or_note(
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
            Err(reason) => self.note_once(format!("fixtures may lack rows of {service}: {reason}"))?,
        }
        Ok(dumps)
    }

    fn dump_database(&mut self, nth: usize, database: &str) -> io::Result<Option<(DatabaseName, DatabaseDump)>> {
        let name = self.servers()[nth].database(database);
        let mut known = self.tables.dumper.schemas.remove(&name).unwrap_or_default();
        let at_start = self.tables.dumper.at_start.get(&nth).cloned().unwrap_or_default();
        let dump = self.visit(nth, |server, visit| server.dump(visit, database, &mut known, &at_start))?;
        // The test may have dropped it.
        if dump.is_err() && self.visit(nth, Access::database_names)?.is_ok_and(|all| !all.contains(&name.name)) {
            return Ok(None);
        }
        self.tables.dumper.schemas.insert(name.clone(), known);
        self.tables.dumper.digests.extend(dump.iter().map(|dump| (name.clone(), dump.digest())));
        self.ok_or_note(name, dump.map_err(|why| why.to_string()))
    }

    fn changed_tables(&mut self, dumps: Dumps, change: Change) -> io::Result<Vec<TableRows>> {
        let mut changed = Vec::new();
        for (name, dump) in dumps {
            for (_, table) in &dump.too_large {
                let limit = grouped(ROWS_MAX as u64);
                self.note_once(format!("fixtures do not follow `{table}`, which has more than {limit} rows"))?;
            }
            changed.extend(self.tables.dumper.table_digests.changed(&name, dump, change));
        }
        Ok(changed)
    }

    fn ok_or_note(
        &mut self,
        name: DatabaseName,
        dump: Result<DatabaseDump, String>,
    ) -> io::Result<Option<(DatabaseName, DatabaseDump)>> {
        match dump {
            Ok(dump) => Ok(Some((name, dump))),
            Err(why) => self.note_once(format!("fixtures may lack rows of {}: {why}", name.name)).map(|()| None),
        }
    }

    fn note_once(&mut self, text: String) -> io::Result<()> {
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
