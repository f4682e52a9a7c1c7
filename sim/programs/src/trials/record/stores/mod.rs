//! Tracks what a test stores outside of SQL. Events are collected with their times, and joined with the requests when the test ends.
//!
//! | module | content |
//! |---|---|
//! | `history` | each version of each key of Redis, and each command |
//! | `keys` | which of those keys are in which fixture |
//! | `unloadable` | evidence that a request depends on a store that is in no fixture |

mod history;
mod keys;
#[cfg(test)]
mod tests;
mod unloadable;

use std::collections::BTreeSet;

pub(crate) use self::unloadable::{Store, StoreUse, credentials};
use self::{history::History, unloadable::Evidence};
use super::Exchange;
use crate::{
    run_request::{Line, StoreNews},
    system::HostSpec,
    tables::redis::{Address, Clients},
};

#[derive(Debug, Default)]
pub(super) struct OtherStores {
    clients: Clients,
    history: History,
    evidence: Evidence,
    /// The services at which the test uses keys, each with its port.
    redis: BTreeSet<String>,
}

impl OtherStores {
    /// Processes a line from the supervisor. `is_serving` says whether the test's own process is serving a request.
    pub(super) fn take(&mut self, line: &Line, hosts: &[HostSpec], is_serving: bool) {
        match line {
            Line::Packet(at_us, packet) => {
                let [Some(caller), Some(listener)] = packet.hosts.map(|n| hosts.get(n)) else { return };
                if caller.is_test {
                    self.evidence.take_packet(*at_us, packet, listener, is_serving);
                }
                for command in self.clients.feed(packet).into_iter().filter(|_| !listener.is_test) {
                    let server = Address { host: listener.name.to_string(), port: packet.ports[1] as u16 };
                    self.redis.extend(caller.is_test.then(|| format!("{}:{}", listener.service, server.port)));
                    self.history.take_command(*at_us, &server, &command, caller.is_test);
                }
            }
            Line::Hook(at_us, event) => self.evidence.take_hook(*at_us, event),
            Line::Store(at_us, StoreNews::Keys(server, changes)) => self.history.take_dump(*at_us, server, changes),
            Line::Store(_, StoreNews::FileMade(path)) => self.evidence.set_file(path, !is_serving),
            Line::Store(at_us, StoreNews::FileRead(path)) if is_serving => self.evidence.take_read(*at_us, path),
            Line::Store(_, StoreNews::FileIsDatabase(path)) => self.evidence.forget_database(path),
            _ => {}
        }
    }

    /// Whether fixtures repeat what the test writes to a service and port, such as `cache:6379`.
    pub(super) fn follows(&self, peer: &str) -> bool {
        self.redis.contains(peer) && self.history.gaps().is_empty() && !self.history.has_job_of_test()
    }

    /// Completes the fixtures and contexts of a recording. Returns notes on what they lack.
    pub(super) fn attach(&self, exchanges: &mut [Exchange]) -> Vec<String> {
        for exchange in exchanges.iter_mut() {
            exchange.context.stores = self.evidence.of(exchange);
        }
        let mut notes = self.history.gaps();
        notes.extend(keys::attach(&self.history, exchanges));
        notes
    }
}
