//! A database, cache or broker is away for a while. Each store gets one trial per test case, with two outages.
//!
//! The store is shut down gracefully, so it keeps what it usually keeps. Reads are sent meanwhile, and may fail. If results differ
//! afterwards, the run is repeated with minutes for recovery, and once more with a restart of the store's clients. It is a finding if
//!
//! * one of the clients stays down;
//! * a request fails, a result differs or an effect is missing, and that restart fixes it. Otherwise the store has lost state.
//!
//! A request may fail a few times on dead connections. If a change did, it may be half done, and only lasting failures count.

use dacapo_core::{NodeName, finding::Verdict};
use dacapo_harness::{
    Family, Fault, Harm,
    plans::plan::{Circumstance, Trial},
};

use super::{
    Account, Proposal, Rule, TestFacts,
    hosts::{self, Alteration, anomaly, only, patient},
};
use crate::{
    left_out,
    script::{HostRole, IDLE, Part, RunResponse, ScriptRun, SendMode},
    trials::{
        choose::crashes,
        compare::{CallExcess, Difference, Origin},
        judge::{Anomaly, Conditions, Judge, Judgement},
    },
};

/// Many clients give up after half a minute.
const AWAY_US: u64 = 45_000_000;

const ENDS: &str =
    "a program that ends with its connection. Connect again in a loop, or give the service `restart: always`";
const FAILS: &str = "a broken connection or a failure that is kept. Drop a connection that has failed, and connect again without a limit";
const STALLS: &str = "a worker, subscription or cache that is not renewed after an error. Catch the error inside the loop, connect and \
                      subscribe again, and cache no failure";

pub(super) struct Outage;

