//! Reports a 5xx that occurs in a baseline. Such a 5xx is not a refusal that a trial must reproduce, but a finding of its own.
//!
//! | a 5xx that | verdict |
//! |---|---|
//! | alone keeps a baseline from explaining the trial, which does not have it | `no_error_in_turn` |
//! | is a 500 of a request that has an effect nevertheless | `no_error_in_turn` |
//! | is a 500 of a read, and only after a change was confirmed twice | `no_error_in_turn` |
//! | is any other | the warning `refuses_with_error` |
//!
//! All but the first must recur with another seed and clock.
//!
//! A request that is sent ahead of its place in the test may name an object that does not exist yet. Its 5xx is not reported, unless
//! it is a webhook whose effect this order loses. A 503 then only warns, since it asks the sender to retry.
//! Parts of a run are compared by the order in which they are sent.

use std::sync::Arc;

use dacapo_core::finding::{Finding, Line, LineKind, Location};
use dacapo_harness::plans::plan::Trial;

use super::{
    Anomaly, Conditions, IN_ORDER, Judge, Mismatch, ONLY_FIRST, Severity, TrialKind, Verdict,
    race::{only_lacks_calls, racer},
    severity_of,
    story::{Story, line_of, with_body},
    weight::Fit,
};
use crate::{
    script::{AccessKind, AccessSet, Part, RunResponse, ScriptRun, SendMode},
    system::HostSpec,
    trials::compare::{Difference, Origin},
};

/// The line of a story that names the mistake of a webhook.
pub(super) const EARLY_WEBHOOK: &str = "Pattern: a webhook that comes early fails, and its effect is lost. \
                                        Let either event create the object, or store the event until it exists.";

/// At most this many of a failed request's last steps are reported.
const STEPS_MAX: usize = 6;

/// A 5xx in a baseline.
struct Failure {
    mode: SendMode,
    baseline: Arc<ScriptRun>,
    response: RunResponse,
}

