//! A request comes 50 times at once, and the service must work again afterwards.
//!
//! Each route gets one burst, reads too, and another if the test also has a refusal of it: errors are where connections leak.
//! What the copies get and what they change is not judged, so a service may shed load.
//!
//! It is a finding if a read or one more copy then gets a 5xx or no response, even after ten minutes, but not after a single request.
//! If only a change gets a 5xx other than 500, it may have hit a quota. Sending the copies serially separates a leak from a deadlock.

use std::collections::BTreeSet;

use dacapo_core::finding::Verdict;
use dacapo_harness::plans::plan::{Circumstance, Trial};

use super::{Account, Proposal, Rule, TestFacts};
use crate::{
    script::{
        Answer, Part, RunResponse, ScriptRun, SendMode,
        circumstance::{BURST_IN_TURN, WITHOUT_BURST},
    },
    trials::judge::{Anomaly, Conditions, Judge, Judgement, Mismatch},
};

/// Within this time, a single worker serves a burst of requests that take ten seconds each.
const RECOVERY_US: u64 = 600_000_000;

/// This many follow-up reads check whether the service still works.
const LOOK_MAX: usize = 2;

const LEAK: &str = "leak. As many requests in turn do the same, so each keeps something, such as a connection of a pool. \
    Give it back on every path, also after a refusal or an error";
const DEADLOCK: &str = "pool deadlock. As many requests in turn do no harm, so they wait for each other, as when each holds \
    a connection and needs a second. Use one for the whole request, and give every wait a timeout";
const DAMAGE: &str = "lasting damage by load. As many requests in turn do no harm. Give connections back also when a request \
    fails or times out, and guard what the requests share";

pub(super) struct Burst;

impl Rule for Burst {
    fn is_of_route(&self) -> bool {
        true
    }

    fn choose(&self, TestFacts { model, analyses, .. }: &TestFacts<'_>) -> Vec<Proposal> {
        let tested: Vec<&Trial> = analyses.iter().map(|it| &it.trial).filter(|it| it.untested.is_none()).collect();
        let (mut seen, mut proposals) = (BTreeSet::new(), Vec::new());
        let targets = tested.iter().map(|trial| (*trial, trial.tried[0]));
        let others = tested.iter().flat_map(|trial| trial.after.iter().chain(&trial.before).map(|id| (*trial, *id)));
        for (trial, id) in targets.chain(others) {
            let (step, request) = (model.step(id), model.request(id));
            // A burst compares no effect, so it must not make a route count as tested.
            let is_eligible = request.is_read || tested.iter().any(|it| it.route == step.route);
            let is_served = (200..500).contains(&step.status) && !Answer::is_detour(step.status);
            let is_own = !model.providers.contains(&request.service);
            let is_refusal = step.status >= 400;
            if is_eligible && is_served && is_own && seen.insert((&step.route, is_refusal)) {
                proposals.push(Proposal::of(ending_at(trial, id, &step.route), Circumstance::Burst));
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        if failures(run).is_empty() {
            return Ok(None);
        }
        // The failures of a run that the baseline in this mode does not have. `None` if there are none.
        let mismatch = |run: &ScriptRun, mode| {
            let (baseline, mut differences) = (judge.baseline(mode)?, Vec::new());
            for own in failures(run) {
                if let Some(other) = baseline.of(own.part).find(|it| it.id == own.id && !it.answer.has_failed()) {
                    differences.extend(judge.rules.between_responses([run, &baseline], [own, other]));
                }
            }
            Ok::<_, String>((!differences.is_empty()).then_some(Mismatch { mode, differences }))
        };
        let Some(with_single) = mismatch(run, WITHOUT_BURST)? else { return Ok(None) };
        // The trial is run again with time to recover.
        let late = (judge.play)(Conditions::OfTrial, SendMode::AsTried, RECOVERY_US)?;
        if mismatch(&late, WITHOUT_BURST)?.is_none() {
            return Ok(None);
        }
        // The report compares with the copies in turn, if they do no harm. That baseline may fail, since a leak may end the program.
        let nearest = mismatch(run, BURST_IN_TURN).ok().flatten().unwrap_or(with_single);
        Ok(Some(Anomaly::of(Verdict::RecoversFromBurst, nearest)))
    }

    fn account(&self, _: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Account {
        let hangs = failures(run).iter().any(|response| response.answer.body == Answer::TOO_LATE);
        let (otherwise, pattern) = match anomaly.nearest().map(|mismatch| mismatch.mode) {
            Some(BURST_IN_TURN) => ("if they come in turn", if hangs { DEADLOCK } else { DAMAGE }),
            _ => ("if it comes once", LEAK),
        };
        let exception = failures(run).iter().find_map(|response| run.exceptions.of(response.operation));
        let printed = exception.map_or_default(|line| format!(", and prints: {line}"));
        Account {
            done: format!("was sent {} times at once", Circumstance::BURST),
            otherwise,
            outcome: Some(format!("the service has not recovered after {} minutes{printed}", RECOVERY_US / 60_000_000)),
            pattern: Some(pattern.to_owned()),
        }
    }
}

/// Returns a trial that tries request `id` of the trial `whole`, and sends no later change.
fn ending_at(whole: &Trial, id: u32, route: &str) -> Trial {
    let mut trial = whole.clone();
    let in_order = whole.before.iter().chain(&whole.tried).chain(&whole.after);
    trial.before = in_order.copied().take_while(|other| *other != id).collect();
    (trial.tried, trial.after, trial.route) = (vec![id], Vec::new(), route.to_owned());
    // The reads are chosen to follow the tried request of `whole`, so none is kept for an earlier request.
    trial.look.retain(|read| *read != id && id >= whole.tried[0]);
    trial.look.truncate(LOOK_MAX);
    trial.tidy();
    trial
}

/// The requests after the burst that have failed. Parts are ordered as they are sent, and `Look` is the first after the burst.
fn failures(run: &ScriptRun) -> Vec<&RunResponse> {
    let has_failed = |it: &&RunResponse| if it.is_read { it.answer.has_failed() } else { it.answer.is_unhandled() };
    run.responses.iter().filter(|response| response.part >= Part::Look).filter(has_failed).collect()
}
