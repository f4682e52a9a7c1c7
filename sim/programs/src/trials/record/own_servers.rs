//! The requests that a test sends to servers on its own host. No trial can repeat them, so they are named as left out.
//!
//! A request that is recorded elsewhere counts only there: a hook has told of it, or the server is a proxy that has passed it on.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cause, Exchange, Omitted};
use crate::{observe::protocols::http::Parser, run_request::Packet};

/// So much of a body is enough to know the beginning of a session of `WebDriver`.
const BODY_BYTES_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct OwnServers {
    connections: BTreeMap<u64, Parser>,
    /// How often each was sent, by port, method and target.
    requests: BTreeMap<(u16, String, String), usize>,
    browser_ports: BTreeSet<u16>,
}

impl OwnServers {
    /// While a test client waits, requests are those of the application, as to a mock.
    pub(super) fn take(&mut self, packet: &Packet, is_client_waiting: bool) {
        let parser = self.connections.entry(packet.connection).or_insert_with(|| Parser::new(BODY_BYTES_MAX));
        let (messages, port) = (parser.feed(packet.way, &packet.bytes), packet.ports[1] as u16);
        for request in messages.into_iter().filter(|_| packet.way == 0 && !is_client_waiting) {
            let body = String::from_utf8_lossy(&request.body);
            if request.target.ends_with("/session") && body.contains("\"capabilities\"") {
                self.browser_ports.insert(port);
            }
            *self.requests.entry((port, request.method, request.target)).or_default() += 1;
        }
    }

    pub(super) fn omit(&self, recorded: &[Exchange], omitted: &mut Omitted) {
        let known: BTreeSet<_> = recorded.iter().map(|it| (&it.request.method, &it.request.target)).collect();
        for ((port, method, target), times) in &self.requests {
            let cause = if self.browser_ports.contains(port) { Cause::Browser } else { Cause::OwnServer };
            if !known.contains(&(method, target)) {
                (0..*times).for_each(|_| omitted.add(method, target, cause));
            }
        }
    }
}