impl Judge<'_> {
    /// Returns the story of a baseline's 5xx, and that baseline, if this finding replaces the trial's own anomaly.
    pub(super) fn error_of_baseline(
        mut self,
        run: &ScriptRun,
        anomaly: Option<&Anomaly>,
        hosts: &[HostSpec],
    ) -> Result<Option<(Story, Arc<ScriptRun>)>, String> {
        if self.trial.circumstance().is_some() {
            return Ok(None);
        }
        // A failure *spoils* a baseline if it alone keeps that from explaining the trial. A grave anomaly yields to no other failure.
        let spoiling = anomaly.map(|anomaly| self.spoiling_failure(run, anomaly)).transpose()?.flatten();
        let is_spoiled = spoiling.is_some();
        let is_grave = anomaly.is_some_and(|it| severity_of(it.verdict, self.trial) != Severity::Warning);
        let failure = if is_spoiled || is_grave { spoiling } else { self.failure_in_turn(run)? };
        let Some(failure) = failure else { return Ok(None) };
        let varied = (self.play)(Conditions::Varied, failure.mode, self.rest_us)?;
        let repeats = counterpart(&varied, &failure.response).is_some_and(is_server_error);
        self.rules.learn([&failure.baseline, &varied]);
        let effect = self.effect_of(&failure)?;
        let is_violation =
            (is_spoiled && is_grave) || (repeats && (effect.is_some() || self.is_broken_by_copy(&failure)?));
        let is_warning = is_spoiled || (repeats && anomaly.is_none());
        let verdict = if is_violation {
            Verdict::NoErrorInTurn
        } else if is_warning {
            Verdict::RefusesWithError
        } else {
            return Ok(None);
        };
        let story = self.story_of(&failure, verdict, effect.as_ref(), self.last_steps(&failure, hosts)?);
        Ok(Some((story, failure.baseline)))
    }

    /// The anomaly of swapped webhooks of which the early one got a 5xx, if its effect is missing to the end of the test.
    pub(super) fn lost_early_webhook(&self, run: &ScriptRun) -> Result<Option<Anomaly>, String> {
        let is_swapped = self.trial.kind() == TrialKind::Swapped;
        let Some(early) = racer(run, 1).filter(|it| is_swapped && is_server_error(it)) else { return Ok(None) };
        let Fit::Fails(mismatch) = self.fit(run, &*self.baseline(IN_ORDER)?, IN_ORDER) else { return Ok(None) };
        let lasts = self.trial.after.is_empty() || mismatch.differences.iter().any(|it| it.part == Part::After);
        let verdict = if early.answer.status == 503 { Verdict::RefusesWithError } else { Verdict::NoErrorInTurn };
        Ok((lasts && !only_lacks_calls(&mismatch)).then(|| Anomaly { verdict, mismatches: vec![mismatch] }))
    }

    /// Finds the 5xx without which a baseline of this anomaly might have explained the trial.
    fn spoiling_failure(&self, run: &ScriptRun, anomaly: &Anomaly) -> Result<Option<Failure>, String> {
        let is_spared = |response: &RunResponse| counterpart(run, response).is_some_and(|own| own.answer.is_success());
        for mismatch in &anomaly.mismatches {
            let Some(failure) = self.first_failure(mismatch.mode, is_spared)? else { continue };
            // A request that fails only without the tried one misses its object. So the trial has a part of the effect.
            if matches!((mismatch.mode, failure.response.part), (SendMode::Lost, Part::Look) | (SendMode::Omitted, _)) {
                continue;
            }
            let mut is_spoiled = failure.accounts_for(mismatch);
            // An order in which no racer fails is a valid baseline.
            if matches!(failure.response.part, Part::Tried(_)) && self.trial.tried.len() == 2 {
                is_spoiled &= (0..2).all(|place| racer(run, place).is_some_and(|own| !own.answer.has_failed()));
                for mode in self.orders() {
                    is_spoiled &= self.first_failure(mode, |it| matches!(it.part, Part::Tried(_)))?.is_some();
                }
            }
            if is_spoiled {
                return Ok(Some(failure));
            }
        }
        Ok(None)
    }

    /// The first 5xx in the serial orders that were needed anyway to judge the race.
    fn failure_in_turn(&self, run: &ScriptRun) -> Result<Option<Failure>, String> {
        let (&[first, second], TrialKind::Timing | TrialKind::Hold) = (&self.trial.tried[..], self.trial.kind()) else {
            return Ok(None);
        };
        let has_error = (0..2).any(|place| racer(run, place).is_some_and(is_server_error));
        for mode in if has_error { self.orders() } else { vec![IN_ORDER] } {
            let Some(failure) = self.first_failure(mode, |_| true)? else { continue };
            // The leader is the racer that this order sends first. It is ahead of its place if the test sends it after the other.
            let (leader, is_ahead) = if mode == IN_ORDER { (0, first > second) } else { (1, second > first) };
            if !is_ahead || failure.response.part != Part::Tried(leader) {
                return Ok(Some(failure));
            }
        }
        Ok(None)
    }

    fn first_failure(&self, mode: SendMode, counts: impl Fn(&RunResponse) -> bool) -> Result<Option<Failure>, String> {
        let baseline = self.baseline(mode)?;
        let response = baseline
            .responses
            .iter()
            .find(|it| it.part >= Part::Tried(0) && is_server_error(it) && counts(it))
            .cloned();
        Ok(response.map(|response| Failure { mode, baseline, response }))
    }

    /// What a racer has changed in spite of its 500. Any other 5xx is mostly deliberate, and may come with a record of the failure.
    fn effect_of(&self, Failure { baseline, response, .. }: &Failure) -> Result<Option<Difference>, String> {
        let without = match (response.answer.status, response.part, self.trial.tried.len()) {
            (500, Part::Tried(0), 2) => SendMode::InTurn(&[1]),
            (500, Part::Tried(1), 2) => ONLY_FIRST,
            _ => return Ok(None),
        };
        Ok(match self.fit(baseline, &*self.baseline(without)?, without) {
            Fit::Fails(mismatch) => mismatch.differences.into_iter().next(),
            Fit::Explains(_) => None,
        })
    }

    fn is_broken_by_copy(&self, Failure { response, .. }: &Failure) -> Result<bool, String> {
        let is_copy = matches!(self.trial.tried[..], [first, second] if first == second);
        Ok(is_copy
            && (response.part, response.answer.status) == (Part::Look, 500)
            && counterpart(&*self.baseline(ONLY_FIRST)?, response).is_some_and(|once| once.answer.is_success()))
    }

    /// Builds the story from the baseline, since the trial's own run may show nothing wrong.
    fn story_of(&self, failure: &Failure, verdict: Verdict, effect: Option<&Difference>, steps: Vec<Line>) -> Story {
        let (trial, Failure { baseline, response, .. }) = (self.trial, failure);
        let route = trial.request(response.id).map_or(&trial.route, |request| &request.route);
        let severity = severity_of(verdict, trial);
        // A violation is tried again under the route of its trial. A warning is reported once, whichever trials have seen it.
        let owner = if severity == Severity::Warning { route } else { &trial.route };
        let mut finding = Finding::new(verdict, severity, owner, trial.kind(), vec![vec![Location::of_status(route)]]);
        let outcome = format!("got {} in a calm run{}", response.answer.status, failure.occasion(trial));
        let exception = baseline.exceptions.of(response.operation);
        let printed = exception.map_or_else(|| "nothing was printed".to_owned(), |line| format!("prints: {line}"));
        finding.summary = if owner == route {
            format!("{outcome}; {printed}")
        } else {
            format!("was sent, and {} {outcome}; {printed}", response.line)
        };
        finding.story = vec![
            LineKind::Request.line(with_body(response)),
            LineKind::Sentence.line(format!("{outcome}. Nothing raced, and there was no fault.")),
        ];
        if let Some(effect) = effect {
            finding.story.push(LineKind::DifferencesHeading.line("It has an effect nevertheless:"));
            finding.story.push(line_of(trial, effect, ["", "without it"], true));
        }
        finding.story.push(LineKind::Heading.line("What it did last in that run:"));
        finding.story.extend(steps);
        finding.story.push(LineKind::Detail.line(printed));
        Story { finding, steps: Vec::new(), differing: Vec::new() }
    }

    fn last_steps(&self, Failure { mode, response, .. }: &Failure, hosts: &[HostSpec]) -> Result<Vec<Line>, String> {
        let traced = (self.play)(Conditions::Traced, *mode, self.rest_us)?;
        let mut lines = Vec::new();
        for access in AccessSet::of(&traced, response.part, response.id).accesses {
            let peer = access.link.and_then(|[_, peer]| hosts.get(peer));
            let place = peer.map_or_default(|host| format!(" at {}", host.name));
            if access.late_us.is_none() && access.kind != AccessKind::Control {
                lines.push(LineKind::Detail.line(format!("{}{place}", access.name)));
            }
        }
        lines.dedup();
        Ok(lines.split_off(lines.len().saturating_sub(STEPS_MAX)))
    }
}