impl Rule for Outage {
    fn has_fault(&self) -> bool {
        true
    }

    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        let (tests, mut proposals) = (facts.whole_tests(), Vec::new());
        for host in facts.hosts_with_role(HostRole::Store).into_iter().map(|store| &store.name) {
            // The outage with the id `n` begins when the script is idle for the `n`th time.
            let leave = |id: u32| Fault {
                id,
                family: Family::GracefulRestart,
                trigger: hosts::at(host, IDLE, id.into()),
                duration_us: AWAY_US,
                what: Harm::Leave { host: host.clone() },
            };
            // Both calls say whether such a fault may be done to this host. The faults that they narrow are thrown away.
            let is_allowed = facts.allowed.admits(&mut crashes::when_idle(host))
                && left_out::narrow(&mut leave(1), &facts.allowed.hosts);
            for trial in tests.iter().filter(|_| is_allowed) {
                let away = Circumstance::Away { host: host.clone(), us: AWAY_US };
                proposals.push(Proposal { faults: vec![leave(1), leave(2)], ..Proposal::of(trial.clone(), away) });
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        let (store, _) = store_of(judge.trial);
        if why_untested(run, store).is_some() {
            return Ok(Some(Anomaly::bare(Verdict::StepIsMissed)));
        }
        let has_victim = |run: &ScriptRun, baseline: &ScriptRun| {
            hosts::callers(baseline, store).iter().any(|caller| hosts::stays_down(&caller.name, run, baseline))
        };
        let baseline = judge.baseline(SendMode::AsTried)?;
        let (early, is_down) = (damage(judge, run, &baseline), has_victim(run, &baseline));
        if early.is_empty() && !is_down {
            return Ok(None);
        }
        // A `patient` run has minutes for recovery. `early` is the damage of the usual run, and `lasting` what is left of it here.
        let [late, baseline] = [patient(judge, Conditions::OfTrial)?, patient(judge, Conditions::Baseline)?];
        // A recurring job has missed its ticks. It has recovered if its results keep changing with time in both runs.
        let with_time =
            [judge.rules.between(run, &late), judge.rules.between(&*judge.baseline(SendMode::AsTried)?, &baseline)];
        let evolves = |it: &Difference| with_time.iter().all(|all| all.iter().any(|other| other.is_at(it)));
        let lasting =
            only(damage(judge, &late, &baseline), |it| early.iter().any(|other| other.is_at(it)) && !evolves(it));
        if is_down && has_victim(&late, &baseline) {
            let found = anomaly(Verdict::RecoversFromOutage, SendMode::AsTried, lasting);
            return Ok(found.or(Some(Anomaly::bare(Verdict::RecoversFromOutage))));
        }
        if lasting.is_empty() {
            return Ok(None);
        }
        let restarted = patient(judge, Conditions::Altered(Alteration::RestartedCallers))?;
        let remaining = judge.rules.between(&restarted, &baseline);
        // A difference stays if the restart leaves one in the same place. For a failed request, that must be a failure too.
        let stays = |it: &Difference| {
            remaining.iter().any(|other| other.has_origin_of(it) && (other.is_breakdown() || !it.is_breakdown()))
        };
        let (lost, fixed): (Vec<_>, Vec<_>) = lasting.into_iter().partition(stays);
        let lost = only(lost, |it| it.is_loss() || it.is_breakdown());
        Ok(anomaly(Verdict::RecoversFromOutage, SendMode::AsTried, fixed)
            .or_else(|| anomaly(Verdict::ForgetsAtRestart, SendMode::AsTried, lost)))
    }

    fn account(&self, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Account {
        let (store, us) = store_of(trial);
        let name = store.as_str().trim_end_matches("-0");
        let done = match why_untested(run, store) {
            Some(why) => format!("was sent, but {name} {why}, so its outage is not tested"),
            None => format!("was sent in two rounds of its test, each after {name} was away for {} s", us / 1_000_000),
        };
        let mut account = Account { done, otherwise: "without the outage", outcome: None, pattern: None };
        if anomaly.verdict != Verdict::RecoversFromOutage {
            return account;
        }
        // Ignore a program that had already exited, such as a migration.
        let callers: Vec<_> = hosts::callers(run, store).into_iter().filter(|it| it.is_lasting).collect();
        let fails = anomaly.nearest().is_some_and(|mismatch| mismatch.differences.iter().any(Difference::is_breakdown));
        let mut words: Vec<String> = callers.iter().filter_map(|host| hosts::last_words(host, trial)).collect();
        let pattern = if callers.iter().all(|caller| caller.is_running) {
            words.insert(0, format!("it is still so 3 minutes after {name} is back, but not if its clients restart"));
            if fails { FAILS } else { STALLS }
        } else {
            ENDS
        };
        (account.outcome, account.pattern) = (Some(words.join("; ")), Some(pattern.to_owned()));
        account
    }
}

/// The differences that a lack of recovery can cause, in the order of the run. A *breakdown* is a request that gets a 5xx or
/// no response, and does not in the baseline.
fn damage(judge: &Judge<'_>, run: &ScriptRun, baseline: &ScriptRun) -> Vec<Difference> {
    // Each attempt has two records.
    let was_repeated = |response: &RunResponse| run.steps.get(&response.operation).is_some_and(|steps| steps.len() > 2);
    let may_be_half_done = run.responses.iter().any(|response| !response.is_read && was_repeated(response));
    let mut all = only(judge.rules.between(run, baseline), |it| match &it.origin {
        _ if may_be_half_done => it.is_breakdown(),
        Origin::Response { .. } => true,
        Origin::Table { name, .. } => judge.trial.is_state(name),
        Origin::Call { excess, .. } => *excess == CallExcess::Missing,
    });
    // The first round of the test is the part `After`, and the second is `Retry`.
    all.sort_by_key(|it| (it.part != Part::After, it.part != Part::Retry));
    all
}

fn why_untested(run: &ScriptRun, store: &NodeName) -> Option<&'static str> {
    let has_fault_happened = run.fault_step.is_some();
    match hosts::report(run, store).filter(|_| has_fault_happened) {
        None => Some("was never away"),
        Some(store) if !store.is_running || store.starts < 2 => Some("did not come back"),
        Some(_) => None,
    }
}

fn store_of(trial: &Trial) -> (&NodeName, u64) {
    let Some(Circumstance::Away { host, us }) = trial.circumstance() else { unreachable!("it has this rule") };
    (host, *us)
}
