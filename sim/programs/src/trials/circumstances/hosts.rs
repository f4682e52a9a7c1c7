//! Helpers for the circumstances about hosts (restart, outage, replicas): their requests, extra runs, and which calls are effects.
//!
//! A call is an *effect* if it is a mail or contains a mail address, if it carries a text that the test has sent, or if its route
//! is never called without the test's changes. Otherwise it is a heartbeat, a registration or the like. A call that receives a
//! secret and carries none of the test's texts only fetches a token, and is not an effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{NodeName, finding::Verdict};
use dacapo_harness::{
    Fault, Plan, Trigger,
    plans::plan::{Circumstance, Trial},
};

use super::TestFacts;
use crate::{
    observe::protocols::secrets::{self, masked},
    script::{ANSWER, Call, HostReport, HostRole, LONG_REST_US, ScriptRun, SendMode, places::decoded, request},
    trials::{
        choose::crashes,
        compare::Difference,
        judge::{Anomaly, Conditions, Judge, Mismatch},
    },
};

/// The most test cases that get an outage or a second replica, and for each the most requests and the longest total pause.
const TESTS_MAX: usize = 3;
const REQUESTS_MAX: usize = 200;
const PAUSES_MAX_US: u64 = 1_200_000_000;

const LOOK_MAX: usize = 12;

/// How the plan of an extra run differs from that of its trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Alteration {
    /// The host restarts at an earlier time too.
    RestartedTwice,
    /// All clients of the store restart each time that it comes back.
    RestartedCallers,
    OneReplica,
}

impl Alteration {
    /// Returns the altered plan. `run` is the trial's own run.
    pub(in crate::trials) fn of(self, plan: &Plan, run: &ScriptRun) -> Plan {
        let mut altered = plan.clone();
        let trial = altered.details.trial.get_or_insert_default();
        // Adds a restart at the `nth` time that the script reaches the stage `Answered`, such as each time that a store is back.
        let mut restart = |host: &NodeName, nth| {
            let id = altered.faults.iter().map(|fault| fault.id).max().unwrap_or_default() + 1;
            altered.faults.push(Fault { id, trigger: at(host, ANSWER, nth), ..crashes::when_idle(host) });
        };
        match (self, trial.circumstance().cloned()) {
            (Self::RestartedTwice, Some(Circumstance::Restart { host })) => restart(&host, 1),
            (Self::RestartedCallers, Some(Circumstance::Away { host, .. })) => {
                for caller in callers(run, &host) {
                    restart(&caller.name, 1);
                    restart(&caller.name, 2);
                }
            }
            (Self::OneReplica, Some(Circumstance::Replicas { service, .. })) => trial.replicas = Some((service, 1)),
            _ => unreachable!("each circumstance asks for its own alteration"),
        }
        altered
    }
}

impl TestFacts<'_> {
    /// The first host of each service that has this role, and keeps running.
    pub(super) fn hosts_with_role(&self, role: HostRole) -> Vec<&HostReport> {
        let mut services = BTreeSet::new();
        let firsts = self.model.hosts.iter().filter(|host| services.insert(&host.service));
        firsts.filter(|host| host.role == role && host.is_running).collect()
    }

    /// Trials that each send a whole test case. Of a suite, the cases are chosen that together cover the most routes.
    pub(super) fn whole_tests(&self) -> Vec<Trial> {
        // For each test case, by its first id, the trial of its earliest target.
        let mut test_cases: BTreeMap<u32, &Trial> = BTreeMap::new();
        for trial in self.analyses.iter().map(|analysis| &analysis.trial) {
            let first = test_cases.entry(*self.model.test_case(trial.tried[0]).start()).or_insert(trial);
            if trial.tried < first.tried {
                *first = trial;
            }
        }
        let routes = |trial: &Trial| -> BTreeSet<&str> {
            self.model.test_case(trial.tried[0]).map(|id| self.model.step(id).route.as_str()).collect()
        };
        // Each round takes the case that adds the most routes, as long as it adds any.
        let (mut covered, mut chosen) = (BTreeSet::new(), Vec::new());
        while chosen.len() < TESTS_MAX
            && let Some(best) = test_cases.values().max_by_key(|trial| routes(trial).difference(&covered).count())
            && !routes(best).is_subset(&covered)
        {
            covered.extend(routes(best));
            chosen.extend(self.whole_test(best));
        }
        chosen
    }

    /// The whole test case around a tried request. It ends before a signed request, which needs the recording's random numbers.
    fn whole_test(&self, single: &Trial) -> Option<Trial> {
        let (model, tried) = (self.model, single.tried[0]);
        let (mut trial, test_case) = (model.whole.clone(), model.test_case(tried));
        for analysed in self.analyses.iter().filter_map(|it| it.trial.request(it.trial.tried[0])) {
            if let Some(request) = trial.requests.iter_mut().find(|request| request.id == analysed.id) {
                request.work_us = analysed.work_us;
            }
        }
        let (mut ids, mut pauses_us) = (Vec::new(), 0);
        for request in test_case.clone().take(REQUESTS_MAX).filter_map(|id| trial.request(id)) {
            pauses_us += request.pause_us + request.work_us;
            if request.is_signed || pauses_us > PAUSES_MAX_US {
                break;
            }
            ids.push(request.id);
        }
        let (last, position) = (*ids.last()?, ids.iter().position(|id| *id == tried)?);
        let of_earlier_cases = single.before.iter().filter(|id| *id < test_case.start());
        trial.before = of_earlier_cases.chain(&ids[..position]).copied().collect();
        trial.route.clone_from(&single.route);
        (trial.tried, trial.after) = (vec![tried], ids[position + 1..].to_vec());
        trial.look = model.follow_ups(last, &|id| ids.contains(&id) || trial.before.contains(&id), &[], LOOK_MAX);
        trial.look.retain(|read| !model.request(*read).is_intrusive && !model.request(*read).is_signed);
        trial.untested.clone_from(&single.untested);
        trial.tidy();
        Some(trial)
    }
}

