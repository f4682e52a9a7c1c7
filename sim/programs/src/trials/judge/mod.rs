//! Decides the verdict on a trial. This comment states the whole policy.
//!
//! **Evidence** is what a run leaves behind: the responses from the follow-up reads (the *look*) on, the rows of databases, the bus's
//! events, and the calls to providers. `compare` finds how that differs from a baseline, apart from noise, ids and what the user ignores.
//!
//! **A trial passes if one baseline explains all its evidence.** These baselines are run only when they are needed:
//!
//! | trial | baselines | module |
//! |---|---|---|
//! | race | both orders; without a refused request; the rival before the background work; an order that reads as early | `race` |
//! | two reads | both orders, for each response by itself | `reads` |
//! | webhook | sent once, or in the test's order | `race` |
//! | crash, failing provider, delay | carried out, if confirmed; else lost or unanswered, and then retried | `crash` |
//! | scheduled job | its peer or the request before or after it; without the kill | `scheduled` |
//! | circumstance | the same requests without it | `circumstances` |
//!
//! A response with a good status is a refusal only if its structure differs from the baseline's confirmation, and a baseline without
//! that request explains the run. The response to a repeated request must also say that it refuses (`repeats`).
//!
//! **Some differences only warn** (`weight`): those in bookkeeping, rows that later requests repair, and a call in doubt. So
//! does what a retry or two minutes fix, what any restart loses, what a power cut loses unless power cuts were named, a
//! provider's failure that the application has recorded (`providers`), and a webhook that the user has not named.
//!
//! **A payment that is repeated without a key fails** (`payments`), although its first attempt was in doubt.
//!
//! **Some findings are gaps**, since they state a doubt: rows that differ in a table whose reads cannot be seen, events that may
//! be a detour (`detours`), two copies that are both confirmed while the state is right, and a circumstance or a job that could not be run to its end (`unfinished`).
//!
//! **A 5xx in a baseline is never the expected result**, and is reported itself (`server_errors`). **A session only warns** (`sessions`).
//!
//! **Nothing counts before it is checked.** The nearest baseline is run again with another seed, clock and timing, and whatever
//! then differs is noise. A violation is run again with the long rest, and after a fault with a wait of hours (`leases`).
//! No verdict depends on another trial. The first trial of each finding is repeated from cold, and so are the baselines from
//! which a violation differs.
//!
//! A hold that outlasts its sender's timeout is not a race, and is not judged: silence and resets test that failure. A trial warns if
//! its step is never reached, or if its rows cannot be read.
//!
//! A finding belongs to the route whose work was held or interrupted.
//! A verdict *may mend* if it says that state is wrong, which time may still repair.

mod crash;
mod detours;
mod leases;
pub(super) mod payments;
mod providers;
mod race;
mod reads;
mod recurring;
mod repeats;
mod restarted;
pub(super) mod scheduled;
mod server_errors;
mod sessions;
pub(crate) mod story;
#[cfg(test)]
mod tests;
mod unfinished;
mod verdict;
pub(super) mod weight;

use std::{
    cell::Cell,
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dacapo_core::{
    digest::digest_of,
    finding::{Location, Severity, TrialKind, Verdict},
};
use dacapo_harness::{
    Harm, Plan,
    plans::plan::{Aim, Circumstance, Hold, Trial},
};

pub use self::verdict::ALL_TRIAL_PROPERTIES;
use self::{story::Story, verdict::severity_of};
pub(crate) use self::{unfinished::unfinished, verdict::checked_properties};
use super::{
    choose::crashes,
    circumstances,
    compare::{Difference, Rules, wrong_values},
    learn::variation,
    runs::Runs,
};
use crate::{
    engine::masking::given_secrets,
    script::{
        Answer, LONG_REST_US, Part, REST_US, RunResponse, Script, ScriptRun, SendMode, baseline, races_two_reads,
    },
};

/// The orders of baselines: only the first tried request, both in the test's order, and both reversed.
pub(super) const ONLY_FIRST: SendMode = SendMode::InTurn(&[0]);
const IN_ORDER: SendMode = SendMode::InTurn(&[0, 1]);
const REVERSED: SendMode = SendMode::InTurn(&[1, 0]);

/// What is wrong with a run, with all its evidence. `story` makes a finding of it.
pub(super) struct Anomaly {
    pub(super) verdict: Verdict,
    /// The baselines that could have explained it.
    pub(super) mismatches: Vec<Mismatch>,
}

/// How a run differs from one baseline.
#[derive(Clone)]
pub(super) struct Mismatch {
    pub(super) mode: SendMode,
    pub(super) differences: Vec<Difference>,
}

/// The noise that the verdicts of a campaign have learned so far.
#[derive(Default)]
pub(super) struct TrialNoise {
    /// The noise that only trials have shown, in words.
    noise: Mutex<BTreeSet<String>>,
}

/// The conditions of an extra run that is needed to judge a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Conditions {
    Baseline,
    /// A baseline, with another seed, clock and timing.
    Varied,
    /// A baseline whose rests are shorter by this many microseconds.
    Hurried(u64),
    /// The host that the trial takes down is restarted while it is idle.
    Restarted,
    Altered(circumstances::hosts::Alteration),
    /// The trial itself, with its faults.
    OfTrial,
    /// A baseline, with a trace of the hours after the tried request.
    Timers,
    /// A baseline that records its accesses.
    Traced,
    /// A baseline in which pages are loaded once more before they are compared. `ReloadedTrial` does that in the trial.
    Reloaded,
    ReloadedTrial,
}

