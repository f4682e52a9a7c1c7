//! Distinguishes applications from their stores, by who calls whom.

use std::collections::BTreeSet;

use super::{Probe, journal::Target};
use crate::script::HostRole;

impl Probe {
    pub(crate) fn role_of(&self, host: usize, listens: bool) -> HostRole {
        let (journal, program) = (&self.journal, &self.journal.programs[host]);
        let incoming = || journal.events.iter().filter(|event| event.target.host() == Some(host) && event.host != host);
        let has_state = |it: Target| matches!(it, Target::Database(_) | Target::Provider(_) | Target::Sqlite);
        if program.is_provider || incoming().any(|event| event.target == Target::Provider(host)) {
            // It stands in for a public host, or receives mails.
            HostRole::Other
        } else if self.is_proxy(host) {
            HostRole::Proxy
        } else if journal.fronts.contains(&host) {
            // Customers send requests to it.
            HostRole::Application
        } else if program.is_server {
            // It serves SQL or Redis.
            HostRole::Store
        } else if !listens || self.targets_of(host).any(has_state) {
            // It is a worker without a port, or uses a database or a provider itself.
            HostRole::Application
        } else if incoming().next().is_some() {
            let is_behind_proxy = self.callers_of(host).into_iter().any(|caller| self.is_proxy(caller));
            if is_behind_proxy { HostRole::Application } else { HostRole::Store }
        } else if self.calls.peers.iter().any(|[caller, listener]| *caller == host && *listener != host) {
            // It has connected to another host.
            HostRole::Application
        } else {
            HostRole::Other
        }
    }

    pub(crate) fn callers_of(&self, host: usize) -> BTreeSet<usize> {
        let connections = self.calls.peers.iter().filter(|[caller, listener]| *listener == host && *caller != host);
        connections.map(|[caller, _]| *caller).collect()
    }

    /// Whether the test sends requests to this host, and the host speaks only HTTP to other services.
    fn is_proxy(&self, host: usize) -> bool {
        let mut targets = self.targets_of(host).filter(|target| !matches!(target, Target::File(_))).peekable();
        self.journal.fronts.contains(&host)
            && targets.peek().is_some()
            && targets.all(|target| matches!(target, Target::Http(listener) if listener != host))
    }

    fn targets_of(&self, host: usize) -> impl Iterator<Item = Target> {
        self.journal.events.iter().filter(move |event| event.host == host).map(|event| event.target)
    }
}
