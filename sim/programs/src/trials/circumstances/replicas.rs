//! Two replicas of an application get the requests alternately. Each application has one trial per test case, which is compared
//! with a run that has one replica. Any difference is checked again with longer waits, and with all requests sent to the first replica.
//!
//! * A *job runs twice* if an [effect](hosts), a row or an amount is doubled even then. What each replica adds once without
//!   the test's changes is only its registration. What recurs must occur about twice as fast.
//! * A *result differs* if it does so only when requests alternate, and for some seconds. A replica may show its own name.
//!
//! Unless the project declares several replicas of the service, both only warn. A proxy chooses the replica itself. If the
//! second replica does not start, or gets none of the requests, the circumstance is reported as not tested.

use std::sync::Arc;

use dacapo_core::{ServiceName, finding::Verdict};
use dacapo_harness::plans::plan::{Circumstance, Trial};

use super::{
    Account, Proposal, Rule, TestFacts,
    hosts::{self, Alteration, anomaly, only, patient},
};
use crate::{
    script::{
        HostReport, HostRole, LONG_REST_US, Part, REST_US, ScriptRun, SendMode,
        deployment::{IN_THE_DAY, TO_FIRST_REPLICA, WITHOUT_CHANGES},
    },
    trials::{
        compare::Difference,
        judge::{
            Anomaly, Conditions, Judge, Judgement,
            weight::{is_of_response, table_of},
        },
    },
};

/// Something recurring counts as doubled from this factor on. It is below 2, since the replicas' timers do not tick together.
const DOUBLED: f64 = 1.75;

const JOB: &str = "a job that each replica runs. Claim each run or item in the database, by a unique key or one UPDATE, or run the \
                   job in a service with one replica";
const SESSION: &str = "a session or secret that only one replica has. Keep sessions in a shared store, and give all replicas the same secret";
const STATE: &str = "state or a cache that each replica keeps for itself. Keep it in a shared store, or tell all replicas of each change";

pub(super) struct Replicas;