/// `None` if the trial passes. The error says why a baseline has failed.
pub(super) type Judgement = Result<Option<Anomaly>, String>;

/// Performs a run. The number is the rest before its follow-up reads, in microseconds.
pub(super) type Play<'a> = &'a dyn Fn(Conditions, SendMode, u64) -> Result<Arc<ScriptRun>, String>;

pub(super) struct Judge<'a> {
    pub(super) play: Play<'a>,
    pub(super) plan: &'a Plan,
    pub(super) trial: &'a Trial,
    pub(super) rules: Rules,
    pub(super) rest_us: u64,
}

/// Judges the run of a trial. The error says which baseline has failed.
pub(crate) fn judge(runs: &Runs, plan: &Plan, trial: &Trial, run: &ScriptRun) -> Result<Option<Story>, String> {
    // The rest that the last repetition of the trial used. That run decides the verdict.
    let waited_us = Cell::new(REST_US);
    let play = &|conditions, mode, rest_us| {
        let script = Script::of(trial, mode, rest_us);
        match conditions {
            Conditions::Baseline => runs.play_once(&baseline(plan, trial), script),
            Conditions::Altered(alteration) => runs.play_once(&alteration.of(plan, run), script),
            Conditions::Varied => runs.play_varied(plan, trial, script, 0),
            Conditions::Hurried(by_us) => runs.play_once(&baseline(plan, trial), variation::hurried(script, by_us)),
            Conditions::Restarted => {
                let faults = plan.faults.iter().take(1).filter_map(crashes::idle_restart).collect();
                runs.play_once(&Plan { faults, ..baseline(plan, trial) }, script)
            }
            Conditions::Traced => runs.play_once(&baseline(plan, trial), script.traced()),
            Conditions::Reloaded => runs.play_once(&baseline(plan, trial), sessions::reloading(script, trial)),
            Conditions::ReloadedTrial => runs.play_once(plan, sessions::reloading(script, trial)),
            Conditions::OfTrial => {
                waited_us.set(rest_us);
                runs.play_once(plan, script)
            }
            Conditions::Timers => runs.play_once(&baseline(plan, trial), Script::for_timers(trial)),
        }
    };
    let judge = || Judge { play, plan, trial, rules: Rules::of(trial, &runs.test.ignored), rest_us: REST_US };
    let anomaly = judge().decide(run, &runs.trial_noise)?.or_else(|| missed_step(trial, run));
    if let Some((story, baseline)) = judge().error_of_baseline(run, anomaly.as_ref(), &runs.hosts)? {
        runs.branches().confirm(&[digest_of(0, &(&story.finding.route, story.finding.verdict))], &baseline.receipt);
        return Ok(Some(story));
    }
    let Some(anomaly) = anomaly else { return Ok(None) };
    // If an idle restart gives the same result as the crash, the restart itself is judged.
    match restarted::examine(runs, plan, run, &anomaly, play)? {
        restarted::Attribution::AsJudged => {}
        restarted::Attribution::Nothing => return Ok(None),
        restarted::Attribution::Harm(story) => return Ok(Some(*story)),
    }
    // The runs on which the finding rests are repeated from cold. Only branched runs have a receipt for that.
    let play_baseline = |mismatch: &Mismatch| play(Conditions::Baseline, mismatch.mode, REST_US);
    let is_violation = matches!(severity_of(anomaly.verdict, trial), Severity::Violation);
    let baselines =
        anomaly.mismatches.iter().filter(|_| is_violation).map(play_baseline).collect::<Result<Vec<_>, _>>()?;
    let receipts = run.receipt.iter().chain(baselines.iter().filter_map(|it| it.receipt.as_ref()));
    runs.branches().confirm(&anomaly.digests(trial), receipts);
    Ok(Some(
        story::of(plan, trial, run, &anomaly, &given_secrets(&runs.engine.system.hosts, plan))
            .after_wait(trial, waited_us.get()),
    ))
}

