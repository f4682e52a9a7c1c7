//! Infers from the traffic whether each host's requests succeed. An *exchange* is what a caller sends on a connection,
//! and the next bytes that come back, which are taken as the response.

use std::collections::BTreeMap;

use super::{Host, MS_NS, SECOND_NS};

/// A caller that closes or exits sooner than this after its last bytes was not waiting for a response.
const WAIT_MIN_NS: u64 = 40 * MS_NS;

#[derive(Debug, Default)]
pub(in crate::supervisor) struct Exchanges(BTreeMap<Host, HostExchanges>);

#[derive(Debug, Default)]
struct HostExchanges {
    /// Since when the host has been waiting for a response, by connection.
    waiting: BTreeMap<u64, u64>,
    /// Since when the host has been waiting for a `connect`.
    calling_ns: Option<u64>,
    /// When the host sent its latest successful request.
    succeeded_ns: Option<u64>,
    /// The connection of that response and the server that sends it, until the connection is closed.
    reading: Option<(u64, Host)>,
    failed_ns: Option<u64>,
    has_sent_after_failure: bool,
    /// Another host has got a successful response from this one.
    has_served: bool,
}

impl Exchanges {
    /// Whether the last exchange of a host has failed. `None` if it has had none.
    pub(in crate::supervisor) fn has_failed(&self, host: Host, now_ns: u64) -> Option<bool> {
        let host = self.0.get(&host)?;
        let waits = host.waiting.values().copied().chain(host.calling_ns).filter(|ns| ns + WAIT_MIN_NS <= now_ns);
        // A wait that is still open counts as a failure. `None` is less than any time.
        let failed_ns = host.failed_ns.max(waits.max());
        (failed_ns.is_some() || host.succeeded_ns.is_some()).then_some(failed_ns > host.succeeded_ns)
    }

    /// Whether a host has sent more after an exchange that had failed, or that it may have given up without closing.
    pub(in crate::supervisor) fn has_sent_after_failure(&self, host: Host) -> bool {
        self.0.get(&host).is_some_and(|host| host.has_sent_after_failure)
    }

    /// When an exchange of a host last failed.
    pub(in crate::supervisor) fn failed_ns(&self, host: Host) -> Option<u64> {
        self.0.get(&host)?.failed_ns
    }

    /// Whether the latest incarnation of a host has sent a successful response to another host.
    pub(in crate::supervisor) fn has_served(&self, host: Host) -> bool {
        self.0.get(&host).is_some_and(|host| host.has_served)
    }

    /// Forgets the exchanges of a host's earlier incarnations.
    pub(in crate::supervisor) fn on_start(&mut self, host: Host) {
        self.0.remove(&host);
    }

    /// Records that a host has died, perhaps in the middle of a response.
    pub(in crate::supervisor) fn on_death(&mut self, host: Host, now_ns: u64) {
        let readers = self.0.values_mut().filter(|other| other.reading.is_some_and(|(_, from)| from == host));
        readers.for_each(|reader| reader.failed_ns = Some(now_ns));
    }

    pub(super) fn on_connect(&mut self, host: Host, now_ns: u64) {
        // A call that is still unanswered was given up.
        if self.host_mut(host).calling_ns.replace(now_ns).is_some_and(|ns| ns + WAIT_MIN_NS <= now_ns) {
            self.on_failure(host, now_ns);
        }
    }

    /// Records that a `connect` was accepted or refused. If it needed a retry, its caller may have given up just now.
    pub(super) fn on_connect_end(&mut self, host: Host, now_ns: u64) {
        if self.host_mut(host).calling_ns.take().is_some_and(|ns| ns + SECOND_NS <= now_ns) {
            self.on_failure(host, now_ns);
        }
    }

    /// Records that a connection was refused, was reset, or has timed out.
    pub(super) fn on_failure(&mut self, host: Host, now_ns: u64) {
        self.host_mut(host).failed_ns = Some(now_ns);
    }

    /// Records that a caller closes a connection on which a fault may be holding back the rest of a response.
    pub(super) fn on_give_up(&mut self, host: Host, connection: u64, quiet_ns: u64, now_ns: u64) {
        if quiet_ns >= WAIT_MIN_NS && self.host_mut(host).reading.is_some_and(|(its, _)| its == connection) {
            self.on_failure(host, now_ns);
        }
    }