impl Rule for Replicas {
    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        let (tests, mut proposals) = (facts.whole_tests(), Vec::new());
        for host in [HostRole::Application, HostRole::Proxy].into_iter().flat_map(|it| facts.hosts_with_role(it)) {
            let Some(spec) = facts.allowed.hosts.iter().find(|spec| spec.name == host.name) else { continue };
            let is_demanded = spec.instances > 1 || spec.will_have_replicas;
            let is_tried = !spec.is_spared && !spec.is_bus && (is_demanded || host.role == HostRole::Application);
            for mut trial in tests.iter().filter(|_| is_tried).cloned() {
                trial.replicas = Some((host.service.clone(), 2));
                proposals
                    .push(Proposal::of(trial, Circumstance::Replicas { service: host.service.clone(), is_demanded }));
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        let (service, is_demanded) = service_of(judge.trial);
        let untested = why_untested(run, judge.trial).map(|_| Anomaly::bare(Verdict::StepIsMissed));
        let replicas = replicas_of(run, service);
        if !are_running(&replicas) {
            return Ok(untested);
        }
        let verdict = if is_demanded { Verdict::ReplicasAgree } else { Verdict::ReplicasDiffer };
        let is_front = judge.trial.requests.iter().any(|request| request.service == *service);
        let pair = Comparison { judge, replicas, is_front, is_demanded };
        // The members of a cluster cannot work alone.
        let works_alone = |one: &Arc<ScriptRun>| !judge.rules.between(one, run).iter().any(Difference::is_breakdown);
        let one = pair.with_one(SendMode::AsTried, REST_US).ok().filter(works_alone);
        if let Some(one) = &one {
            if pair.differences(run, one)?.is_empty() {
                return Ok(untested);
            }
            if let Some(found) = anomaly(verdict, TO_FIRST_REPLICA, pair.doubled_by_jobs(one)?) {
                return Ok(Some(found));
            }
        }
        // Alternation shows only against a run without it: one that asks only the first replica, or one with a single replica.
        let is_reached_indirectly = one.is_some() && !pair.replicas[0].asked_by.is_empty();
        let has_baseline = is_front || is_reached_indirectly;
        let differences = if has_baseline { pair.caused_by_alternation(run)? } else { Vec::new() };
        let is_blind = !is_front && one.is_none();
        Ok(anomaly(verdict, SendMode::AsTried, differences)
            .or(untested)
            .or(is_blind.then(|| Anomaly::bare(Verdict::StepIsMissed))))
    }

    fn account(&self, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Account {
        let (service, is_demanded) = service_of(trial);
        let mut done = format!("was sent with the rest of its test, while {service} had two replicas");
        let pattern = match anomaly.nearest() {
            None => None,
            Some(mismatch) if mismatch.mode == TO_FIRST_REPLICA => Some(JOB),
            Some(mismatch) => {
                done.push_str(" that were asked in turn");
                Some(if mismatch.differences[0].is_denial() { SESSION } else { STATE })
            }
        };
        if anomaly.verdict == Verdict::StepIsMissed {
            let why = why_untested(run, trial).unwrap_or_else(|| "one alone does not work".to_owned());
            done = format!("was sent, but two replicas of {service} are not tested: {why}");
        }
        // A warning has no story, so its line has the remedy.
        let outcome =
            pattern.filter(|_| !is_demanded).map(|it| format!("that is {it}. `deploy.replicas` demands this"));
        Account { done, otherwise: "with one replica", outcome, pattern: pattern.map(str::to_owned) }
    }
}

/// Compares the runs with two replicas and with one.
struct Comparison<'a> {
    judge: &'a Judge<'a>,
    /// `asked_by` of each holds the requests that have reached it.
    replicas: Vec<&'a HostReport>,
    /// The test sends its requests directly to the service, so a script can choose the replica.
    is_front: bool,
    /// The project declares several replicas of the service.
    is_demanded: bool,
}

impl Comparison<'_> {
    /// What is doubled although all requests go to the first replica. `early` is seen after the usual waits, `late` after long ones.
    fn doubled_by_jobs(&self, one: &ScriptRun) -> Result<Vec<Difference>, String> {
        let is_of_job = |it: &Difference| it.amounts().is_some() && (it.part == Part::LookAgain || !is_of_response(it));
        let early = only(self.differences(&*self.with_two(TO_FIRST_REPLICA, REST_US)?, one)?, is_of_job);
        if early.is_empty() {
            return Ok(early);
        }
        let late = self.differences(
            &*self.with_two(TO_FIRST_REPLICA, LONG_REST_US)?,
            &*self.with_one(SendMode::AsTried, LONG_REST_US)?,
        )?;
        let empty = [self.with_two(WITHOUT_CHANGES, REST_US)?, self.with_one(WITHOUT_CHANGES, REST_US)?];
        let at_idle = self.judge.rules.between(&empty[0], &empty[1]);
        // A proxy keeps alternating between the replicas, so a response may show what one replica has in memory.
        let alternates = !self.is_front && !self.replicas[1].asked_by.is_empty();
        // Amounts come in pairs: with two replicas, and with one.
        let is_doubled = |early: &Difference, late: &Difference| match (early.amounts(), late.amounts()) {
            // It is a call, which `differences` reports only if it is doubled.
            _ if !is_of_response(early) && table_of(early).is_none() => true,
            _ if alternates && is_of_response(early) => false,
            // It does not grow with time, so it counts unless it also differs without the test's changes.
            (first, last) if first == last => !at_idle.iter().any(|other| other.is_at(early)),
            (Some([two, one]), Some([later_two, later_one])) => (later_two - two) / (later_one - one) >= DOUBLED,
            _ => false,
        };
        Ok(only(early, |it| late.iter().any(|late| late.is_at(it) && is_doubled(it, late))))
    }

