//! A strike that an idle restart explains has only lost state, unless that restart does harm of its own.

use super::{Conditions, ONLY_FIRST, Play, Ruling, Verdict, judge, story::Story, weight::excess_of};
use crate::{
    script::{ParsedPlan, Played, REST_US, Script, Way},
    trials::{
        circumstances::restart::{in_place_of_strike, may_be_harm},
        compare::{CallExcess, Difference, Rules},
        runs::Runs,
    },
};

/// What is told of a trial.
pub(super) enum Told {
    AsRuled,
    /// The start only migrates or fetches a token, or its harm does not need this request and is told by another trial.
    Nothing,
    Harm(Box<Story>),
}

pub(super) fn examine(
    runs: &Runs,
    plan: &ParsedPlan,
    run: &Played,
    ruling: &Ruling,
    play: Play<'_>,
) -> Result<Told, String> {
    let differences = || ruling.mismatches.iter().flat_map(|mismatch| &mismatch.differences);
    let is_suspect = ruling.verdict == Verdict::ForgetsAtRestart && differences().any(may_be_harm);
    let strike = plan.trial().filter(|it| is_suspect && it.revision >= 2 && it.circumstance().is_none());
    let Some((strike, restart)) = strike.and_then(|it| Some((it, in_place_of_strike(plan, it, run)?))) else {
        return Ok(Told::AsRuled);
    };
    let trial = restart.trial().expect("it has that of the strike");
    let restarted = runs.play_once(&restart, Script::of(trial, Way::AsTried, REST_US))?;
    let harm = judge(runs, &restart, trial, &restarted)?.filter(|it| it.finding.verdict == Verdict::RestartIsHarmless);
    let rules = Rules::of(strike, &runs.test.ignored);
    let Some(mut story) = harm else {
        // A surplus is lost state only if the request has removed it.
        let [done, omitted] = [ONLY_FIRST, Way::Omitted].map(|way| play(Conditions::Calm, way, REST_US));
        let effects = rules.between(&*done?, &*omitted?);
        let mut of_state = differences().filter(|it| excess_of(it) != Some(CallExcess::Extra));
        let has_lost =
            of_state.any(|it| !may_be_harm(it) || it.is_breakdown() || effects.iter().any(|own| own.has_origin_of(it)));
        return Ok(if has_lost { Told::AsRuled } else { Told::Nothing });
    };
    let [without, calm] = [Conditions::Restarted, Conditions::Calm].map(|it| play(it, Way::Omitted, REST_US));
    let anyway = rules.between(&*without?, &*calm?);
    // Of a test with fixtures, the restart's own trial has only the reads of one case.
    let is_told_elsewhere = |it: &Difference| {
        anyway.iter().any(|other| other.is_at(it) || strike.tables.is_empty() && it.has_place_of(other))
    };
    if differences().filter(|it| may_be_harm(it)).all(is_told_elsewhere) {
        return Ok(Told::Nothing);
    }
    (story.finding.kind, story.steps, story.differing) = (strike.kind(), Vec::from_iter(run.struck), Vec::new());
    Ok(Told::Harm(story.into()))
}
