//! Handles clients, the programs that perform operations and print their history: their settings, that history, and their end.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use dacapo_core::{
    digest::digest_of,
    trace::{
        InProgram, What,
        history::{Entry, EntryType, told},
    },
};

use super::{Run, SECOND_NS, US_NS};
use crate::{
    checkers::lines::parse_entries,
    run_request::Ending,
    swarm::{USUAL_RUN_US, is_lengthened},
    warning::Warning,
};

/// A client that still runs this many recovery times after the faults is assumed to run for ever.
const RECOVERIES_MAX: u64 = 10;

/// The results of these operations may arrive before they begin, so they do not show whether the client buffers its output.
const MAY_BE_PREFETCHED: [&str; 2] = ["dequeue", "drain"];

/// What is known of a client.
#[derive(Debug, Default)]
pub(super) struct Client {
    /// The number of operations that have begun, across all its incarnations.
    invoked: u64,
    incarnation: Incarnation,
    /// For how long it has tried in vain since the faults and its last success, and when its last operation ended.
    failing_ns: u64,
    ended_ns: u64,
    /// Since when it has had an operation in flight, without any operation ending.
    waits_since_ns: Option<u64>,
    /// The keys of the sets and queues to which it has added.
    filled: BTreeSet<Option<String>>,
    /// When it last began to read or empty each key, in the time of the plan.
    read_us: BTreeMap<Option<String>, u64>,
}

#[derive(Debug, Default)]
struct Incarnation {
    /// The number of its turns before which something had arrived.
    arrivals: u64,
    /// The operations in flight, by process, each with the value of `arrivals` when it began.
    open: BTreeMap<String, (Entry, u64)>,
    /// The operation that ended last, unless it succeeded.
    unsuccessful: Option<Entry>,
    /// The number of successful operations, and of those during which nothing arrived.
    succeeded: u64,
    instant: u64,
}

impl Client {
    /// Called when something has arrived for the client.
    pub(super) fn on_arrival(&mut self) {
        self.incarnation.arrivals += 1;
    }

    /// Whether it knows the outcome of its last operation. `None` if its history does not show that.
    pub(super) fn was_answered(&self) -> Option<bool> {
        match &self.incarnation.unsuccessful {
            _ if !self.incarnation.open.is_empty() => None,
            // In a history, `Info` means that the outcome is unknown, and `f` is the name of the operation.
            Some(entry) => (entry.entry_type == EntryType::Info).then_some(false),
            None => (self.incarnation.succeeded > 0).then_some(true),
        }
    }

    /// Updates the timers for an entry at `now_ns`, counted from the end of the faults. Of a pause between two failures, at most
    /// `rest_max_ns` count as trying.
    fn track_time(&mut self, entry_type: EntryType, now_ns: u64, rest_max_ns: u64) {
        let began_ns = *self.waits_since_ns.get_or_insert(now_ns);
        match entry_type {
            EntryType::Invoke => return,
            EntryType::Ok => self.failing_ns = 0,
            _ => self.failing_ns += now_ns - began_ns + (began_ns - self.ended_ns).min(rest_max_ns),
        }
        self.ended_ns = now_ns;
        self.waits_since_ns = (!self.incarnation.open.is_empty()).then_some(now_ns);
    }

    fn is_doing(&self, entry: &Entry) -> bool {
        self.incarnation.open.get(&entry.process).is_some_and(|(open, _)| open.f == entry.f)
    }

    /// Applies an entry of the history. The error says why it does not follow from the earlier entries.
    fn apply(&mut self, entry: &Entry) -> Result<(), String> {
        let (incarnation, process) = (&mut self.incarnation, &entry.process);
        match (entry.entry_type, incarnation.open.remove(process)) {
            (EntryType::Invoke, None) => {
                self.invoked += 1;
                incarnation.open.insert(process.clone(), (entry.clone(), incarnation.arrivals));
            }
            (EntryType::Invoke, Some((open, _))) => {
                return Err(format!(
                    "process {process} has not ended its {}; print `ok`, `fail` or `info` first, and give each thread a \
                     process of its own",
                    open.f
                ));
            }
            (_, None) => return Err(format!("process {process} has begun no operation; print `invoke` before each")),
            (_, Some((open, _))) if open.f != entry.f || (entry.key.is_some() && open.key != entry.key) => {
                return Err(format!("process {process} is doing something else ({open}); end that first"));
            }
            (EntryType::Ok, Some((_, arrivals))) => {
                incarnation.unsuccessful = None;
                if !MAY_BE_PREFETCHED.contains(&entry.f.as_str()) {
                    incarnation.succeeded += 1;
                    incarnation.instant += u64::from(arrivals == incarnation.arrivals);
                }
            }
            (_, Some(_)) => incarnation.unsuccessful = Some(entry.clone()),
        }
        Ok(())
    }
}

