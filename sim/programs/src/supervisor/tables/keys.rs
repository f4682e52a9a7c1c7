//! Dumps the [keys of Redis](crate::tables::redis) while a test is recorded, and loads the keys of a fixture.
//!
//! * A server is dumped before the test's first command arrives there, and with the next two dumps of rows after any command.
//! * For a test that speaks HTTP, all servers that any program uses are dumped when a test case begins.
//! * Keys are loaded into the server that they came from. Those of a test client also go to each other host that listens at the
//!   usual port, since a suite may have a server of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::Path,
};

use super::{arguments, is_application, link::HostLink};
use crate::{
    run_request::{Line, Packet, StoreNews, Task},
    supervisor::Run,
    tables::{
        copying::Source,
        redis::{self, Address, Clients, KeyFixture, Logins, Mirror, OwnKeys, Session, USUAL_PORT},
        stream::{Failure, Link as _},
    },
};

/// Two, because a command that nobody waits for may arrive only after the first dump.
const DUMPS_AFTER_COMMAND: u8 = 2;

/// A host index and a port.
type Endpoint = (usize, u16);

#[derive(Debug, Default)]
pub(super) struct Keys {
    clients: Clients,
    servers: BTreeMap<Endpoint, Server>,
    /// Whether the test has sent a command that writes since its last request over the network.
    pub(super) are_written: bool,
}

#[derive(Debug, Default)]
struct Server {
    logins: Option<Logins>,
    mirror: Mirror,
    own_keys: OwnKeys,
    is_used_by_test: bool,
    is_unreadable: bool,
    dumps_left: u8,
}

