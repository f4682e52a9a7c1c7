//! Decides what a program's own failures mean for a run: a violation, or a [`Warning`].

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use dacapo_core::trace::{InProgram, What};

use super::{Run, runtimes::Failure};
use crate::{
    run_request::Ending,
    swarm::{PEERS, unsplit},
    warning::Warning,
};

/// A run records at most this many warnings of one kind for each host.
const WARNINGS_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Suspects {
    warned: BTreeMap<(usize, Warning), BTreeSet<String>>,
    /// By caller and server: how many requests are in flight, and their request line, unless different ones overlap.
    requests: BTreeMap<(usize, usize), (u32, Option<String>)>,
}

impl Run<'_> {
    /// Records a warning about a host. `text` continues a sentence that begins with the host's name.
    pub(super) fn warn(&mut self, n: usize, warning: Warning, text: String) -> io::Result<()> {
        let warned = self.suspects.warned.entry((n, warning)).or_default();
        if warned.len() == WARNINGS_MAX || !warned.insert(text.clone()) {
            return Ok(());
        }
        let property = warning.words().0.to_owned();
        self.record(&self.names[n].clone(), What::Program(InProgram::Warning { property, text }))
    }

    /// Warns of each cluster that the traffic of this run shows, and that plans do not know.
    pub(super) fn warn_of_unsplit_peers(&mut self) -> io::Result<()> {
        if !unsplit::has_partition(&self.request.plan) {
            return Ok(());
        }
        for group in unsplit::groups(self.specs, &self.network.met) {
            let Some(&first) = group.first() else { continue };
            let others: Vec<&str> = group.iter().skip(1).map(|n| self.specs[*n].name.as_str()).collect();
            let services: BTreeSet<&str> = group.iter().map(|n| self.specs[*n].service.as_str()).collect();
            let text = format!(
                "talks to {} as a peer, but they are never split as a cluster; give {} the variable {PEERS}={}, or {PEERS}= if it is in no cluster",
                others.join(", "),
                self.specs[first].service,
                Vec::from_iter(services).join(","),
            );
            self.warn(first, Warning::UnsplitPeers, text)?;
        }
        Ok(())
    }

    /// Checks the first line of an HTTP message, and warns of a 5xx. That status is normal while programs start and after a
    /// fault. In a trial with a circumstance, the trial judges it.
    pub(super) fn check_http_line(&mut self, from: usize, to: usize, line: &str) -> io::Result<()> {
        let has_circumstance = self.details.trial.as_ref().is_some_and(|trial| trial.circumstance().is_some());
        if self.has_had_fault || has_circumstance || self.origin_ns.is_none() || from == to {
            return Ok(());
        }
        let line = line.trim_start_matches("HTTP/1.0 ");
        let is_request = !line.starts_with(char::is_numeric);
        if is_request {
            let (count, request) = self.suspects.requests.entry((from, to)).or_default();
            *request = (*count == 0 || request.as_deref() == Some(line)).then(|| line.to_owned());
            *count += 1;
            return Ok(());
        }
        let (count, request) = self.suspects.requests.entry((to, from)).or_default();
        *count = count.saturating_sub(1);
        // The bus answers 503 while it recovers its log, and its clients try again.
        let is_starting_bus = line.starts_with("503") && self.specs.get(from).is_some_and(|spec| spec.is_bus);
        if !line.starts_with('5') || is_starting_bus {
            return Ok(());
        }
        let request = request.take().unwrap_or_else(|| format!("a request of {}", self.names[to]));
        self.warn(from, Warning::ServerError, format!("answered {request} with {line}, before any fault"))
    }

    /// Judges a failure that counts even if its program continues.
    pub(super) fn judge_failure(&mut self, n: usize, failure: Failure, line: String) -> io::Result<()> {
        let spec = &self.specs[n];
        match failure {
            Failure::Panic | Failure::Fatal => _ = self.starts[n].panic.get_or_insert(line),
            // What is left is a failed assertion. It counts only in a client that must not exit.
            _ if spec.may_exit || !spec.is_client => {}
            _ if self.is_assertion_excused(n) || self.may_have_cleaned_up(n) => {
                let text = format!("failed an assertion after a fault had made an exchange fail: {line}");
                return self.warn(n, Warning::ExcusedAssertion, text);
            }
            _ => self.end(Ending::Asserted(format!("{} failed an assertion: {line}", self.names[n]))),
        }
        Ok(())
    }

    /// Judges an error exit by the program's output. Before any fault, the general rules for exits do most of that.
    pub(super) fn judge_exit(&mut self, n: usize) -> io::Result<()> {
        let (spec, cause) = (&self.specs[n], self.hosts[n].output.likely_cause());
        match self.hosts[n].failures.cause(self.now_ns) {
            _ if self.starts[n].panic.is_some() => Ok(()),
            Some((Failure::Fatal, line)) => self.judge_failure(n, Failure::Fatal, line),
            Some((Failure::Assertion, line)) if spec.is_client && (self.has_had_fault || self.was_answered(n)) => {
                self.judge_failure(n, Failure::Assertion, line)
            }
            _ if spec.may_exit || !self.has_had_fault => Ok(()),
            _ if spec.is_client && self.was_answered(n) => {
                self.warn(n, Warning::ClientError, format!("ended with an error right after a good response: {cause}"))
            }
            Some(_) if !spec.is_client => self.warn(
                n,
                Warning::UncaughtException,
                format!("ended by an uncaught exception after a fault: {cause}"),
            ),
            _ => Ok(()),
        }
    }

    /// Whether a client is failing an assertion because a fault has made its exchange fail. In Rust and C, that is a panic.
    /// In a test runner, any earlier exchange may be the one that the assertion is about.
    pub(super) fn is_assertion_excused(&self, n: usize) -> bool {
        let failures = &self.hosts[n].failures;
        self.has_had_fault
            && matches!(failures.cause(self.now_ns), Some((Failure::Assertion, _)))
            && self.specs[n].is_client
            && (!self.was_answered(n) || (failures.is_test_runner && self.network.exchanges.failed_ns(n).is_some()))
    }

    /// Whether the last exchanges of a client may be clean-up in a `finally`, after a fault has made its assertion fail. The
    /// exception is printed only after that. On the network, this looks like a client that survives the fault and then gets a
    /// wrong response, so only a history tells them apart.
    fn may_have_cleaned_up(&self, n: usize) -> bool {
        self.has_had_fault
            && self.network.exchanges.has_sent_after_failure(n)
            && self.clients.get(&n).and_then(super::Client::was_answered) != Some(true)
    }

    /// Whether the last exchange of a client has succeeded: the network or its history says so, and neither denies it.
    fn was_answered(&self, n: usize) -> bool {
        let has_failed = self.network.exchanges.has_failed(n, self.now_ns);
        let was_answered = self.clients.get(&n).and_then(super::Client::was_answered);
        was_answered != Some(false) && has_failed.map_or(was_answered.is_some(), |has_failed| !has_failed)
    }
}
