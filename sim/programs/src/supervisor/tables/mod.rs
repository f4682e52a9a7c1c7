//! Reads the [tables](crate::tables) of all machines when a script asks for that. The script's player waits meanwhile.
//!
//! `dumping` saves the fixtures of a test that is being recorded, and `loading` loads one. `keys` does both for Redis.

mod actors;
mod asking;
mod dumping;
mod keys;
mod link;
mod loading;
mod sharing;
mod test_files;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_preload::{
    message::Message,
    observed::{Call, Verb},
};

use self::link::HostLink;
pub(super) use self::sharing::binds;
use super::{Run, host, inbox::InboxItem};
use crate::{
    disk::{MachineFiles, Store, Viewer},
    run_request::{Ending, Line, Task},
    script::{Part, databases::Question},
    system::{CodeSpec, HostSpec},
    tables::{
        copying::{Access, DatabaseName, SQLITE},
        fixtures::{FixtureQuery, RawReading},
        log,
        logins::Accounts,
        server::{Product, Server, Visit},
        sqlite,
        stream::Failure,
    },
};

#[derive(Debug, Default)]
pub(super) struct TableReader {
    /// The reading that the player has asked for.
    pub(super) pending_reading: Option<Part>,
    pub(super) question: Option<Question>,
    /// The host to which a connection is open.
    connected: Option<usize>,
    /// How long all readings have waited for servers to recover.
    waited_ns: u64,
    servers: Option<Vec<Access>>,
    /// The rows of a fixture are being read from a server, or written to it.
    is_copying: bool,
    pub(super) dumper: dumping::Dumper,
    pub(super) loader: loading::Loader,
    keys: keys::Keys,
    test_files: test_files::TestFiles,
}

/// A file of SQLite that belongs to the application.
struct SqliteFile {
    name: DatabaseName,
    /// The hosts that see it, each with the path that it has there.
    paths: Vec<(usize, PathBuf)>,
}

impl TableReader {
    /// Whether an item is left out of the trace. A server's logs and file calls while it is read are not the application's work.
    pub(super) fn hides(&self, host: usize, item: &InboxItem) -> bool {
        self.connected == Some(host) && (matches!(item, InboxItem::Line(_)) || is_call_on_file(item))
    }

    /// Whether a server is working on a fixture. That work belongs to no request's access set.
    pub(super) fn is_copying_at(&self, host: usize) -> bool {
        self.connected == Some(host) && self.is_copying
    }
}

impl SqliteFile {
    fn of(files: &MachineFiles<'_>, path: &Path) -> Option<Self> {
        let (host, name) = viewers(files, path).next()?;
        // A relative name is the same in every checkout.
        let project = host.spec.directory.as_ref().filter(|folder| folder.parent().is_some());
        let name = project.and_then(|folder| name.strip_prefix(folder).ok()).unwrap_or(&name).display().to_string();
        Some(Self {
            name: DatabaseName { kind: SQLITE.to_owned(), service: shown_name(host.spec), name },
            paths: viewers(files, path).map(|(host, name)| (host.index, name)).collect(),
        })
    }
}

impl<'a> Run<'a> {
    /// Answers the pending question and makes the pending reading, if there are any.
    pub(super) fn read_tables(&mut self) -> io::Result<()> {
        self.ask_databases()?;
        let Some(part) = self.tables.pending_reading.take() else { return Ok(()) };
        let mut raw = RawReading::empty(part);
        for files in self.machines.files(self.specs) {
            for (path, store) in files.stores() {
                self.read_store(&files, &path, &store, &mut raw)?;
            }
        }
        // In a trial, the bus's log is read like a table.
        if let Some(bus) = &self.bus
            && self.details.trial.is_some()
        {
            log::read(bus.events(), &mut raw.reading);
        }
        self.report(&Line::Tables(raw))
    }

