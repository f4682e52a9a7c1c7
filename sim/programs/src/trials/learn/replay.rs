//! The first baseline replay of a recording. All later runs of learning are measured against it.
//!
//! It uses a different seed from the recording, to check that all values are found anew. A request that fails then, but succeeds
//! under the recording's seed, is *signed*: the test has computed a part of it from a response. All trials then keep that seed.

use std::collections::BTreeSet;

use dacapo_harness::{
    Plan,
    plans::plan::{Piece, Trial, TrialRequest},
};

use super::{
    flows,
    gist::{Deviation, UsualResponse},
};
use crate::{
    script::{Answer, LONG_REST_US, Move, Part, Script, ScriptRun, databases::Question},
    trials::runs::{RECORDING_SEED, Runs},
};

pub(crate) struct Replay<'a> {
    pub(crate) runs: &'a Runs,
    /// The plan from which the other runs are derived.
    pub(crate) blank: Plan,
    /// The replay's run. It is traced, and has one response for each request.
    pub(crate) run: ScriptRun,
    usual: Vec<UsualResponse>,
}

impl<'a> Replay<'a> {
    /// Finds the seed, the flows and the settings with which the test gets the recorded responses.
    pub(crate) fn of(whole: &mut Trial, recorded: &[Answer], runs: &'a Runs, blank: &Plan) -> Result<Self, String> {
        let mut replay = Self::strictest(whole, recorded, runs, blank)?;
        if flows::drop_unconfirmed(&mut whole.requests, recorded, &replay.run) {
            replay = Self::strictest(whole, recorded, runs, blank)?;
        }
        let misfits = replay.mismatches(recorded);
        if misfits.iter().all(|id| !recorded[*id as usize - 1].is_success()) {
            return Ok(replay);
        }
        let mut signed = whole.clone();
        signed.seed = RECORDING_SEED;
        let Ok(other) = Self::with(&signed, recorded, runs, blank.clone()) else { return Ok(replay) };
        let left = other.mismatches(recorded);
        if left.len() >= misfits.len() {
            return Ok(replay);
        }
        for request in &mut signed.requests {
            request.is_signed = misfits.contains(&request.id) && !left.contains(&request.id);
        }
        *whole = signed;
        Ok(Self::with_strict_folders(whole, recorded, runs, blank).unwrap_or(other))
    }

    pub(crate) fn answer(&self, id: u32) -> &Answer {
        &self.run.responses[id as usize - 1].answer
    }

    /// Runs another baseline.
    pub(crate) fn play(&self, whole: &Trial, script: Script) -> Result<ScriptRun, String> {
        self.runs.replay(&self.blank, whole, script, Vec::new())
    }

    /// The test's own requests that end differently in `run`, in order.
    pub(super) fn deviations(&self, run: &ScriptRun) -> Vec<(u32, Deviation)> {
        let own = run.of(Part::Before);
        own.filter_map(|it| Some((it.id, self.usual[it.id as usize - 1].deviation(&it.answer)?))).collect()
    }

    fn strictest(whole: &Trial, recorded: &[Answer], runs: &'a Runs, blank: &Plan) -> Result<Self, String> {
        match Self::with_strict_folders(whole, recorded, runs, blank) {
            Some(replay) => Ok(replay),
            None => Self::with(whole, recorded, runs, blank.clone()),
        }
    }

    /// Replays without automatically created folders, which would hide what a crash has left undone. `None` if the test needs them.
    fn with_strict_folders(whole: &Trial, recorded: &[Answer], runs: &'a Runs, blank: &Plan) -> Option<Self> {
        let mut strict = blank.clone();
        strict.details.strict_folders = true;
        Self::with(whole, recorded, runs, strict).ok().filter(|replay| replay.mismatches(recorded).is_empty())
    }

    fn with(whole: &Trial, recorded: &[Answer], runs: &'a Runs, blank: Plan) -> Result<Self, String> {
        let run = runs.replay(&blank, whole, watched(whole), Vec::new())?;
        if run.responses.len() != recorded.len() {
            return Err(format!("it has ended after {} of {} requests", run.responses.len(), recorded.len()));
        }
        let usual =
            recorded.iter().zip(&run.responses).map(|(recorded, it)| UsualResponse::of(recorded, &it.answer)).collect();
        Ok(Self { runs, blank, run, usual })
    }

    fn mismatches(&self, recorded: &[Answer]) -> BTreeSet<u32> {
        (1..).zip(recorded).filter(|(id, recorded)| !self.answer(*id).repeats(recorded)).map(|(id, _)| id).collect()
    }
}

/// The script that sends these requests as the test does.
pub(crate) fn in_order(ids: impl Iterator<Item = u32>) -> Script {
    Script(ids.map(|id| Move::Send(Part::Before, id)).collect())
}

/// The whole test, traced until its slowest job has ended. Then the catalogue is read.
pub(super) fn watched(whole: &Trial) -> Script {
    let mut script = in_order(whole.requests.iter().map(|request| request.id)).traced().with_stacks();
    script.0.extend([Move::Rest(LONG_REST_US), Move::Ask(Question::Catalogue)]);
    script
}

/// Drops the later requests that are signed over a value which the tried requests may change. Nobody could sign them again.
pub(super) fn drop_unsignable(trial: &mut Trial) {
    let is_unsignable = |request: &&TrialRequest| {
        let sources: Vec<u32> = request.pieces().filter_map(Piece::source).collect();
        request.is_signed && (sources.is_empty() || sources.iter().any(|id| !trial.before.contains(id)))
    };
    let unsignable: Vec<&TrialRequest> = trial.requests.iter().filter(is_unsignable).collect();
    let first_change = trial.after.iter().position(|id| unsignable.iter().any(|it| it.id == *id && !it.is_read));
    trial.after.truncate(first_change.unwrap_or(usize::MAX));
    for part in [&mut trial.look, &mut trial.after] {
        part.retain(|id| unsignable.iter().all(|request| request.id != *id));
    }
}
