//! Which customer of a trial has made a connection. All have one address there, as the tabs of one browser do.

use std::collections::{BTreeMap, VecDeque};

use super::Host;

/// The host whose address a caller uses, and its port.
type Origin = (Host, u32);

/// The calls of a turn are taken before its records, and both in their order.
#[derive(Debug, Default)]
pub(in crate::supervisor) struct Lanes {
    /// The calls that no request has claimed, each with its time.
    unclaimed: VecDeque<(u64, Origin)>,
    callers: BTreeMap<Origin, Host>,
}

impl Lanes {
    pub(super) fn connects(&mut self, origin: Origin, now_ns: u64) {
        self.callers.remove(&origin);
        self.unclaimed.retain(|(at_ns, _)| *at_ns == now_ns);
        self.unclaimed.push_back((now_ns, origin));
    }

    /// A customer has begun a request in this turn.
    pub(in crate::supervisor) fn asks(&mut self, customer: Host, now_ns: u64) {
        if let Some((_, origin)) = self.unclaimed.pop_front().filter(|(at_ns, _)| *at_ns == now_ns) {
            self.callers.insert(origin, customer);
        }
    }

    /// Who is at this end of a connection.
    pub(super) fn at(&self, host: Host, port: u32) -> Host {
        self.callers.get(&(host, port)).copied().unwrap_or(host)
    }
}
