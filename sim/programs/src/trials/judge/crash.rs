//! Judges one request that was interrupted or delayed.
//!
//! If it was confirmed, it must have its whole effect. Otherwise it must have all of it or none, and a retry must work as usual.

use super::{
    Anomaly, Conditions, Judge, Judgement, Mismatch, ONLY_FIRST, TrialKind, Verdict,
    weight::{Fit, excess_of, is_of_response},
};
use crate::{
    script::{Part, RunResponse, ScriptRun, SendMode, shape},
    trials::choose::crashes,
};

impl Judge<'_> {
    pub(super) fn crash(&self, run: &ScriptRun) -> Judgement {
        let is_hit = run.fault_step.is_some() || run.hit.is_some();
        let Some(tried) = run.of(Part::Tried(0)).next().filter(|_| is_hit) else { return Ok(None) };
        let modes = self.baselines_of(run, tried)?;
        let mut mismatches = match self.best_fit(run, modes)? {
            Fit::Explains(warning) => return Ok(warning),
            Fit::Fails(mismatches) => mismatches,
        };
        let mut all = mismatches.clone();
        // If a restart of the idle host gives the same result, the crash has only lost what any restart loses.
        let restarts = self.plan.faults.first().and_then(crashes::idle_restart).is_some();
        for &mode in modes.iter().filter(|_| restarts) {
            let restarted = (self.play)(Conditions::Restarted, mode, self.rest_us)?;
            let Fit::Fails(mismatch) = self.fit(run, &restarted, mode) else {
                mismatches.retain(|mismatch| mismatch.mode == mode);
                return Ok(Some(Anomaly { verdict: Verdict::ForgetsAtRestart, mismatches }));
            };
            all.push(mismatch);
        }
        let is_confirmed = modes == [ONLY_FIRST];
        if is_confirmed && self.trial.kind() == TrialKind::Delay {
            return Ok(Some(Anomaly { verdict: Verdict::AsIfInTurn, mismatches }));
        }
        let shown = shown_by_later_responses(run, is_confirmed, &mismatches, &all);
        Ok(Some(shown.unwrap_or_else(|| classify_damage(run, is_confirmed, mismatches, &all))))
    }

    /// The baselines that may explain the run. Only a request that was confirmed as usual has `ONLY_FIRST` (carried out) alone.
    fn baselines_of(&self, run: &ScriptRun, tried: &RunResponse) -> Result<&'static [SendMode], String> {
        if run.of(Part::Retry).next().is_some() {
            return Ok(&[SendMode::Lost, SendMode::Unanswered]);
        }
        let baseline = self.baseline(ONLY_FIRST)?;
        let is_as_usual = baseline.of(Part::Tried(0)).all(|usual| shape(&usual.answer) == shape(&tried.answer));
        Ok(if is_as_usual { &[ONLY_FIRST] } else { &[SendMode::Omitted, ONLY_FIRST] })
    }
}

/// Keeps the verdict `works_again` if the responses alone give it, although rows show the damage sooner. Acceptances match the name.
fn shown_by_later_responses(
    run: &ScriptRun,
    is_confirmed: bool,
    mismatches: &[Mismatch],
    all: &[Mismatch],
) -> Option<Anomaly> {
    let of_all = all.iter().map(Mismatch::in_responses).collect::<Option<Vec<_>>>()?;
    let of_baseline = mismatches.iter().filter_map(Mismatch::in_responses).collect();
    let mut anomaly = classify_damage(run, is_confirmed, of_baseline, &of_all);
    for mismatch in &mut anomaly.mismatches {
        let whole = mismatches.iter().find(|whole| whole.mode == mismatch.mode)?;
        mismatch.differences.extend(whole.differences.iter().filter(|it| !is_of_response(it)).cloned());
    }
    (anomaly.verdict == Verdict::WorksAgain).then_some(anomaly)
}

/// Chooses the verdict by the first part in which the run is wrong. `all` also includes the baselines with a restart.
/// The parts come in this order: `Look` (the follow-up reads), `Retry`, `LookAgain`, and `After` (the rest of the test).
fn classify_damage(run: &ScriptRun, is_confirmed: bool, mut mismatches: Vec<Mismatch>, all: &[Mismatch]) -> Anomaly {
    let is_explained = |parts: &[Part]| all.iter().any(|mismatch| mismatch.agrees_in(parts));
    let can_read = run.of(Part::Look).all(|response| !response.answer.has_failed());
    let is_retried = run.of(Part::Retry).any(|retry| retry.answer.is_success() || is_explained(&[Part::Retry]));
    let fits_look = |it: &Mismatch| it.agrees_in(&[Part::Look]);
    // Calls are counted at the end, but are an effect of the request itself.
    let is_of_calls = all.iter().any(Mismatch::differs_only_in_calls);
    let verdict = if can_read && is_retried && is_explained(&[Part::LookAgain, Part::After]) {
        Verdict::MendedByRetry
    } else if all.iter().any(fits_look) && !is_of_calls {
        Verdict::WorksAgain
    } else if is_confirmed {
        Verdict::ConfirmedIsDone
    } else {
        Verdict::AllOrNothing
    };
    if verdict == Verdict::WorksAgain {
        // The baselines that match the follow-up reads say what should have come after them.
        if mismatches.iter().any(fits_look) {
            mismatches.retain(fits_look);
        }
        // If the retry itself has succeeded, what it led to is the finding.
        for mismatch in mismatches.iter_mut().filter(|_| is_retried) {
            mismatch.differences.sort_by_key(|difference| difference.part == Part::Retry);
        }
    }
    Anomaly { verdict, mismatches }
}

impl Mismatch {
    /// Keeps only the differences in responses. `None` if all responses agree.
    fn in_responses(&self) -> Option<Self> {
        let differences: Vec<_> = self.differences.iter().filter(|it| is_of_response(it)).cloned().collect();
        (!differences.is_empty()).then_some(Self { mode: self.mode, differences })
    }

    fn agrees_in(&self, parts: &[Part]) -> bool {
        self.differences.iter().all(|difference| !parts.contains(&difference.part))
    }

    fn differs_only_in_calls(&self) -> bool {
        self.differences.iter().all(|difference| excess_of(difference).is_some())
    }
}
