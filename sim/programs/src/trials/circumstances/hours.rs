//! Hours pass without a request, as in any night. Servers close idle connections, and the tokens of providers expire.
//!
//! * The test runs first, and fills pools and caches. After the wait come its reads, and then all its requests anew.
//! * It is a finding if one of those gets a 5xx or no response, and does not without the wait. Nothing else is compared, so
//!   expired logins and reservations are no finding. A request that fails is not repeated: the first user would see the error.
//! * If a leap of the clocks has disturbed a heartbeat, the finding must also occur without leaps.
//! * There are only as many trials as it takes to reach each service and each provider once.

use std::{cmp::Reverse, collections::BTreeSet};

use dacapo_core::{ServiceName, finding::Verdict};
use dacapo_harness::plans::plan::{Circumstance, Trial};

use super::{Account, Proposal, Rule, TestFacts};
use crate::{
    script::{
        HOURS_US, Part, Resource, RunResponse, ScriptRun,
        hours::{WITHOUT_HOURS, WITHOUT_LEAPS},
        in_words,
    },
    trials::{
        judge::{Anomaly, Judge, Judgement, Mismatch},
        learn::TestModel,
    },
};

const PATTERN: &str = "something that is kept between requests has expired, such as a pooled connection or a provider's \
    token. Check it before each use (as `pool_pre_ping` does), or renew it sooner than the other side drops it";

pub(super) struct HoursPass;

impl Rule for HoursPass {
    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        let mut trials: Vec<&Trial> = facts.analyses.iter().map(|analysis| &analysis.trial).collect();
        // Tested trials come first, and of those the longest, which reach the most services.
        trials.sort_by_key(|trial| (trial.untested.is_some(), Reverse((trial.requests.len(), trial.look.len()))));
        let (mut reached, mut proposals) = (BTreeSet::new(), Vec::new());
        for trial in trials {
            let services = services_of(facts.model, trial);
            if !services.is_subset(&reached) {
                reached.extend(services);
                proposals.push(Proposal::of(trial.clone(), Circumstance::HoursPass { us: HOURS_US }));
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        if !after_the_wait(run).any(|response| response.answer.has_failed()) {
            return Ok(None);
        }
        // The *control* is the same run, in which only seconds pass.
        let control = judge.baseline(WITHOUT_HOURS)?;
        let Some(pair) = first_failure(run, &control) else { return Ok(None) };
        if run.waited.is_disturbed && first_failure(&*judge.baseline(WITHOUT_LEAPS)?, &control).is_none() {
            return Ok(None);
        }
        let differences = judge.rules.between_responses([run, &control], pair);
        let mismatch = (!differences.is_empty()).then_some(Mismatch { mode: WITHOUT_HOURS, differences });
        Ok(mismatch.map(|mismatch| Anomaly { verdict: Verdict::WorksHoursLater, mismatches: vec![mismatch] }))
    }

    fn account(&self, trial: &Trial, _: &ScriptRun, _: &Anomaly) -> Account {
        let us = if let Some(Circumstance::HoursPass { us }) = trial.circumstance() { *us } else { HOURS_US };
        Account {
            done: format!(
                "was sent with the rest of the test, and all came again after {} without a request",
                in_words(us)
            ),
            otherwise: "without the wait",
            outcome: None,
            pattern: Some(PATTERN.to_owned()),
        }
    }
}

/// The services that the requests of a trial are sent to, and the providers that they call.
fn services_of<'a>(model: &'a TestModel, trial: &Trial) -> BTreeSet<&'a ServiceName> {
    let mut services = BTreeSet::new();
    for id in trial.sent() {
        services.insert(&model.request(id).service);
        let access_set = &model.step(id).access_set;
        for resource in access_set.reads().into_iter().chain(access_set.writes()) {
            if let Resource::Provider(provider) = resource {
                services.insert(provider);
            }
        }
    }
    services
}

/// The responses after the hours. The script sends those requests as `Unheard` and `Before`, after the tried one.
fn after_the_wait(run: &ScriptRun) -> impl Iterator<Item = &RunResponse> {
    let from_tried = run.responses.iter().skip_while(|response| response.part != Part::Tried(0));
    from_tried.filter(|response| matches!(response.part, Part::Unheard | Part::Before))
}

/// The first request that fails only with the wait, as its response in each run. A 429 in `control` hides the normal result.
fn first_failure<'a>(run: &'a ScriptRun, control: &'a ScriptRun) -> Option<[&'a RunResponse; 2]> {
    let mut pairs = after_the_wait(run).zip(after_the_wait(control)).map(<[&RunResponse; 2]>::from);
    pairs.find(|[own, usual]| own.answer.has_failed() && !usual.answer.has_failed() && usual.answer.status != 429)
}