/// Reports a step that was never reached. Otherwise a saved trial would silently pass once a code change renames its step.
fn missed_step(trial: &Trial, run: &ScriptRun) -> Option<Anomaly> {
    let has_step = matches!(trial.aim, Some(Aim::Hold(_) | Aim::Unavailable(_) | Aim::Silence(_)));
    (has_step && run.hit.is_none()).then(|| Anomaly::bare(Verdict::StepIsMissed))
}

/// The finding for a run that ends because a host does not recover from a power cut. `None` if the trial demands durability.
pub(crate) fn after_power_cut(
    plan: &Plan,
    trial: &Trial,
    run: &ScriptRun,
    is_at_start: bool,
    how: &str,
) -> Option<Story> {
    let verdict = if is_at_start { Verdict::StartsAgain } else { Verdict::LostAtPowerCut };
    (run.fault_step.is_some() && excuses_power_cut(plan, trial))
        .then(|| story::of(plan, trial, run, &Anomaly::bare(verdict), &BTreeSet::new()).ending(how))
}

/// The finding for a run of a circumstance in which a program ends. None if its baseline fails too.
pub(crate) fn after_exit(runs: &Runs, plan: &Plan, trial: &Trial, run: &ScriptRun, how: &str) -> Option<Story> {
    let anomaly = Anomaly::bare(trial.circumstance()?.property());
    runs.play_in_turn(plan, trial).ok()?;
    Some(story::of(plan, trial, run, &anomaly, &BTreeSet::new()).without_outcome().ending(how))
}

/// Whether losses from a power cut are excused. Many stores by default lose the last moments, which would fail every request.
fn excuses_power_cut(plan: &Plan, trial: &Trial) -> bool {
    !trial.demands_durability && plan.faults.iter().any(|fault| matches!(fault.what, Harm::PowerCut { .. }))
}

impl Anomaly {
    /// Creates an anomaly that is not based on a comparison.
    pub(super) const fn bare(verdict: Verdict) -> Self {
        Self { verdict, mismatches: Vec::new() }
    }

    /// Creates an anomaly that is based on one baseline.
    pub(super) fn of(verdict: Verdict, mismatch: Mismatch) -> Self {
        Self { mismatches: vec![mismatch], ..Self::bare(verdict) }
    }

    /// Digests that identify the finding: equal findings share at least one. Only violations are distinguished by their places.
    fn digests(&self, trial: &Trial) -> Vec<u64> {
        let (kind, values) = (digest_of(0, &(&trial.route, self.verdict)), self.wrong_values(trial));
        if values.is_empty() || severity_of(self.verdict, trial) != Severity::Violation {
            return vec![kind];
        }
        values.iter().flatten().map(|place| digest_of(kind, place)).collect()
    }

    /// The wrong values, each with its places. A race is measured against the nearest order, since the others differ by design.
    /// Work that is half done lies between its baselines, so all of those count.
    fn wrong_values(&self, trial: &Trial) -> BTreeSet<BTreeSet<Location>> {
        let mismatches = match self.nearest() {
            Some(nearest) if trial.kind().is_race() => std::slice::from_ref(nearest),
            _ => &self.mismatches[..],
        };
        wrong_values(trial, mismatches.iter().flat_map(|mismatch| &mismatch.differences))
    }

    pub(super) fn nearest(&self) -> Option<&Mismatch> {
        self.mismatches.iter().min_by_key(|mismatch| mismatch.differences.len())
    }
}

