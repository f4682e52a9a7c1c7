//! An idle application restarts. Each application has one trial, after as many of the test's changes as possible.
//!
//! Whatever looks harmful is run again with longer waits, and with two restarts. It is a finding if
//!
//! * a request fails from then on, unless it also fails without the test's changes: that is lost state;
//! * an [effect](hosts) is repeated, or occurs once more with each restart. A call that recurs anyway counts only if it is a mail;
//! * each restart adds to what a read shows. What only the first restart does is a migration, or a job that was due.
//!
//! Lost state only warns. A crash that an idle restart explains is also judged in this way, which covers every route's state.

use dacapo_core::{NodeName, finding::Verdict};
use dacapo_harness::{
    Plan,
    plans::plan::{Aim, Circumstance, Trial},
};

use super::{
    Account, Proposal, Rule, TestFacts,
    hosts::{self, Alteration, anomaly, only, patient},
};
use crate::{
    script::{Call, HostRole, Part, REST_US, ScriptRun, SendMode, baseline, deployment::WITHOUT_CHANGES},
    trials::{
        choose::crashes,
        compare::Difference,
        judge::{
            Anomaly, Conditions, Judge, Judgement,
            weight::{excess_of, is_of_response},
        },
    },
};

/// A call that a baseline makes at least this often recurs by itself.
const RECURRING: usize = 3;

const FAILS: &str =
    "a start that works only once. Let the start cope with the data, files and locks that an earlier run has left";
const REPEATS: &str =
    "work that each start does again. Store that it was done, or when the job last ran, and check that at the start";
const ADDS: &str = "data that each start adds again. Give it a unique key, or store that the step was done and check that at the start";

pub(super) struct Restart;

impl Rule for Restart {
    fn has_fault(&self) -> bool {
        true
    }

    fn choose(&self, facts: &TestFacts<'_>) -> Vec<Proposal> {
        // Scores how much state a trial leaves, since a test may end by deleting what it has created.
        let state = |trial: &&Trial| -> i32 {
            let sent = trial.before.iter().chain(&trial.tried).filter_map(|id| trial.request(*id));
            sent.filter(|it| !it.is_read).map(|it| if it.method == "DELETE" { -1 } else { 1 }).sum()
        };
        let trials = facts.analyses.iter().map(|analysis| &analysis.trial);
        let Some(trial) = trials.max_by_key(|it| (it.untested.is_none(), state(it))) else { return Vec::new() };
        let mut proposals = Vec::new();
        for host in facts.hosts_with_role(HostRole::Application) {
            let (mut fault, circumstance) =
                (crashes::when_idle(&host.name), Circumstance::Restart { host: host.name.clone() });
            if facts.allowed.admits(&mut fault) {
                proposals.push(Proposal { faults: vec![fault], ..Proposal::of(trial.clone(), circumstance) });
            }
        }
        proposals
    }

    fn judge(&self, judge: &Judge<'_>, run: &ScriptRun) -> Judgement {
        let host = host_of(judge.trial);
        let has_restarted = run.fault_step.is_some() && hosts::report(run, host).is_some_and(|host| host.starts >= 2);
        if !has_restarted {
            return Ok(Some(Anomaly::bare(Verdict::StepIsMissed)));
        }
        let baseline = judge.baseline(SendMode::AsTried)?;
        let responses = only(judge.rules.between(run, &baseline), is_of_response);
        let is_down = hosts::stays_down(host, run, &baseline);
        // A *breakdown* is a request that gets a 5xx or no response, and does not in the baseline. `patient` runs wait longer.
        if is_down || responses.iter().any(Difference::is_breakdown) {
            let [late, baseline] = [patient(judge, Conditions::OfTrial)?, patient(judge, Conditions::Baseline)?];
            let empty = (judge.play)(Conditions::Baseline, WITHOUT_CHANGES, REST_US)?;
            let of_lost_state = only(judge.rules.between(&empty, &baseline), Difference::is_breakdown);
            let lasts = |it: &Difference| it.is_breakdown() && !of_lost_state.iter().any(|other| other.is_at(it));
            let found = anomaly(
                Verdict::RestartIsHarmless,
                SendMode::AsTried,
                only(judge.rules.between(&late, &baseline), lasts),
            );
            let stays_down = is_down && hosts::stays_down(host, &late, &baseline);
            if found.is_some() || stays_down {
                return Ok(found.or(Some(Anomaly::bare(Verdict::RestartIsHarmless))));
            }
        }
        let harm = [repeated_effects(judge, run, &baseline)?, additions(judge, &responses)?].concat();
        // The part `Retry` sends the test's last changes again, after the restart.
        let lost = only(responses, |it| it.part != Part::Retry && (it.is_loss() || it.is_breakdown()));
        Ok(anomaly(Verdict::RestartIsHarmless, SendMode::AsTried, harm)
            .or_else(|| anomaly(Verdict::ForgetsAtRestart, SendMode::AsTried, lost)))
    }

