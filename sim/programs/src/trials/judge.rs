//! The verdict on a trial. One calm run must explain all of it; those are made only when they are needed.

use std::sync::Arc;

use dacapo_harness::{
    Harm, Plan,
    plan::{Trial, TrialRequest},
};

use super::{
    compare::{Difference, Rules},
    exchange::Answer,
    runs::{Runs, calm},
    script::{Heard, Part, Played, REST_US, Script, Way},
    story::{self, Story},
    strikes,
};

/// A name and its sentence.
pub(super) type Words = (&'static str, &'static str);

const AS_IF_IN_TURN: Words = ("as_if_in_turn", "requests at the same time end as if one had come after the other");
const CREATED_TWICE: Words = ("created_twice", "what can be created only once is not created twice by a race");
const CONFIRMED_IS_DONE: Words = ("confirmed_is_done", "a request that was confirmed has its whole effect");
const ALL_OR_NOTHING: Words = ("all_or_nothing", "an interrupted request has its whole effect or none");
const WORKS_AGAIN: Words = ("works_again", "after an interruption, a retry and later requests work as usual");

/// What trials judge: names and sentences. The first two are those of races.
#[doc(hidden)]
pub const TRIAL_PROPERTIES: [Words; 5] = [AS_IF_IN_TURN, CREATED_TWICE, CONFIRMED_IS_DONE, ALL_OR_NOTHING, WORKS_AGAIN];

const MENDED_BY_RETRY: Words = ("mended_by_retry", "a request stays half done until it is sent again");
const ANSWERS_ONLY: Words = ("answers_only", "racing requests get other responses than in turn, but no read differs");
const MENDS_LATE: Words = ("mends_late", "something is wrong after 4 seconds, and right after 2 minutes");
pub(super) const FORGETS_AT_RESTART: Words =
    ("forgets_at_restart", "something is kept only in memory, so any restart loses it");
pub(super) const LOST_AT_POWER_CUT: Words =
    ("lost_at_power_cut", "a power cut loses or damages data; it is a violation if `--faults` names power-cut");

/// Within this rest, leases end and sweepers come by.
const LONG_REST_US: u64 = 120_000_000;

/// What is wrong with a run.
pub(super) struct Finding {
    pub(super) words: Words,
    /// The calm runs that could have explained it, each with how it differs from that.
    pub(super) references: Vec<(Way, Vec<Difference>)>,
}

/// Judges the run of a trial. The error says which calm run has failed.
pub(crate) fn judge(runs: &Runs, plan: &Plan, trial: &Trial, run: &Played) -> Result<Option<Story>, String> {
    let mut judge = Judge { runs, plan, trial, rules: Rules::of(trial, &runs.test.ignored), rest_us: REST_US };
    judge.check_that_it_tests(run)?;
    let Some(mut finding) = judge.without_noise(run)? else { return Ok(None) };
    if !excuses_power_cut(plan, trial) {
        finding.words = judge.after_long_rest(run, &finding)?;
    } else if finding.is_violation() {
        finding.words = LOST_AT_POWER_CUT;
    }
    Ok(Some(story::of(plan, trial, run, &finding)))
}

/// The warning for a host that does not get over a power cut, if that is all that the trial demands.
pub(crate) fn excused(plan: &Plan, trial: &Trial, run: &Played, how: &str) -> Option<Story> {
    let is_excused = run.struck.is_some() && excuses_power_cut(plan, trial);
    is_excused
        .then(|| story::of(plan, trial, run, &Finding { words: LOST_AT_POWER_CUT, references: Vec::new() }).ending(how))
}

/// The defaults of many stores lose the last moments before a power cut, and would fail every request.
fn excuses_power_cut(plan: &Plan, trial: &Trial) -> bool {
    !trial.demands_durability && plan.faults.iter().any(|fault| matches!(fault.what, Harm::PowerCut { .. }))
}

impl Finding {
    pub(super) fn is_violation(&self) -> bool {
        TRIAL_PROPERTIES.contains(&self.words)
    }
}

struct Judge<'a> {
    runs: &'a Runs,
    plan: &'a Plan,
    trial: &'a Trial,
    rules: Rules,
    rest_us: u64,
}