/// Whether a call is an effect. `idle_calls` are the calls to its route in a run without the test's changes.
pub(super) fn is_effect(call: &Call, idle_calls: &[&Call], trial: &Trial) -> bool {
    let changes = trial.requests.iter().filter(|request| !request.is_read);
    let mut texts = changes.flat_map(|it| request::fields(&request::without_flows(it))).map(|(_, text)| text);
    let has = |call: &Call, text: &str| content(call).contains(text);
    // A number or a very short text could be in a call by chance.
    let is_of_test = |text: &str| text.len() >= 3 && text.contains(char::is_alphabetic) && has(call, text);
    if texts.any(|text| is_of_test(&text) && !idle_calls.iter().any(|other| has(other, &text))) {
        return true;
    }
    secrets::find(&call.response).is_empty() && (is_mail(call) || idle_calls.is_empty())
}

pub(super) fn is_mail(call: &Call) -> bool {
    let is_domain = |text: &str| text.starts_with(char::is_alphabetic) && text.contains('.');
    let is_address = |word: &str| word.split_once('@').is_some_and(|(name, rest)| !name.is_empty() && is_domain(rest));
    call.method == "MAIL" || content(call).split(['"', ' ', '&', '=']).any(|it| is_address(it) && !it.contains("://"))
}

fn content(call: &Call) -> String {
    decoded(&format!("{} {}", call.path, call.body))
}

/// Runs the trial's script with longer waits.
pub(super) fn patient(judge: &Judge<'_>, conditions: Conditions) -> Result<Arc<ScriptRun>, String> {
    (judge.play)(conditions, SendMode::AsTried, LONG_REST_US)
}

/// Builds an anomaly from `differences`. `None` if there are none.
pub(super) fn anomaly(verdict: Verdict, mode: SendMode, differences: Vec<Difference>) -> Option<Anomaly> {
    let is_wrong = !differences.is_empty();
    let mut anomaly = Anomaly::bare(verdict);
    anomaly.mismatches.push(Mismatch { mode, differences });
    is_wrong.then_some(anomaly)
}

pub(super) fn at(host: &NodeName, point: &str, nth: u64) -> Trigger {
    Trigger::On { host: host.clone(), point: point.to_owned(), identity: None, nth }
}

pub(super) fn report<'a>(run: &'a ScriptRun, host: &NodeName) -> Option<&'a HostReport> {
    run.hosts.iter().find(|report| report.name == *host)
}

/// The hosts that have connected to `store`, and are not stores themselves.
pub(super) fn callers<'a>(run: &'a ScriptRun, store: &NodeName) -> Vec<&'a HostReport> {
    let all = report(run, store).into_iter().flat_map(|store| &store.callers).filter_map(|name| report(run, name));
    all.filter(|caller| caller.role != HostRole::Store).collect()
}

/// Whether a host is down at the end of `run`, but running at the end of its baseline.
pub(super) fn stays_down(host: &NodeName, run: &ScriptRun, baseline: &ScriptRun) -> bool {
    let is_running_in = |it: &ScriptRun| report(it, host).is_some_and(|host| host.is_running);
    !is_running_in(run) && is_running_in(baseline)
}

/// Describes a host's state and last output, such as `worker stays down, and last wrote: connection refused`.
pub(super) fn last_words(host: &HostReport, trial: &Trial) -> Option<String> {
    let (service, output) = (&host.service, masked(&host.said, &trial.secrets));
    match (host.is_running, output.is_empty()) {
        (true, true) => None,
        (true, false) => Some(format!("{service} last wrote: {output}")),
        (false, true) => Some(format!("{service} stays down")),
        (false, false) => Some(format!("{service} stays down, and last wrote: {output}")),
    }
}

/// Returns the differences that satisfy `keep`.
pub(super) fn only(mut differences: Vec<Difference>, keep: impl Fn(&Difference) -> bool) -> Vec<Difference> {
    differences.retain(keep);
    differences
}