    /// Reads each database separately. Returns each reading with the hosts that may have written to that database.
    pub(super) fn read_each_store(&mut self) -> io::Result<Vec<(Vec<usize>, RawReading)>> {
        let mut all = Vec::new();
        for files in self.machines.files(self.specs) {
            for (path, store) in files.stores() {
                let mut writers = Vec::new();
                if let Some(Server { host, .. }) = self.server_of(&files, &path, &store) {
                    let calls = self.network.met.iter().filter(|[from, to]| *to == host && from != to);
                    writers.extend(calls.map(|[from, _]| *from));
                }
                if writers.is_empty() {
                    writers.extend(viewers(&files, &path).map(|(host, _)| host.index));
                }
                let mut raw = RawReading::empty(Part::Before);
                if writers.iter().any(|n| self.hosts[*n].incarnation > 0) {
                    self.read_store(&files, &path, &store, &mut raw)?;
                }
                all.push((writers, raw));
            }
        }
        Ok(all)
    }

    /// The hosts that run an SQL server.
    pub(super) fn database_hosts(&mut self) -> Vec<usize> {
        self.servers().iter().map(|access| access.server.host).collect()
    }

    /// Performs a whole run in which only one server starts, in order to read fixtures from it.
    pub(super) fn read_fixtures(&mut self, query: &FixtureQuery) -> io::Result<Ending> {
        let server = &query.database.server;
        let files = &self.files_of(server.host);
        let mut link = HostLink::to(server, self);
        let result = Visit { server, files, link: &mut link }.read_fixtures(query);
        link.finish()?;
        match result {
            Ok(dump) => self.report(&Line::Fixtures(dump)).map(|()| Ending::Done),
            Err(reason) => Ok(Ending::Unusable(reason.to_string())),
        }
    }

    fn read_store(
        &mut self,
        files: &MachineFiles<'_>,
        path: &Path,
        store: &Store,
        raw: &mut RawReading,
    ) -> io::Result<()> {
        if let Store::Sqlite = store
            && let Some(SqliteFile { name: DatabaseName { service, name, .. }, .. }) = SqliteFile::of(files, path)
        {
            sqlite::read(files, path, &format!("{service}:{name}"), &mut raw.reading);
        }
        let Some(server) = self.server_of(files, path, store) else { return Ok(()) };
        let accounts = self.accounts(server.host, files);
        let mut link = HostLink::to(&server, self);
        Visit { server: &server, files, link: &mut link }.read_changes(&accounts, raw);
        link.finish()
    }

    /// The server of a data directory: the likeliest host that sees it. A host that listens, but has not opened it, is none.
    fn server_of(&self, files: &MachineFiles<'_>, path: &Path, store: &Store) -> Option<Server> {
        let Store::Server { product, is_open } = *store else { return None };
        let owner = viewers(files, path).max_by_key(|(host, name)| self.server_evidence(host, name, product));
        let (owner, _) = owner.filter(|(host, _)| is_open || !self.is_listening(host.index))?;
        Some(Server { product, host: owner.index, name: shown_name(owner.spec), folder: path.to_owned() })
    }

    /// The servers that fixtures are read from and loaded into. They are discovered once, when all programs have started.
    fn servers(&mut self) -> &mut [Access] {
        if self.tables.servers.is_none() {
            let mut servers = Vec::new();
            for files in self.machines.files(self.specs) {
                let stores = files.stores();
                let found = stores.iter().filter_map(|(path, store)| self.server_of(&files, path, store));
                servers.extend(found.map(Access::new));
            }
            self.tables.servers = Some(servers);
        }
        self.tables.servers.get_or_insert_default()
    }

    /// Runs `work` for a fixture on the `nth` of the [servers](Self::servers).
    fn visit<T>(
        &mut self,
        nth: usize,
        work: impl FnOnce(&mut Access, &mut Visit<'_>) -> Result<T, Failure>,
    ) -> io::Result<Result<T, Failure>> {
        let mut access = self.servers()[nth].clone();
        let (server, files) = (access.server.clone(), self.files_of(access.server.host));
        // Clients may have revealed more user names since the last visit.
        access.add_logins(&files, &self.accounts(server.host, &files));
        self.tables.is_copying = true;
        let mut link = HostLink::to(&server, self);
        let result = work(&mut access, &mut Visit { server: &server, files: &files, link: &mut link });
        link.finish()?;
        self.tables.is_copying = false;
        self.servers()[nth] = access;
        Ok(result)
    }

    /// Whether a server is being dumped. Nothing else runs meanwhile.
    pub(super) fn is_dumping(&self) -> bool {
        self.tables.is_copying && matches!(self.request.task, Task::Record)
    }

    /// The files of a host's machine.
    fn files_of(&self, n: usize) -> MachineFiles<'a> {
        let mut all = self.machines.files(self.specs).into_iter();
        all.find(|files| files.hosts.iter().any(|host| host.index == n)).expect("each program has a disk")
    }