impl TrialNoise {
    pub(super) fn noise(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.noise.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Judge<'_> {
    fn decide(mut self, run: &ScriptRun, trial_noise: &TrialNoise) -> Judgement {
        self.check_that_it_tests(run)?;
        let has_held_sender_timed_out = run.hit.as_ref().is_some_and(|hit| hit.is_given_up);
        if has_held_sender_timed_out {
            return Ok(None);
        }
        if self.trial.job.is_some() {
            return self.scheduled(run)?.map(|anomaly| self.unless_it_hides_a_repeated_call(run, anomaly)).transpose();
        }
        let known = self.rules.clone();
        let anomaly = self.without_noise(run)?;
        trial_noise.noise().extend(self.rules.noise_since(&known));
        let Some(mut anomaly) = anomaly else { return self.unread_rows(run) };
        if self.trial.circumstance().is_some() {
            return Ok(Some(anomaly));
        }
        if self.only_lacks_repeat_of_job(&anomaly)? {
            return Ok(None);
        }
        // The verdict is softened if a power cut, a session or more time explains the anomaly.
        if excuses_power_cut(self.plan, self.trial) {
            if anomaly.verdict.may_repair_itself() {
                anomaly.verdict =
                    if stays_silent(self.trial, run) { Verdict::StartsAgain } else { Verdict::LostAtPowerCut };
            }
        } else if anomaly.verdict == Verdict::ForgetsAtRestart {
            anomaly.verdict = self.unless_saved_late(&anomaly)?;
        } else if anomaly.verdict.may_repair_itself()
            && let Some(mismatch) = self.mismatch_of_session(run, &anomaly)?
        {
            anomaly = Anomaly { verdict: Verdict::SessionDiffers, mismatches: vec![mismatch] };
        } else if anomaly.verdict.may_repair_itself() && self.recovers_in_time(run)? {
            (anomaly.verdict, self.rest_us) = (Verdict::MendsLate, REST_US);
        }
        let always_fails = anomaly.verdict != Verdict::NoCallDropped
            && severity_of(anomaly.verdict, self.trial) == Severity::Violation;
        // Rows that perhaps nothing reads, and events that may be a detour, are only a gap.
        let is_doubtful =
            always_fails && anomaly.verdict.may_repair_itself() && self.rests_on_doubtful_tables(&anomaly);
        if is_doubtful && !self.lacks_outcome(run, &anomaly)? {
            anomaly.verdict = Verdict::NoRowDiffers;
        }
        self.unless_it_hides_a_repeated_call(run, anomaly).map(Some)
    }

    /// Fails if the request is refused even in a baseline. A saved trial would otherwise pass once its route or password changes.
    fn check_that_it_tests(&self, run: &ScriptRun) -> Result<(), String> {
        let is_own =
            |it: &&RunResponse| matches!(it.part, Part::Tried(_) | Part::Retry) && it.id == self.trial.tried[0];
        // A burst also tries refusals.
        let may_be_refused = self.trial.circumstance() == Some(&Circumstance::Burst) || self.trial.tries_refusal;
        if may_be_refused || run.responses.iter().filter(is_own).any(|it| it.answer.is_good()) {
            return Ok(());
        }
        let baseline = self.baseline(self.carried_out())?;
        let Some(RunResponse { line, answer, .. }) = baseline.of(Part::Tried(0)).find(|it| !it.answer.is_good()) else {
            return Ok(());
        };
        // A 5xx in a baseline is reported separately.
        let is_plain_race = matches!(self.trial.kind(), TrialKind::Timing | TrialKind::Hold);
        if answer.status >= 500 && is_plain_race {
            return Ok(());
        }
        // A body that mentions errors is not a refusal if the request has an effect.
        if answer.is_success() && !self.rules.between(&baseline, &*self.baseline(self.omitted())?).is_empty() {
            return Ok(());
        }
        Err(format!(
            "{line} is refused there too ({}), so nothing is tested; if the application has changed, record the test anew",
            answer.status
        ))
    }

    /// Warns of a store that only this trial has locked or damaged. The summary already names the stores that no run can read.
    fn unread_rows(&self, run: &ScriptRun) -> Judgement {
        if run.unread().is_empty() {
            return Ok(None);
        }
        let baseline = self.baseline(self.carried_out())?;
        let is_new = run.unread().keys().any(|store| !baseline.unread().contains_key(store));
        Ok(is_new.then(|| Anomaly::bare(Verdict::RowsUnread)))
    }

    /// Judges the run, and learns more noise from each nearest baseline. A trial reaches states that the test does not.
    fn without_noise(&mut self, run: &ScriptRun) -> Judgement {
        let mut varied = Vec::new();
        loop {
            let anomaly = match self.trial.kind() {
                TrialKind::Timing | TrialKind::Hold if races_two_reads(self.trial) => self.two_reads(run)?,
                TrialKind::Timing | TrialKind::Hold | TrialKind::SlowCall => self.race(run)?,
                TrialKind::Twice | TrialKind::Swapped => self.webhook(run)?,
                TrialKind::Strike | TrialKind::Delay => self.crash(run)?,
                TrialKind::Unavailable | TrialKind::Silence => self.failing_provider(run)?,
                TrialKind::Circumstance => {
                    circumstances::rule_of(self.trial).map_or(Ok(None), |rule| rule.judge(self, run))?
                }
            };
            let nearest = anomaly.as_ref().and_then(Anomaly::nearest).map(|mismatch| mismatch.mode);
            let Some(mode) = nearest.filter(|mode| !varied.contains(mode)) else { return Ok(anomaly) };
            varied.push(mode);
            let (one, other) = (self.baseline(mode)?, (self.play)(Conditions::Varied, mode, self.rest_us)?);
            self.rules.learn([&one, &other]);
            if let Some(anomaly) = &anomaly {
                self.leave_out_recurring_events(anomaly)?;
            }
        }
    }

    /// Whether all is right after the long rest, and not merely because the effect has expired.
    fn recovers_late(&mut self, run: &ScriptRun) -> Result<bool, String> {
        self.rest_us = LONG_REST_US;
        let late = (self.play)(Conditions::OfTrial, SendMode::AsTried, self.rest_us)?;
        if self.rules.between(&late, run).is_empty() {
            return Ok(false);
        }
        let stays_wrong = self.without_noise(&late)?.is_some_and(|anomaly| anomaly.verdict.may_repair_itself());
        Ok(!stays_wrong && !self.expires()?)
    }

    /// Judges again after the long rest. Data that is confirmed at once and saved seconds later is not meant to live only in memory.
    fn unless_saved_late(&mut self, anomaly: &Anomaly) -> Result<Verdict, String> {
        if !matches!(anomaly.mismatches[..], [Mismatch { mode: ONLY_FIRST, .. }]) {
            return Ok(anomaly.verdict);
        }
        self.rest_us = LONG_REST_US;
        let late = (self.play)(Conditions::OfTrial, SendMode::AsTried, self.rest_us)?;
        let verdict = self.without_noise(&late)?.map(|late| late.verdict);
        Ok(verdict.filter(|verdict| verdict.may_repair_itself()).unwrap_or(anomaly.verdict))
    }

    /// Whether the effect of the tried requests is gone after the long rest, as with a reservation that expires.
    fn expires(&mut self) -> Result<bool, String> {
        let mut shows_after = |rest_us| {
            self.rest_us = rest_us;
            let differences =
                self.rules.between(&*self.baseline(self.carried_out())?, &*self.baseline(self.omitted())?);
            Ok::<_, String>(differences.iter().any(|it| it.part == Part::Look && weight::is_of_response(it)))
        };
        Ok(!shows_after(LONG_REST_US)? && shows_after(REST_US)?)
    }

    /// The baseline in which all tried requests are sent as in the test.
    fn carried_out(&self) -> SendMode {
        if self.trial.tried.len() == 2 { IN_ORDER } else { ONLY_FIRST }
    }

    fn omitted(&self) -> SendMode {
        if self.trial.tried.len() == 2 { SendMode::InTurn(&[]) } else { SendMode::Omitted }
    }

    pub(super) fn baseline(&self, mode: SendMode) -> Result<Arc<ScriptRun>, String> {
        (self.play)(Conditions::Baseline, mode, self.rest_us)
    }

    fn hold(&self) -> Option<&Hold> {
        if let Some(Aim::Hold(hold)) = &self.trial.aim { Some(hold) } else { None }
    }
}

/// Whether no request after the fault got a response, as when a host hangs at its start. False if the host accepted all of them
/// and all belong to the interrupted route, since then perhaps only that route hangs.
fn stays_silent(trial: &Trial, run: &ScriptRun) -> bool {
    let later = || run.responses.iter().filter(|response| response.part >= Part::Look);
    let may_hang_alone = |response: &RunResponse| {
        response.answer.body == Answer::TOO_LATE && trial.request(response.id).is_some_and(|it| it.route == trial.route)
    };
    later().all(|response| response.answer.status == 0) && !later().all(may_hang_alone)
}
