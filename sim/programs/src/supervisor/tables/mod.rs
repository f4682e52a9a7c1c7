//! Reads the [tables](crate::tables) of all machines when a script asks for that. Its player waits meanwhile.

mod link;

use std::{fs, io, path::Path};

use dacapo_preload::{
    message::Message,
    observed::{Call, Verb},
};

use self::link::HostLink;
use super::{Run, host, inbox::Heard};
use crate::{
    disk::{MachineFiles, Store, Viewer},
    run_request::{Ending, Line},
    system::{CodeSpec, HostSpec},
    tables::{
        fixtures::{RawReading, Wanted},
        logins::Accounts,
        server::{Product, Server, Visit},
        sqlite,
    },
    trials::{evidence::Reading, script::Part},
};

#[derive(Debug, Default)]
pub(super) struct TableReader {
    /// The reading that the player has asked for.
    pub(super) due: Option<Part>,
    /// The host to which a connection is open.
    connected: Option<usize>,
    /// How long all readings have waited for servers to recover.
    waited_ns: u64,
}

impl TableReader {
    /// What a server logs and does to its files while it is read is not the application's work.
    pub(super) fn hides(&self, host: usize, heard: &Heard) -> bool {
        let is_of_socket = |call: Call<'_>| {
            matches!(call.verb, Verb::Connect | Verb::Send | Verb::SendFile | Verb::Receive | Verb::Hangup)
        };
        match heard {
            _ if self.connected != Some(host) => false,
            Heard::Line(_) => true,
            Heard::Message(Message::Observed(call)) => !Call::decode(call).is_some_and(is_of_socket),
            _ => false,
        }
    }
}

impl Run<'_> {
    /// Makes the reading that is due, if one is.
    pub(super) fn read_tables(&mut self) -> io::Result<()> {
        let Some(part) = self.tables.due.take() else { return Ok(()) };
        let reading = Reading { part, tables: Vec::new(), unread: Vec::new() };
        let mut raw = RawReading { reading, dumps: Vec::new() };
        for files in self.machines.files(self.specs) {
            for (path, store) in files.stores() {
                self.read_store(&files, &path, &store, &mut raw)?;
            }
        }
        self.tell(&Line::Tables(raw))
    }

    /// The whole of a run in which only one server starts.
    pub(super) fn read_fixtures(&mut self, wanted: &Wanted) -> io::Result<Ending> {
        let (server, all) = (&wanted.database.server, self.machines.files(self.specs));
        let files = all.iter().find(|files| files.hosts.iter().any(|host| host.place == server.host));
        let files = files.ok_or_else(|| io::Error::other("the database has no disk"))?;
        let mut link = HostLink::to(server, self);
        let result = Visit { server, files, link: &mut link }.read_fixtures(wanted);
        link.finish()?;
        match result {
            Ok(dump) => self.tell(&Line::Fixtures(dump)).map(|()| Ending::Done),
            Err(why) => Ok(Ending::Unusable(why.to_string())),
        }
    }

    fn read_store(
        &mut self,
        files: &MachineFiles<'_>,
        path: &Path,
        store: &Store,
        raw: &mut RawReading,
    ) -> io::Result<()> {
        // What the bus and the providers keep is not the application's state.
        let is_ours = |host: &&Viewer<'_>| !host.spec.is_bus && host.spec.network.public_names.is_empty();
        let mut viewers = files.hosts.iter().filter(is_ours).filter_map(|host| Some((host, host.name_of(path)?)));
        let Store::Server { product, is_open } = *store else {
            if let Some((host, name)) = viewers.next() {
                // A relative name is the same in every checkout.
                let project = host.spec.directory.as_ref().filter(|folder| folder.parent().is_some());
                let name = project.and_then(|folder| name.strip_prefix(folder).ok()).unwrap_or(&name);
                sqlite::read(files, path, &format!("{}:{}", shown_name(host.spec), name.display()), &mut raw.reading);
            }
            return Ok(());
        };
        let owner = viewers.max_by_key(|(host, name)| self.signs_of_server(host, name, product));
        let Some((owner, _)) = owner.filter(|(host, _)| is_open || !self.is_listening(host.place)) else {
            return Ok(());
        };
        let server = Server { product, host: owner.place, name: shown_name(owner.spec), folder: path.to_owned() };
        let accounts = self.accounts(server.host, files);
        let mut link = HostLink::to(&server, self);
        Visit { server: &server, files, link: &mut link }.read_changes(&accounts, raw);
        link.finish()
    }

    /// Which of the hosts that see a data directory runs its server. The strongest sign is the first.
    fn signs_of_server(&self, Viewer { place, spec, .. }: &Viewer<'_>, folder: &Path, product: Product) -> [bool; 4] {
        let mut settings = spec.variables.iter().map(|(_, value)| value).chain(arguments(spec));
        [
            !self.starts[*place].is_done,
            settings.any(|it| it.ends_with(&*folder.to_string_lossy())),
            self.network.ports(*place).any(|(port, _)| port == u32::from(product.usual_port())),
            self.network.met.iter().any(|[from, to]| to == place && *from < self.specs.len()),
        ]
    }

    fn is_listening(&self, n: usize) -> bool {
        self.network.ports(n).next().is_some()
    }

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

fn arguments(spec: &HostSpec) -> &[String] {
    match &spec.code {
        CodeSpec::Function(_) => &[],
        CodeSpec::Program(_, words) | CodeSpec::Command(words) => words,
    }
}

fn shown_name(spec: &HostSpec) -> String {
    if spec.instances == 1 || spec.shared_machine.is_some() { spec.service.to_string() } else { spec.name.to_string() }
}
