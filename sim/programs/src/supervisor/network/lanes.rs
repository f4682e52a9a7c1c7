//! Works out which customer of a trial has made a connection. In a trial all share one address, like the tabs of a browser.

use std::collections::{BTreeMap, VecDeque};

use super::Host;

/// The host whose address a caller uses, and its port.
type Origin = (Host, u32);

/// Matches connections to requests by their order. The calls of a turn are handled before its records, and each in order.
#[derive(Debug, Default)]
pub(in crate::supervisor) struct Lanes {
    /// The calls that no request has claimed, each with its time.
    unclaimed: VecDeque<(u64, Origin)>,
    callers: BTreeMap<Origin, Host>,
}

impl Lanes {
    pub(super) fn on_connect(&mut self, origin: Origin, now_ns: u64) {
        self.callers.remove(&origin);
        self.unclaimed.retain(|(at_ns, _)| *at_ns == now_ns);
        self.unclaimed.push_back((now_ns, origin));
    }

    /// Assigns the oldest unclaimed connection of this turn to a customer that has begun a request.
    pub(in crate::supervisor) fn on_request(&mut self, customer: Host, now_ns: u64) {
        if let Some((_, origin)) = self.unclaimed.pop_front().filter(|(at_ns, _)| *at_ns == now_ns) {
            self.callers.insert(origin, customer);
        }
    }

    /// The customer at this end of a connection, or else the host itself.
    pub(super) fn at(&self, host: Host, port: u32) -> Host {
        self.callers.get(&(host, port)).copied().unwrap_or(host)
    }
}
