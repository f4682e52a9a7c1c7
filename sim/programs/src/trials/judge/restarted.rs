//! Checks a crash whose result an idle restart also gives. Such a crash has only lost state, unless the restart itself does harm.

use dacapo_harness::Plan;

use super::{Anomaly, Conditions, ONLY_FIRST, Play, Verdict, judge, story::Story, weight::excess_of};
use crate::{
    script::{REST_US, Script, ScriptRun, SendMode},
    trials::{
        circumstances::restart::{in_place_of_crash, may_be_harm},
        compare::{CallExcess, Difference, Rules},
        runs::Runs,
    },
};

/// What to report for a trial.
pub(super) enum Attribution {
    AsJudged,
    /// The start only migrates or fetches a token, or its harm does not need this request and another trial reports it.
    Nothing,
    Harm(Box<Story>),
}

/// Judges the trial in which the host restarts when it is idle, if the crash may have done more than lose state.
pub(super) fn examine(
    runs: &Runs,
    plan: &Plan,
    run: &ScriptRun,
    anomaly: &Anomaly,
    play: Play<'_>,
) -> Result<Attribution, String> {
    let differences = || anomaly.mismatches.iter().flat_map(|mismatch| &mismatch.differences);
    let is_suspect = anomaly.verdict == Verdict::ForgetsAtRestart && differences().any(may_be_harm);
    // A circumstance is not examined.
    let crash = plan.trial().filter(|it| is_suspect && it.circumstance().is_none());
    let Some((crash, restart)) = crash.and_then(|it| Some((it, in_place_of_crash(plan, it, run)?))) else {
        return Ok(Attribution::AsJudged);
    };
    let trial = restart.trial().expect("it has that of the strike");
    let restarted = runs.play_once(&restart, Script::of(trial, SendMode::AsTried, REST_US))?;
    let harm = judge(runs, &restart, trial, &restarted)?.filter(|it| it.finding.verdict == Verdict::RestartIsHarmless);
    let rules = Rules::of(crash, &runs.test.ignored);
    let Some(mut story) = harm else {
        // A surplus means lost state only if the request had removed it.
        let [done, omitted] = [ONLY_FIRST, SendMode::Omitted].map(|mode| play(Conditions::Baseline, mode, REST_US));
        let effects = rules.between(&*done?, &*omitted?);
        let mut of_state = differences().filter(|it| excess_of(it) != Some(CallExcess::Extra));
        let has_lost =
            of_state.any(|it| !may_be_harm(it) || it.is_breakdown() || effects.iter().any(|own| own.has_origin_of(it)));
        return Ok(if has_lost { Attribution::AsJudged } else { Attribution::Nothing });
    };
    // `anyway` is what a restart changes even without the request.
    let [without, baseline] =
        [Conditions::Restarted, Conditions::Baseline].map(|it| play(it, SendMode::Omitted, REST_US));
    let anyway = rules.between(&*without?, &*baseline?);
    // In a test with fixtures, the restart's own trial has only the reads of one test case.
    let is_found_elsewhere = |it: &Difference| {
        anyway.iter().any(|other| other.is_at(it) || (crash.tables.is_empty() && it.has_place_of(other)))
    };
    if differences().filter(|it| may_be_harm(it)).all(is_found_elsewhere) {
        return Ok(Attribution::Nothing);
    }
    // The harm of the restart is reported as a finding of the crash.
    story.finding.kind = crash.kind();
    (story.steps, story.differing) = (Vec::from_iter(run.fault_step), Vec::new());
    Ok(Attribution::Harm(story.into()))
}