impl Failure {
    /// Whether all differences are failures of this baseline, or come after a change that has failed there.
    fn accounts_for(&self, mismatch: &Mismatch) -> bool {
        mismatch.differences.iter().all(|difference| match difference.origin {
            _ if !self.response.is_read => difference.part >= self.response.part,
            Origin::Response { operation, .. } => {
                let id = (operation % Trial::IDS) as u32;
                self.baseline.of(difference.part).any(|response| response.id == id && is_server_error(response))
            }
            _ => false,
        })
    }

    /// Describes what was sent before the failure, as in `, after POST /orders was sent twice in turn`.
    fn occasion(&self, trial: &Trial) -> String {
        let earlier = self.baseline.responses.iter().take_while(|it| it.operation != self.response.operation);
        let is_tried =
            |it: &&RunResponse| matches!(it.part, Part::Tried(_)) || (!it.is_read && trial.tried.contains(&it.id));
        match earlier.filter(is_tried).collect::<Vec<_>>()[..] {
            [] => String::new(),
            [only] if only.id == self.response.id => ", when it was sent a second time".to_owned(),
            [only] => format!(", after {}", only.line),
            [first, .., last] if first.id == last.id => format!(", after {} was sent twice in turn", first.line),
            [first, .., last] => format!(", after {} and then {}", first.line, last.line),
        }
    }
}

const fn is_server_error(response: &RunResponse) -> bool {
    response.answer.status >= 500
}

/// The response to the same request in the same part of another run.
fn counterpart<'a>(run: &'a ScriptRun, response: &RunResponse) -> Option<&'a RunResponse> {
    run.of(response.part).find(|other| other.id == response.id)
}