impl Run<'_> {
    /// Tracks the Redis commands in a packet, before the packet is reported and before it arrives.
    pub(in crate::supervisor) fn track_keys(&mut self, packet: &Packet) -> io::Result<()> {
        let [Some(caller), Some(listener)] = packet.hosts.map(|n| self.specs.get(n)) else { return Ok(()) };
        if !matches!(self.request.task, Task::Record) || listener.is_test {
            return Ok(());
        }
        let endpoint = (packet.hosts[1], packet.ports[1] as u16);
        for command in self.tables.keys.clients.feed(packet) {
            if caller.is_test {
                let was_used = std::mem::replace(&mut self.redis(endpoint).is_used_by_test, true);
                if !was_used {
                    self.dump_redis(endpoint)?;
                }
                self.redis(endpoint).dumps_left = DUMPS_AFTER_COMMAND;
                self.tables.keys.are_written |= command.may_write;
            }
            self.redis(endpoint).mirror.observe(&command);
        }
        Ok(())
    }

    /// Reports what has changed at the servers that the test has used recently.
    pub(super) fn dump_used_keys(&mut self) -> io::Result<()> {
        let due = self.tables.keys.servers.iter().filter(|(_, server)| server.dumps_left > 0);
        for endpoint in due.map(|(endpoint, _)| *endpoint).collect::<Vec<_>>() {
            self.redis(endpoint).dumps_left -= 1;
            self.dump_redis(endpoint)?;
        }
        Ok(())
    }

    pub(super) fn dump_all_keys(&mut self) -> io::Result<()> {
        for endpoint in self.tables.keys.servers.keys().copied().collect::<Vec<_>>() {
            self.dump_redis(endpoint)?;
        }
        Ok(())
    }

    /// Loads the keys of fixtures. The outer error ends the run. The inner one says why keys are missing.
    pub(super) fn load_keys(&mut self, sources: &[Source<'_>]) -> io::Result<Result<(), String>> {
        let Some(all) = sources.iter().map(KeyFixture::of).collect::<Option<Vec<_>>>() else {
            return Ok(Err("its keys of Redis are damaged; record the test again".to_owned()));
        };
        let (mut result, mut loaded) = (Ok(()), BTreeSet::new());
        for server in all.iter().map(|it| &it.server).collect::<BTreeSet<_>>() {
            let Some(host) = self.specs.iter().position(|spec| spec.name.as_str() == server.host) else {
                return Ok(Err(format!("it has keys of Redis for {}, which is no host", server.host)));
            };
            let own: Vec<&KeyFixture> = all.iter().filter(|it| it.server == *server).collect();
            let taken = self.load_redis((host, server.port), &own)?;
            result = result.and(taken.map_err(|why| format!("Redis at {} does not take the keys: {why}", server.host)));
            loaded.insert(host);
        }
        // The keys of a test client also go to the other hosts at the usual port.
        let copied: Vec<&KeyFixture> = all.iter().filter(|it| !it.copies.is_empty()).collect();
        for host in (0..self.specs.len()).filter(|host| !copied.is_empty() && !loaded.contains(host)) {
            let listens = self.network.ports(host).any(|(port, _)| port == u32::from(USUAL_PORT));
            if listens && is_application(&self.specs[host]) {
                // A replica refuses them. The check of each request shows whether that matters.
                let _ = self.load_redis((host, USUAL_PORT), &copied)?;
            }
        }
        Ok(result)
    }

    fn redis(&mut self, endpoint: Endpoint) -> &mut Server {
        self.tables.keys.servers.entry(endpoint).or_default()
    }

    fn dump_redis(&mut self, endpoint: Endpoint) -> io::Result<()> {
        if self.redis(endpoint).is_unreadable {
            return Ok(());
        }
        let now_us = self.plan_us();
        let changes = self.visit_redis(endpoint, &|session, server| server.mirror.dump(session, now_us))?;
        self.redis(endpoint).is_unreadable = changes.is_err();
        let address = Address { host: self.specs[endpoint.0].name.to_string(), port: endpoint.1 };
        self.report(&Line::Store(self.plan_us(), StoreNews::Keys(address, changes.map_err(|why| why.to_string()))))
    }

    fn load_redis(&mut self, endpoint: Endpoint, fixtures: &[&KeyFixture]) -> io::Result<Result<(), Failure>> {
        self.visit_redis(endpoint, &|session, server| redis::load(session, fixtures, &mut server.own_keys))
    }

    fn visit_redis<T>(
        &mut self,
        endpoint @ (host, port): Endpoint,
        work: &impl Fn(&mut Session<'_>, &mut Server) -> Result<T, Failure>,
    ) -> io::Result<Result<T, Failure>> {
        let mut server = std::mem::take(self.redis(endpoint));
        let mut logins = server.logins.take().unwrap_or_else(|| self.redis_logins(host));
        self.tables.is_copying = true;
        let mut link = HostLink::to_port(host, port, self);
        let result = loop {
            let attempt = Session::open(&mut link, port, &mut logins).and_then(|mut it| work(&mut it, &mut server));
            if !matches!(attempt, Err(Failure::Unavailable(_))) || !link.await_recovery() {
                break attempt;
            }
        };
        link.finish()?;
        self.tables.is_copying = false;
        *self.redis(endpoint) = Server { logins: Some(logins), ..server };
        Ok(result)
    }

    fn redis_logins(&self, host: usize) -> Logins {
        let (spec, files) = (&self.specs[host], self.files_of(host));
        let mut settings = vec![shlex::try_join(arguments(spec).iter().map(String::as_str)).unwrap_or_default()];
        // An argument may be a whole script, and a variable may have further arguments.
        settings.extend(arguments(spec).iter().chain(spec.variables.iter().map(|(_, value)| value)).cloned());
        for word in arguments(spec).iter().flat_map(|it| it.split_whitespace()).map(Path::new) {
            if word.extension().is_some_and(|ending| ending == "conf" || ending == "acl") {
                let path = spec.directory.as_deref().unwrap_or_else(|| Path::new("/")).join(word);
                settings.extend(files.file_of(host, &path).and_then(|file| fs::read_to_string(file).ok()));
            }
        }
        Logins::of(&self.accounts(host, &files), &settings.join("\n"))
    }
}