    fn caused_by_alternation(&self, run: &ScriptRun) -> Result<Vec<Difference>, String> {
        let without_turns = |rest_us| {
            if self.is_front {
                self.with_two(TO_FIRST_REPLICA, rest_us)
            } else {
                self.with_one(SendMode::AsTried, rest_us)
            }
        };
        let early = only(self.differences(run, &*without_turns(REST_US)?)?, |it| table_of(it).is_none());
        if early.is_empty() {
            return Ok(early);
        }
        let late = self.differences(&*patient(self.judge, Conditions::OfTrial)?, &*without_turns(LONG_REST_US)?)?;
        Ok(only(early, |it| late.iter().any(|late| late.is_at(it))))
    }

    /// Responses and rows of state that differ, and effects that are doubled, in the order of the run.
    fn differences(&self, run: &ScriptRun, other: &ScriptRun) -> Result<Vec<Difference>, String> {
        let Judge { rules, trial, .. } = self.judge;
        let usual_name = self.replicas[0].name.as_str();
        let mut all = only(rules.between(run, other), |it| {
            let counts = is_of_response(it) || table_of(it).is_some_and(|table| trial.is_state(table));
            counts && !self.replicas[1..].iter().any(|host| it.is_only_of_name(host.name.as_str(), usual_name))
        });
        // An extra day passes for nightly jobs. Its calls count only if its jumps of time have disturbed neither run.
        let is_day_sound = !run.waited.is_disturbed && !other.waited.is_disturbed;
        let [calls, usual] = [run, other].map(|run| rules.tally(run, &|it| is_day_sound || it.request.1 != IN_THE_DAY));
        for (kind, calls) in &calls.0 {
            let counts @ [count, usual_count] = [calls.len(), usual.count(kind)];
            if usual_count > 0 && count as f64 >= DOUBLED * usual_count as f64 {
                let empty = self.with_two(WITHOUT_CHANGES, REST_US)?;
                if hosts::is_effect(calls[0], &rules.tally(&empty, &|_| true).on_route(kind), trial) {
                    all.push(rules.surplus_of(kind, calls[0], counts));
                }
            }
        }
        all.sort_by_key(|it| it.part != Part::After);
        Ok(all)
    }

    fn with_two(&self, mode: SendMode, rest_us: u64) -> Result<Arc<ScriptRun>, String> {
        (self.judge.play)(Conditions::OfTrial, mode, rest_us)
    }

    fn with_one(&self, mode: SendMode, rest_us: u64) -> Result<Arc<ScriptRun>, String> {
        // Services that normally have one replica all share the baseline.
        let conditions =
            if self.is_demanded { Conditions::Altered(Alteration::OneReplica) } else { Conditions::Baseline };
        (self.judge.play)(conditions, mode, rest_us)
    }
}

fn why_untested(run: &ScriptRun, trial: &Trial) -> Option<String> {
    let replicas = replicas_of(run, service_of(trial).0);
    if !are_running(&replicas) {
        let words = replicas.iter().find(|host| !host.is_running).and_then(|host| hosts::last_words(host, trial));
        return Some(
            words.map_or_else(|| "there is no second one".to_owned(), |words| format!("a replica of {words}")),
        );
    }
    let asked: Vec<_> = replicas.iter().filter(|host| !host.asked_by.is_empty()).collect();
    matches!(asked[..], [only] if only.asked_by.len() > 1).then(|| "all requests have reached the same one".to_owned())
}

fn are_running(replicas: &[&HostReport]) -> bool {
    replicas.len() > 1 && replicas.iter().all(|host| host.is_running)
}

fn replicas_of<'a>(run: &'a ScriptRun, service: &ServiceName) -> Vec<&'a HostReport> {
    run.hosts.iter().filter(|host| host.service == *service).collect()
}

fn service_of(trial: &Trial) -> (&ServiceName, bool) {
    let Some(Circumstance::Replicas { service, is_demanded }) = trial.circumstance() else {
        unreachable!("it has this rule")
    };
    (service, *is_demanded)
}