impl Run<'_> {
    /// Returns the variables for a client's next incarnation. Like a process in Jepsen, it gets a new number after a crash, so
    /// values that it derives from its number stay unique.
    pub(super) fn client_variables(&mut self, n: usize) -> Vec<(String, String)> {
        let (count, index) = (self.clients.len() as u64, self.clients.range(..n).count() as u64);
        let left_us = self.request.plan.settings.duration_us.saturating_sub(self.plan_us());
        let Some(client) = self.clients.get_mut(&n) else { return Vec::new() };
        (client.incarnation, client.waits_since_ns) = (Incarnation::default(), None);
        let number = index + count * self.hosts[n].incarnation;
        let planned = self.details.clients.get(&self.names[n]).copied().unwrap_or_default();
        [
            ("DACAPO_CLIENT", number.to_string()),
            ("DACAPO_SEED", (digest_of(self.request.plan.seed, &("client", number)) >> 33).to_string()),
            ("DACAPO_OPERATIONS", planned.saturating_sub(client.invoked).to_string()),
            ("DACAPO_SECONDS", left_us.div_ceil(1_000_000).to_string()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .into()
    }

    /// Processes a host's line of output if it belongs to a history, and returns whether it does.
    pub(super) fn take_history(&mut self, n: usize, line: &str) -> io::Result<bool> {
        let Some(entries) = self.clients.get(&n).and_then(|client| parse_entries(line, |it| client.is_doing(it)))
        else {
            return Ok(false);
        };
        let name = self.names[n].clone();
        let (healed_for_ns, rest_max_ns) = (self.since_faults_ns(self.now_ns), self.recovery_ns() / 4);
        let now_us = self.plan_us();
        for entry in entries {
            let client = self.clients.entry(n).or_default();
            match entry.and_then(|entry| client.apply(&entry).map(|()| entry)) {
                Ok(entry) => {
                    client.track_time(entry.entry_type, healed_for_ns, rest_max_ns);
                    match (entry.entry_type, entry.f.as_str()) {
                        (EntryType::Invoke, "add" | "enqueue") => {
                            client.filled.insert(entry.key.clone());
                        }
                        (EntryType::Invoke, "read" | "dequeue" | "drain") => {
                            client.read_us.insert(entry.key.clone(), now_us);
                        }
                        _ => {}
                    }
                    if entry.entry_type == EntryType::Ok {
                        self.record_progress();
                    }
                    self.record(&name, What::Program(InProgram::History(entry)))?;
                }
                Err(why) => {
                    let line: String = line.chars().take(200).collect();
                    self.end(Ending::Unusable(format!(
                        "the history of {name} cannot be read: {why}\n  Its line: {line}"
                    )));
                }
            }
        }
        Ok(true)
    }

    /// Checks a history when an incarnation has ended. No response can come while nothing arrives, so a client most of whose
    /// operations seem to succeed like that has printed them late. Their order would then wrongly accuse the servers.
    pub(super) fn check_history(&mut self, n: usize) {
        let Some(Client { incarnation, .. }) = self.clients.get(&n) else { return };
        if incarnation.arrivals > 0 && incarnation.instant * 4 > incarnation.succeeded * 3 {
            self.end(Ending::Unusable(format!(
                "the history of {} was held back: {} of its {} successful operations began and ended while nothing \
                 arrived; print `invoke` before an operation begins, and flush each line, also through a pipe",
                self.names[n], incarnation.instant, incarnation.succeeded
            )));
        }
    }

    /// Called when all clients are done. One that waits only as long as a usual run's faults last, and not its own, reads too early.
    pub(super) fn warn_of_early_read(&mut self) -> io::Result<()> {
        let plan = &self.request.plan;
        let keys = self.clients.values().flat_map(|client| &client.filled);
        // For each filled key, the last read of any client. It is early if it falls between the usual end of the faults and this one.
        let early = keys
            .filter_map(|key| self.clients.iter().filter_map(|(n, client)| Some((*client.read_us.get(key)?, *n))).max())
            .find(|(read_us, _)| (USUAL_RUN_US..plan.settings.duration_us).contains(read_us));
        match early.filter(|_| is_lengthened(plan)) {
            Some((_, n)) => {
                let text = "read last before the faults were over, so losses went unjudged; wait for DACAPO_SECONDS";
                self.warn(n, Warning::EarlyRead, text.to_owned())
            }
            None => Ok(()),
        }
    }

    fn running_clients(&self) -> impl Iterator<Item = (usize, &Client)> {
        let running = self.clients.iter().filter(|(n, _)| !self.starts[**n].is_done);
        running.map(|(n, client)| (*n, client))
    }

    /// Whether there are clients, and none has communicated with another host.
    pub(super) fn have_clients_reached_nobody(&self) -> bool {
        let has_client = |pair: &[usize; 2]| match pair.map(|n| self.clients.contains_key(&n)) {
            // Where all programs are clients, they are each other's servers.
            [true, true] => pair[0] != pair[1] && self.clients.len() == self.specs.len(),
            [one, other] => one || other,
        };
        !self.clients.is_empty() && !self.network.met.iter().any(has_client)
    }

    pub(super) fn are_clients_done(&self) -> bool {
        self.running_clients().next().is_none()
    }

    fn since_faults_ns(&self, at_ns: u64) -> u64 {
        self.origin_ns
            .map_or(0, |origin_ns| at_ns.saturating_sub(origin_ns + self.request.plan.settings.duration_us * US_NS))
    }

    /// Whether a client has tried in vain for the whole recovery time: in many operations, in one, or between two, as when it
    /// reconnects. A pause does not count as an attempt.
    fn has_tried_long(&self, n: usize, client: &Client) -> bool {
        let waited_ns = client.waits_since_ns.map_or(0, |since_ns| self.since_faults_ns(self.now_ns) - since_ns);
        let failed_ns = self.network.exchanges.failed_ns(n).filter(|_| client.waits_since_ns.is_none());
        let called_ns = failed_ns.map_or(0, |ns| self.since_faults_ns(ns).saturating_sub(client.ended_ns));
        client.failing_ns.max(waited_ns).max(called_ns) >= self.recovery_ns()
    }

    /// Describes what a client is waiting for in vain, if one is.
    pub(super) fn stuck_client(&self) -> Option<String> {
        self.running_clients().filter(|(n, client)| self.has_tried_long(*n, client)).find_map(
            |(n, Client { incarnation, .. })| {
                let how = match (incarnation.open.values().next(), &incarnation.unsuccessful) {
                    (_, Some(Entry { f, error, .. })) => {
                        format!(
                            "its {f} does not succeed ({:?})",
                            told(error.as_deref().unwrap_or("it does not say why"))
                        )
                    }
                    (Some((Entry { f, .. }, _)), None) => format!("its {f} gets no answer"),
                    (None, None) => return None,
                };
                Some(format!("{} cannot finish, since {how}", self.names[n]))
            },
        )
    }

    /// Returns why the run cannot continue, if a client runs for too long.
    pub(super) fn endless_client(&self) -> Option<String> {
        let limit_ns = RECOVERIES_MAX * self.recovery_ns();
        let (is_late, minutes) = (self.since_faults_ns(self.now_ns) > limit_ns, limit_ns / (60 * SECOND_NS));
        let (n, _) = self.running_clients().next().filter(|_| is_late)?;
        Some(format!(
            "the client {} still runs {minutes} simulated minutes after the faults; let it end with 0 when it has done \
             its DACAPO_OPERATIONS, or raise --recover-within, of which it gets ten times\n{}",
            self.names[n],
            self.hosts[n].output.excerpt()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What becomes of the last of these lines.
    fn taken(lines: &[&str]) -> String {
        let (mut client, mut last) = (Client::default(), String::new());
        for entry in lines.iter().filter_map(|line| parse_entries(line, |_| true)).flatten() {
            last = entry.and_then(|entry| client.apply(&entry).map(|()| entry.to_string())).unwrap_or_else(|why| why);
        }
        last
    }

    #[test]
    fn a_line_is_an_entry_other_output_or_an_error_that_says_what_to_print() {
        const INVOKE: &str = r#" { "process": 1, "type": "invoke", "f": "cas", "key": "a", "value": [0, 3] }"#;
        assert_eq!(taken(&[INVOKE]), r#"begins: cas [0,3] of "a""#);
        assert_eq!(
            taken(&[&format!(r#"{INVOKE}{{"process":1,"type":"info","f":"cas","error":7}}"#)]),
            "unknown: cas (7)"
        );
        assert_eq!(taken(&[r#"{"type":"info","message":"connected"}"#, "type f"]), "");
        for (line, expected) in [
            (INVOKE, "process 1 has not ended its cas"),
            (r#"{"type":"ok","f":"cas"}"#, "process 0 has begun no operation"),
            (r#"{"process":1,"type":"ok","f":"cas","key":"b"}"#, "is doing something else"),
            (r#"{"process":1,"type":"okay","f":"cas"}"#, "its type is \"okay\""),
            (r#"{"process":2,"type":"invoke"}"#, "its \"f\" is no text"),
            ("{'process': 1, 'type': 'ok', 'f': 'cas'}", "it is no JSON"),
        ] {
            assert!(taken(&[INVOKE, line]).contains(expected), "{}", taken(&[INVOKE, line]));
        }
    }
}