    fn account(&self, trial: &Trial, run: &ScriptRun, anomaly: &Anomaly) -> Account {
        let host = host_of(trial);
        let name = host.as_str().trim_end_matches("-0");
        let done = if anomaly.verdict == Verdict::StepIsMissed {
            format!("was sent, but {name} did not restart, so that is not tested")
        } else {
            format!("was sent, and {name} restarted when it was idle")
        };
        let (outcome, pattern) = match anomaly.nearest().map(|mismatch| &mismatch.differences[0]) {
            _ if anomaly.verdict != Verdict::RestartIsHarmless => (None, None),
            Some(first) if excess_of(first).is_some() => (None, Some(REPEATS)),
            Some(first) if !first.is_breakdown() => (None, Some(ADDS)),
            _ => (hosts::report(run, host).and_then(|host| hosts::last_words(host, trial)), Some(FAILS)),
        };
        Account { done, otherwise: "without the restart", outcome, pattern: pattern.map(str::to_owned) }
    }
}

/// Whether a difference after a restart may be more than lost state.
pub(crate) fn may_be_harm(difference: &Difference) -> bool {
    difference.is_breakdown() || difference.amounts().is_some_and(|[here, baseline]| here > baseline)
}

/// Returns the plan in which the crashed application instead restarts after the request, when it is idle.
pub(crate) fn in_place_of_crash(plan: &Plan, trial: &Trial, run: &ScriptRun) -> Option<Plan> {
    let fault = plan.faults.first().and_then(crashes::idle_restart)?;
    let host = hosts::report(run, fault.what.hosts().first()?).filter(|host| host.role != HostRole::Store)?;
    let mut restart = Plan { faults: vec![fault], details: plan.details.clone(), ..baseline(plan, trial) };
    restart.details.trial.as_mut()?.aim = Some(Aim::Circumstance(Circumstance::Restart { host: host.name.clone() }));
    Some(restart)
}

fn repeated_effects(judge: &Judge<'_>, run: &ScriptRun, baseline: &ScriptRun) -> Result<Vec<Difference>, String> {
    // Ignore the calls of later requests (the parts from `LogIn` on): if those repeat a call, the cause is lost state.
    let is_unasked = &|call: &Call| call.request.0 < Part::LogIn;
    let [mut suspects, usual] = [run, baseline].map(|run| judge.rules.tally(run, is_unasked));
    suspects.0.retain(|kind, calls| calls.len() > usual.count(kind));
    if suspects.0.is_empty() {
        return Ok(Vec::new());
    }
    let empty = (judge.play)(Conditions::OfTrial, WITHOUT_CHANGES, REST_US)?;
    let (idle, mut found) = (judge.rules.tally(&empty, is_unasked), Vec::new());
    suspects.0.retain(|kind, calls| hosts::is_effect(calls[0], &idle.on_route(kind), judge.trial));
    for (kind, calls) in &suspects.0 {
        let count = |conditions| patient(judge, conditions).map(|run| judge.rules.tally(&run, is_unasked).count(kind));
        // How often the call is made without a restart, and with one.
        let (never, once) = (count(Conditions::Baseline)?, count(Conditions::OfTrial)?);
        let is_suspect = once > never && (never < RECURRING || hosts::is_mail(calls[0]));
        // A call that is normally made once has been repeated. Any other must occur more often still with two restarts.
        if is_suspect && (never == 1 || count(Conditions::Altered(Alteration::RestartedTwice))? > once) {
            found.push(judge.rules.surplus_of(kind, calls[0], [calls.len(), usual.count(kind)]));
        }
    }
    Ok(found)
}

/// Finds what each restart adds. The last restart comes at the same time in both runs, so state in memory is equal.
fn additions(judge: &Judge<'_>, responses: &[Difference]) -> Result<Vec<Difference>, String> {
    // Whether an amount is higher or lower than in the baseline. `None` if the difference is not about an amount.
    let grows = |it: &Difference| it.amounts().map(|[here, baseline]| here > baseline);
    let suspects = only(responses.to_vec(), |it| it.part == Part::Look && grows(it).is_some());
    if suspects.is_empty() {
        return Ok(suspects);
    }
    let twice = patient(judge, Conditions::Altered(Alteration::RestartedTwice))?;
    let further = judge.rules.between(&twice, &*patient(judge, Conditions::OfTrial)?);
    let suspects = only(suspects, |it| further.iter().any(|more| more.is_at(it) && grows(more) == grows(it)));
    if suspects.is_empty() {
        return Ok(suspects);
    }
    // Ignore what grows with time anyway, such as a list of heartbeats, since a restart shifts its ticks.
    let with_time = judge.rules.between(&*patient(judge, Conditions::Baseline)?, &*judge.baseline(SendMode::AsTried)?);
    Ok(only(suspects, |it| !with_time.iter().any(|other| other.is_at(it))))
}

fn host_of(trial: &Trial) -> &NodeName {
    let Some(Circumstance::Restart { host }) = trial.circumstance() else { unreachable!("it has this rule") };
    host
}