impl Judge<'_> {
    /// A saved trial would pass in vain once its route or its password has changed.
    fn check_that_it_tests(&self, run: &Played) -> Result<(), String> {
        if run.heard.iter().any(|it| matches!(it.part, Part::Tried(_) | Part::Retry) && it.answer.is_good()) {
            return Ok(());
        }
        let calm = self.calm(if self.trial.tried.len() == 2 { Way::InTurn(&[0, 1]) } else { Way::AsTried })?;
        let Some(Heard { line, answer, .. }) = calm.of(Part::Tried(0)).find(|it| !it.answer.is_good()) else {
            return Ok(());
        };
        Err(format!(
            "{line} is refused there too ({}), so nothing is tested; if the application has changed, record the test anew",
            answer.status
        ))
    }

    /// What a finding is, given that time may mend things, or save what was only in memory.
    fn after_long_rest(&mut self, run: &Played, finding: &Finding) -> Result<Words, String> {
        let forgets = finding.words == FORGETS_AT_RESTART && matches!(finding.references[..], [(Way::AsTried, _)]);
        if !forgets && (!finding.is_violation() || finding.words == CREATED_TWICE) {
            return Ok(finding.words);
        }
        self.rest_us = LONG_REST_US;
        let late = self.play(self.plan, Way::AsTried)?;
        if !forgets && self.differences(&late, run).is_empty() {
            return Ok(finding.words);
        }
        Ok(match self.without_noise(&late)?.filter(Finding::is_violation) {
            Some(late) if forgets => late.words,
            None if !forgets && !self.expires()? => MENDS_LATE,
            _ => finding.words,
        })
    }

    /// Whether the effect of the tried requests is gone after the long rest, as that of a reservation.
    fn expires(&mut self) -> Result<bool, String> {
        let is_race = self.trial.tried.len() == 2;
        let (done, omitted) =
            if is_race { (Way::InTurn(&[0, 1]), Way::InTurn(&[])) } else { (Way::AsTried, Way::Omitted) };
        let mut shows_after = |rest_us| {
            self.rest_us = rest_us;
            let differences = self.differences(&*self.calm(done)?, &*self.calm(omitted)?);
            Ok::<_, String>(differences.iter().any(|it| it.part == Part::Look))
        };
        Ok(!shows_after(LONG_REST_US)? && shows_after(REST_US)?)
    }

    /// A trial reaches states that the test does not, with noise of their own. So a difference counts only after the nearest
    /// calm run was made once more, with another seed and clock.
    fn without_noise(&mut self, run: &Played) -> Result<Option<Finding>, String> {
        let mut varied = Vec::new();
        loop {
            let finding = if self.trial.tried.len() == 2 { self.race(run)? } else { self.strike(run)? };
            let nearest = finding.iter().flat_map(|it| &it.references).min_by_key(|(_, differences)| differences.len());
            let Some(&(way, _)) = nearest.filter(|(way, _)| !varied.contains(way)) else { return Ok(finding) };
            varied.push(way);
            let (one, other) = (self.calm(way)?, self.play(&self.runs.varied(self.plan, self.trial, 0), way)?);
            self.rules.learn([&one, &other]);
        }
    }

    fn race(&self, run: &Played) -> Result<Option<Finding>, String> {
        let racer = |run: &Played, n| run.of(Part::Tried(n)).next().cloned();
        let (Some(first), Some(second)) = (racer(run, 0), racer(run, 1)) else { return Ok(None) };
        let (in_turn, is_copy) = (self.calm(Way::InTurn(&[0, 1]))?, first.id == second.id);
        let mut orders: Vec<&[usize]> = vec![&[0, 1]];
        // Of two copies, later requests use the values of the first, which may have been served last.
        let is_used = self.trial.requests.iter().flat_map(TrialRequest::pieces).any(|it| it.source() == Some(first.id));
        orders.extend((!is_copy || is_used).then_some(&[1, 0][..]));
        // A racer that was refused may count as not sent.
        match [&first, &second].map(|racer| is_confirmed(racer, &in_turn)) {
            [true, true] => {}
            [true, false] => orders.push(&[0]),
            [false, true] => orders.push(&[1]),
            [false, false] => orders.push(&[]),
        }
        let (mut references, mut of_answers) = (Vec::new(), Vec::new());
        for way in orders.into_iter().map(Way::InTurn) {
            let calm = self.calm(way)?;
            let differences = self.differences(run, &calm);
            if !differences.is_empty() {
                references.push((way, differences));
                continue;
            }
            let of_pairs = |places: &[usize; 2]| -> Vec<Difference> {
                let pairs = [&first, &second].into_iter().zip(places).filter(|(own, _)| own.answer.is_good());
                pairs
                    .filter_map(|(own, n)| Some(self.rules.between_responses([run, &calm], [own, &racer(&calm, *n)?])))
                    .flatten()
                    .collect()
            };
            let pairings = if is_copy { &[[0, 1], [1, 0]][..] } else { &[[0, 1]] };
            match pairings.iter().map(of_pairs).min_by_key(Vec::len).unwrap_or_default() {
                differences if differences.is_empty() => return Ok(None),
                differences => of_answers.push((way, differences)),
            }
        }
        // A second PUT may also fail because the first has used something up, such as an upload.
        let is_refusal =
            |it: &Answer| if first.line.starts_with("POST ") { !it.is_good() } else { matches!(it.status, 409 | 412) };
        let is_created_twice = is_copy
            && [&first, &second].iter().all(|racer| racer.answer.status == 201)
            && racer(&in_turn, 1).is_some_and(|second| is_refusal(&second.answer));
        Ok(Some(match of_answers {
            none if none.is_empty() => Finding { words: AS_IF_IN_TURN, references },
            references => Finding { words: if is_created_twice { CREATED_TWICE } else { ANSWERS_ONLY }, references },
        }))
    }

    fn strike(&self, run: &Played) -> Result<Option<Finding>, String> {
        let Some(tried) = run.struck.and(run.of(Part::Tried(0)).next()) else { return Ok(None) };
        let ways = match tried.answer.is_good() {
            true if is_confirmed(tried, &*self.calm(Way::AsTried)?) => &[Way::AsTried][..],
            true => &[Way::Omitted, Way::AsTried],
            false => &[Way::Lost, Way::Unanswered],
        };
        let mut references = Vec::new();
        for way in ways {
            match self.differences(run, &*self.calm(*way)?) {
                differences if differences.is_empty() => return Ok(None),
                differences => references.push((*way, differences)),
            }
        }
        let mut all: Vec<Vec<Difference>> = references.iter().map(|(_, differences)| differences.clone()).collect();
        if let Some(restart) = self.plan.faults.first().and_then(strikes::idle_restart) {
            let restarted = Plan { faults: vec![restart], ..calm(self.plan, self.trial) };
            for way in ways {
                match self.differences(run, &*self.play(&restarted, *way)?) {
                    differences if differences.is_empty() => {
                        references.retain(|(other, _)| other == way);
                        return Ok(Some(Finding { words: FORGETS_AT_RESTART, references }));
                    }
                    differences => all.push(differences),
                }
            }
        }
        let is_explained = |parts: &[Part]| all.iter().any(|of_one| of_one.iter().all(|it| !parts.contains(&it.part)));
        let can_read = run.of(Part::Look).all(|heard| !heard.answer.has_failed());
        let is_retried = run.of(Part::Retry).any(|retry| retry.answer.is_good() || is_explained(&[Part::Retry]));
        let words = if can_read && is_retried && is_explained(&[Part::LookAgain, Part::After]) {
            MENDED_BY_RETRY
        } else if is_explained(&[Part::Look]) {
            // The calm runs that fit the look say what should have followed.
            let fits = |(_, differences): &(Way, Vec<Difference>)| differences.iter().all(|it| it.part != Part::Look);
            if references.iter().any(fits) {
                references.retain(fits);
            }
            // If the retry itself has succeeded, what it led to is the finding.
            for (_, differences) in references.iter_mut().filter(|_| is_retried) {
                differences.sort_by_key(|difference| difference.part == Part::Retry);
            }
            WORKS_AGAIN
        } else if ways.len() == 1 {
            CONFIRMED_IS_DONE
        } else {
            ALL_OR_NOTHING
        };
        Ok(Some(Finding { words, references }))
    }

    fn calm(&self, way: Way) -> Result<Arc<Played>, String> {
        self.play(&calm(self.plan, self.trial), way)
    }

    fn play(&self, plan: &Plan, way: Way) -> Result<Arc<Played>, String> {
        self.runs.play_once(plan, Script::of(self.trial, way, self.rest_us))
    }

    fn differences(&self, run: &Played, calm: &Played) -> Vec<Difference> {
        self.rules.between(run, calm)
    }
}

/// Whether an answer is good, and is of the kind that the request first gets in a calm run.
fn is_confirmed(heard: &Heard, calm: &Played) -> bool {
    heard.answer.is_good() && calm.answer_to(heard.id).is_none_or(|calm| calm.outline() == heard.answer.outline())
}