    /// Records that a caller sends bytes, or closes its end.
    pub(super) fn on_send(&mut self, host: Host, connection: u64, closes: bool, now_ns: u64) {
        let has_failed = self.has_failed(host, now_ns) == Some(true);
        let host = self.host_mut(host);
        if !closes {
            host.has_sent_after_failure |= has_failed;
            host.waiting.entry(connection).or_insert(now_ns);
            return;
        }
        host.reading.take_if(|(its, _)| *its == connection);
        if host.waiting.remove(&connection).is_some_and(|sent_ns| sent_ns + WAIT_MIN_NS <= now_ns) {
            host.failed_ns = Some(now_ns);
        }
    }

    /// Records that bytes reach a caller. `bytes` is empty if the other side has closed.
    pub(super) fn on_receive(&mut self, [caller, server]: [Host; 2], connection: u64, bytes: &[u8], now_ns: u64) {
        let host = self.host_mut(caller);
        host.reading.take_if(|(its, _)| *its == connection && bytes.is_empty());
        let Some(sent_ns) = host.waiting.remove(&connection) else { return };
        if bytes.is_empty() || is_error(bytes) {
            host.failed_ns = Some(now_ns);
        } else {
            (host.succeeded_ns, host.reading) = (host.succeeded_ns.max(Some(sent_ns)), Some((connection, server)));
            self.host_mut(server).has_served |= caller != server;
        }
    }

    fn host_mut(&mut self, host: Host) -> &mut HostExchanges {
        self.0.entry(host).or_default()
    }
}

/// Whether a response says that the server cannot serve the request now, in the protocol of HTTP, Redis, PostgreSQL or `MySQL`.
fn is_error(response: &[u8]) -> bool {
    match response.strip_prefix(b"HTTP/1.").and_then(|rest| rest.get(2..5)) {
        Some(status) => matches!(status, [b'5', ..] | b"408" | b"429"),
        // Redis: `-` and a code. PostgreSQL: `E` and a length. MySQL: a length, a sequence number, and the error marker.
        None => matches!(response, [b'-', b'A'..=b'Z', ..] | [b'E', 0, 0, ..] | [_, _, 0, 0..=2, 0xff, ..]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LATER_NS: u64 = 1_000 * MS_NS;

    fn answered(answer: &[u8]) -> Exchanges {
        let mut exchanges = Exchanges::default();
        exchanges.on_failure(0, 1);
        exchanges.on_send(0, 7, false, 2);
        exchanges.on_receive([0, 1], 7, answer, 3);
        exchanges
    }

    #[test]
    fn only_a_good_answer_ends_a_failure() {
        let answers = [&b"HTTP/1.1 404 No"[..], b":-1", b"HTTP/1.0 503 No", b"-LOADING", b"E\0\0\0a", b""];
        let failed = answers.map(|answer| answered(answer).has_failed(0, LATER_NS).unwrap());
        assert_eq!(failed, [false, false, true, true, true, true]);
        assert_eq!(Exchanges::default().has_failed(0, LATER_NS), None);
    }

    #[test]
    fn a_late_answer_does_not_hide_that_its_caller_has_gone_on_without_it() {
        for (next_ns, expected) in [(2, false), (LATER_NS, true)] {
            let mut exchanges = Exchanges::default();
            exchanges.on_send(0, 7, false, 1);
            exchanges.on_send(0, 8, false, next_ns);
            exchanges.on_receive([0, 1], 7, b"+OK", next_ns + 1);
            assert_eq!(exchanges.has_sent_after_failure(0), expected);
        }
    }

    #[test]
    fn a_time_out_is_a_failure_and_a_goodbye_is_none() {
        for (closes_ns, expected) in [(Some(5), false), (Some(LATER_NS), true), (None, true)] {
            let mut exchanges = answered(b"+OK");
            exchanges.on_send(0, 7, false, 4);
            if let Some(ns) = closes_ns {
                exchanges.on_send(0, 7, true, ns);
            }
            assert_eq!(exchanges.has_failed(0, LATER_NS), Some(expected));
        }
    }
}
