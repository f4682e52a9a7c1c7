//! When a host may start for the first time, and the signs by which programs say that they are ready.

use super::{Run, SECOND_NS, phases::Phase};
use crate::{
    deployment::Condition,
    run_request::{CodeSpec, Ending, HostSpec},
};

/// What a health check says when it has succeeded, behind the mark.
pub(super) const HEALTHY: &str = "is healthy";

/// Clients wait for so long for a program that does not listen. It may never do so.
const LISTENS_WITHIN_NS: u64 = 5 * SECOND_NS;

/// The command of a program with its health check beside it, which has to run on the same host. It is repeated until it has
/// succeeded once, since nothing depends on it afterwards.
pub(super) fn checking_health(spec: &HostSpec) -> CodeSpec {
    let (CodeSpec::Program(path, arguments), Some(check)) = (&spec.code, &spec.deployment.health) else {
        return spec.code.clone();
    };
    let script =
        format!(r#"(until /bin/sh -c "$0" >/dev/null; do sleep 0.25; done; printf '\036{HEALTHY}\n') & exec "$@""#);
    // A shell drops variables such as `discovery.type`.
    let odd = spec.variables.iter().filter(|(name, _)| !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'));
    let mut words = vec!["-c".to_owned(), script, check.clone(), "/usr/bin/env".to_owned()];
    words.extend(odd.map(|(name, value)| format!("{name}={value}")));
    words.push(path.to_string_lossy().into_owned());
    CodeSpec::Program("/bin/sh".into(), [words, arguments.clone()].concat())
}

impl Run<'_> {
    /// Whether a host has started before, or nothing holds its first start back.
    pub(super) fn may_start(&self, n: usize) -> bool {
        let is_early = (self.clients.contains_key(&n) || self.awaits_bus(n)) && self.origin_ns.is_none();
        self.hosts[n].life > 0 || !(is_early || self.starts[n].is_done || self.waits_for(n).is_some())
    }

    /// A host that the first start of this one still waits for, and what for.
    fn waits_for(&self, n: usize) -> Option<(usize, Condition)> {
        self.request.hosts[n].deployment.needs.iter().find_map(|(service, condition)| {
            let is_met = |other: usize| match condition {
                Condition::Started => self.hosts[other].life > 0 || self.starts[other].is_done,
                Condition::Healthy => !self.starts[other].awaits_health,
                Condition::Completed => self.starts[other].is_done,
            };
            let mut instances = (0..self.starts.len()).filter(|other| self.request.hosts[*other].service == *service);
            Some((instances.find(|other| !is_met(*other))?, *condition))
        })
    }

    /// Until when clients wait for programs that do not listen yet, if they do.
    pub(super) fn awaits_servers_ns(&self) -> Option<u64> {
        let servers = (0..self.starts.len()).filter(|n| !self.clients.contains_key(n));
        let ends = servers.filter(|n| !self.starts[*n].is_settled()).map(|n| match self.hosts[n].process {
            Some(_) => self.starts[n].began_ns + LISTENS_WITHIN_NS,
            None => u64::MAX,
        });
        ends.max().filter(|ends_ns| self.phase == Phase::Starting && !self.clients.is_empty() && *ends_ns > self.now_ns)
    }

    /// Why a host has never started, if one has not.
    pub(super) fn never_started(&self) -> Option<Ending> {
        let waiting = (0..self.starts.len()).filter(|n| self.hosts[*n].life == 0 && !self.starts[*n].is_done);
        let mut waiting = waiting.filter_map(|n| Some((n, self.waits_for(n)?)));
        let (n, (other, condition)) = waiting.find(|(_, (other, _))| self.hosts[*other].life > 0)?;
        let why = match &self.request.hosts[other].deployment.health {
            Some(check) if condition == Condition::Healthy => {
                format!("never became healthy\n  Its health check: {check}")
            }
            _ => "never ended with 0".to_owned(),
        };
        Some(Ending::Unusable(format!(
            "{} never started: it depends on {}, which {why}\n{}\n  If it only needs more time, raise --ready-within.",
            self.names[n],
            self.names[other],
            self.hosts[other].output.shown()
        )))
    }
}
