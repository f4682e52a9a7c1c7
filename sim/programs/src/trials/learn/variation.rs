//! Varies a baseline in all that must not matter: random numbers, the clock, and the time between requests. That reveals noise.

use std::sync::Arc;

use dacapo_harness::{
    Family, Fault, Harm, Plan, Trigger,
    plans::plan::{Piece, Trial},
};

use crate::{
    script::{Move, Part, REST_US, SETTLE_US, Script, ScriptRun, Stage, baseline},
    trials::runs::Runs,
};

/// How far the clocks are ahead. Minutes, seconds and their fractions all differ, and no token of the usual five minutes expires.
const AHEAD_US: [i64; 2] = [127_654_321, 61_234_567];

/// The time that each variation adds to a rest. It is enough to change an age in whole seconds.
const LONGER_REST_US: [u64; 2] = [1_137_000, 2_291_000];

/// The time that each variation adds to a pause of the test. It is short, since there may be thousands of pauses.
const LONGER_PAUSE_US: [u64; 2] = [3_000, 7_000];

impl Runs {
    /// Plays the script of a baseline in the variation 0 or 1, unless that was done before.
    pub(crate) fn play_varied(
        &self,
        plan: &Plan,
        trial: &Trial,
        mut script: Script,
        nth: usize,
    ) -> Result<Arc<ScriptRun>, String> {
        vary_rests(&mut script.0, trial, nth);
        self.play_once(&self.varied(plan, trial, nth), reseeded(script, trial, nth))
    }

    /// The baseline plan with other clocks and pauses. It has another seed too, unless requests are signed.
    pub(crate) fn varied(&self, plan: &Plan, trial: &Trial, nth: usize) -> Plan {
        let mut trial = trial.clone();
        if last_signed_source(&trial).is_none() {
            trial.seed = trial.seed.wrapping_add(nth as u64 + 1);
        }
        for request in &mut trial.requests {
            request.pause_us += LONGER_PAUSE_US[nth];
        }
        let mut varied = baseline(plan, &trial);
        for (id, host) in (1..).zip(&self.hosts) {
            let what = Harm::ClockStep { host: host.name.clone(), wall_us: AHEAD_US[nth], monotonic_us: 0 };
            let trigger = Trigger::At { us: 0 };
            varied.faults.push(Fault { id, family: Family::ClockStep, trigger, duration_us: 0, what });
        }
        varied
    }
}

/// The last request whose response a signature may cover.
pub(super) fn last_signed_source(trial: &Trial) -> Option<u32> {
    let signed = trial.requests.iter().filter(|request| request.is_signed);
    signed.map(|it| it.pieces().filter_map(Piece::source).max().unwrap_or(it.id.saturating_sub(1))).max()
}

/// If requests are signed, reseeds the programs' random numbers only after all signed values have been issued.
pub(super) fn reseeded(mut script: Script, trial: &Trial, nth: usize) -> Script {
    if let Some(last) = last_signed_source(trial) {
        let source = script.0.iter().rposition(|it| matches!(it, Move::Send(Part::Before, id) if *id <= last));
        script.0.insert(source.map_or(0, |at| at + 1), Move::Reseed(nth as u64 + 1));
    }
    script
}

/// Shortens a script of two serial racers, so that its follow-up reads come `by_us` sooner. The least pause of a baseline remains.
pub(crate) fn hurried(mut script: Script, by_us: u64) -> Script {
    let second = script.0.iter().rposition(|it| matches!(it, Move::Send(Part::Tried(_), _))).unwrap_or_default();
    // The rest between the racers is shortened first, and then the rest after them.
    if let [Move::Rest(between @ REST_US), _, Move::Rest(after), ..] = &mut script.0[second.saturating_sub(1)..] {
        let first_us = by_us.min(REST_US - SETTLE_US);
        (*between, *after) = (REST_US - first_us, after.saturating_sub(by_us - first_us));
    }
    script
}

fn vary_rests(moves: &mut [Move], trial: &Trial, nth: usize) {
    for at in 0..moves.len() {
        let (earlier, later) = moves.split_at_mut(at);
        match (earlier.last(), later) {
            // Racers have no time between them, so one variation uses the least pause that a baseline may have.
            (Some(Move::Send(Part::Tried(_), first)), [Move::Rest(us), Move::Send(Part::Tried(_), _), ..])
                if nth == 0 && *us == REST_US =>
            {
                *us = trial.request(first + 1).map_or(0, |next| next.pause_us).max(SETTLE_US) + LONGER_PAUSE_US[nth];
            }
            // This is the first half of a rest. Only the second half is lengthened.
            (_, [Move::Rest(_), Move::Reach(Stage::Idle), ..]) => {}
            (_, [Move::Rest(us), ..]) => *us += LONGER_REST_US[nth],
            (_, [Move::UnlessConfirmed(retry), ..]) => vary_rests(retry, trial, nth),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{script::SendMode, trials::compare::tests::trial};

    #[test]
    fn a_hurried_baseline_can_look_when_its_race_does_and_still_pauses_between_the_racers() {
        let mut race = trial(&["POST /a", "POST /b"]);
        race.tried = vec![1, 2];
        let rests = |by_us| -> Vec<u64> {
            let moves = hurried(Script::of(&race, SendMode::InTurn(&[1, 0]), REST_US), by_us).0;
            moves.iter().filter_map(|it| if let Move::Rest(us @ 1..) = it { Some(*us) } else { None }).collect()
        };
        assert_eq!(rests(1_000), [REST_US - 1_000, REST_US]);
        assert_eq!(rests(REST_US), [SETTLE_US, REST_US - SETTLE_US]);
    }
}