    /// The evidence that a host which sees a data directory runs its server, strongest first: it has not exited, its settings
    /// name the directory, it listens on the usual port, and another program has connected to it.
    fn server_evidence(&self, Viewer { index, spec, .. }: &Viewer<'_>, folder: &Path, product: Product) -> [bool; 4] {
        let mut settings = spec.variables.iter().map(|(_, value)| value).chain(arguments(spec));
        [
            !self.starts[*index].is_done,
            settings.any(|it| it.ends_with(&*folder.to_string_lossy())),
            self.network.ports(*index).any(|(port, _)| port == u32::from(product.usual_port())),
            self.network.met.iter().any(|[from, to]| to == index && *from < self.specs.len()),
        ]
    }

    fn is_listening(&self, n: usize) -> bool {
        self.network.ports(n).next().is_some()
    }

    /// Gathers credentials from the variables and arguments of all hosts, beginning with those that have called the server.
    fn accounts(&self, server: usize, files: &MachineFiles<'_>) -> Accounts {
        let mut hosts: Vec<usize> = (0..self.specs.len()).collect();
        hosts.sort_by_key(|n| !self.network.met.contains(&[*n, server]));
        let caller = hosts.iter().find(|n| **n != server).map(|n| host::own_address(self.specs, *n));
        let mut accounts = Accounts { caller, ..Accounts::default() };
        accounts.of_server.users.extend(self.network.mysql_users.get(&server).cloned());
        for n in hosts {
            let credentials = if n == server { &mut accounts.of_server } else { &mut accounts.of_others };
            for (name, value) in &self.specs[n].variables {
                // The images of databases take secrets from such files.
                let is_file = n == server && (name.ends_with("PASSWORD_FILE") || name.ends_with("USER_FILE"));
                let content = is_file.then(|| fs::read_to_string(files.file_of(n, value.as_ref())?).ok()).flatten();
                credentials.add(name, content.as_deref().map_or(value, str::trim_end));
            }
            for argument in arguments(&self.specs[n]) {
                credentials.add("", argument);
            }
        }
        accounts
    }
}

/// The data of the bus, the providers and the test is not the application's state.
fn is_application(spec: &HostSpec) -> bool {
    !spec.is_bus && !spec.is_test && spec.network.public_names.is_empty()
}

/// The application's hosts that see a path of the disk, each with the path under which it sees that.
fn viewers<'a>(files: &'a MachineFiles<'a>, path: &Path) -> impl Iterator<Item = (&'a Viewer<'a>, PathBuf)> {
    files
        .hosts
        .iter()
        .filter(|host| is_application(host.spec))
        .filter_map(move |host| Some((host, host.name_of(path)?)))
}

fn is_call_on_file(item: &InboxItem) -> bool {
    let is_of_socket = |call: Call<'_>| {
        matches!(call.verb, Verb::Connect | Verb::Send | Verb::SendFile | Verb::Receive | Verb::Hangup)
    };
    matches!(item, InboxItem::Message(Message::Observed(call)) if !Call::decode(call).is_some_and(is_of_socket))
}

fn arguments(spec: &HostSpec) -> &[String] {
    match &spec.code {
        CodeSpec::Function(_) => &[],
        CodeSpec::Program(_, words) | CodeSpec::Command(words) => words,
    }
}

fn shown_name(spec: &HostSpec) -> String {
    if spec.instances == 1 || spec.shared_machine.is_some() { spec.service.to_string() } else { spec.name.to_string() }
}
