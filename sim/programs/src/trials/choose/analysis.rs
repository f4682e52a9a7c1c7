//! Runs the baselines that show what one request does: which earlier requests it needs, its access set, and whether its effect
//! is visible. A *slice* is a trial that has only some of the test's earlier requests.

use std::sync::Arc;

use dacapo_harness::{
    Plan,
    plans::plan::{Piece, Trial, TrialRequest},
};

use super::targets::Target;
use crate::{
    script::{
        AccessSet, LONG_REST_US, Moment, Move, Part, REST_US, Script, ScriptRun, SendMode, Stage, baseline, wait_us,
    },
    trials::{
        compare::{Difference, Origin, Rules},
        learn::{TestModel, flows},
        runs::Runs,
    },
};

/// Why a request is untested.
const NO_EFFECT: &str = "no read shows its effect";

/// The baseline in which the one tried request is carried out.
const DONE: SendMode = SendMode::InTurn(&[0]);

/// Runs baselines of parts of a test.
pub(super) struct Analyser {
    pub(super) runs: Arc<Runs>,
    pub(super) blank: Plan,
    pub(super) model: TestModel,
}

/// What baselines show of one request.
pub(crate) struct Analysis {
    /// The trial that tries only that request.
    pub(in crate::trials) trial: Trial,
    pub(in crate::trials) access_set: AccessSet,
    pub(in crate::trials) moments: Vec<Moment>,
}

impl Analyser {
    /// Analyses the first request of a target whose effect is visible, or else its first request.
    pub(super) fn analyse_target(&self, target: &Target) -> Result<Analysis, String> {
        let first = self.analyse_request(target.requests[0])?;
        if first.trial.untested.is_none() {
            return Ok(first);
        }
        let mut others = target.candidates()[1..].iter().filter_map(|id| self.analyse_request(*id).ok());
        Ok(others.find(|other| other.trial.untested.is_none()).unwrap_or(first))
    }

    /// The shortest trial of a request in which every request gets a response like that in the whole test.
    pub(super) fn shortest_trial(&self, id: u32) -> Result<Trial, String> {
        let mut slices = self.model.slices(id);
        let longest = slices.pop().expect("one slice has all earlier requests");
        let usual = slices.into_iter().find(|slice| self.responds_as_usual(slice));
        usual.map_or(Ok(longest), |it| self.with_fallbacks(it))
    }

    /// A traced run up to the end of the first tried request's work.
    pub(super) fn trace(&self, trial: &Trial) -> Result<Arc<ScriptRun>, String> {
        self.trace_for(trial, SendMode::AsTried, REST_US)
    }

    fn analyse_request(&self, id: u32) -> Result<Analysis, String> {
        let mut slices = self.model.slices(id);
        let longest = slices.pop().expect("one slice has all earlier requests");
        for slice in slices.into_iter().filter(|slice| self.responds_as_usual(slice)) {
            let first = *self.model.test_case(id).start();
            let has_whole_test_case = (first..id).all(|earlier| slice.before.contains(&earlier));
            let analysis = self.analyse_slice(slice)?;
            // A read may show nothing only because the slice lacks something.
            if analysis.trial.untested.is_none() || has_whole_test_case {
                return Ok(analysis);
            }
        }
        self.analyse_slice(longest)
    }

    pub(super) fn analyse_slice(&self, slice: Trial) -> Result<Analysis, String> {
        let mut trial = self.with_fallbacks(slice)?;
        let id = trial.tried[0];
        let mut run = self.long_trace(&trial)?;
        // In the whole test, later requests may have cut a job short.
        if AccessSet::of(&run, Part::Tried(0), id).work_us() > wait_us(tried(&mut trial)) {
            match self.waiting_for_jobs(trial.clone())? {
                Some(patient) => (run, trial) = (self.long_trace(&patient)?, patient),
                None => run = self.trace(&trial)?,
            }
        }
        trial.untested = (!self.shows_effect(&trial)?).then(|| NO_EFFECT.to_owned());
        Ok(Analysis { trial, access_set: AccessSet::of(&run, Part::Tried(0), id), moments: run.moments.clone() })
    }

    /// The trial that waits for the jobs of earlier requests before its own request, and for that request's jobs after it. `None`
    /// if the test cannot wait that long, as when the late work is the expiry of a reservation.
    fn waiting_for_jobs(&self, mut trial: Trial) -> Result<Option<Trial>, String> {
        if self.model.step(trial.tried[0]).must_not_wait {
            return Ok(None);
        }
        if let Some(&last) = trial.before.last() {
            let without = self.trace_for(&trial, SendMode::Omitted, LONG_REST_US)?;
            let earlier_work_us = AccessSet::of(&without, Part::Before, last).work_us();
            wait_for(request_mut(&mut trial, last), earlier_work_us);
        }
        let work_us = AccessSet::of(&*self.long_trace(&trial)?, Part::Tried(0), trial.tried[0]).work_us();
        wait_for(tried(&mut trial), work_us);
        Ok((self.responds_as_usual(&trial) && self.shows_effect(&trial)?).then_some(trial))
    }

    fn long_trace(&self, trial: &Trial) -> Result<Arc<ScriptRun>, String> {
        let mut trial = trial.clone();
        tried(&mut trial).work_us = 0;
        self.trace_for(&trial, SendMode::AsTried, LONG_REST_US)
    }

    fn shows_effect(&self, trial: &Trial) -> Result<bool, String> {
        Ok(self.effects(trial)?.is_none_or(|effects| !effects.is_empty()))
    }

    /// How the state differs if the request is left out. `None` if the run fails then.
    pub(super) fn effects(&self, trial: &Trial) -> Result<Option<Vec<Difference>>, String> {
        let done = self.play(trial, DONE)?;
        let Ok(omitted) = self.play(&without_credentials(trial), SendMode::Omitted) else { return Ok(None) };
        Ok(Some(self.state_differences(trial, Rules::of(trial, &self.runs.test.ignored).between(&done, &omitted))))
    }

    /// Keeps the differences in reads, rows, events and calls. Bookkeeping does not count, since it only warns.
    pub(super) fn state_differences(&self, trial: &Trial, mut differences: Vec<Difference>) -> Vec<Difference> {
        let state_tables = self.model.state_tables(trial);
        differences.retain(|difference| match &difference.origin {
            Origin::Response { is_read, .. } => *is_read,
            Origin::Table { name, .. } => state_tables.contains(name) || difference.event_type().is_some(),
            Origin::Call { .. } => true,
        });
        differences
    }

    fn responds_as_usual(&self, trial: &Trial) -> bool {
        let Ok(run) = self.play(trial, DONE) else { return false };
        let mut ids = trial.before.iter().chain(&trial.tried).chain(&trial.after);
        ids.all(|id| run.answer_to(*id).is_some_and(|answer| self.model.step(*id).is_like(answer)))
    }

    fn with_fallbacks(&self, mut trial: Trial) -> Result<Trial, String> {
        let done = self.play(&trial, DONE)?;
        flows::take_fallbacks(&mut trial.requests, &done);
        Ok(trial)
    }

    /// Plays a baseline. The verdicts of crashes use the same cached runs.
    pub(super) fn play(&self, trial: &Trial, mode: SendMode) -> Result<Arc<ScriptRun>, String> {
        self.runs.play_once(&baseline(&self.blank, trial), Script::of(trial, mode, REST_US))
    }

    /// A traced run of the trial's beginning. All trials with the same beginning share this run.
    fn trace_for(&self, trial: &Trial, mode: SendMode, rest_us: u64) -> Result<Arc<ScriptRun>, String> {
        let mut beginning = without_rival(trial);
        beginning.look.clear();
        beginning.after.clear();
        beginning.tidy();
        let moves = Script::of(&beginning, mode, rest_us).traced().0.into_iter();
        let script = Script(moves.take_while(|it| !matches!(it, Move::Reach(Stage::Idle))).collect());
        self.runs.play_once(&baseline(&self.blank, &beginning), script)
    }
}

/// The trial with only its first racer. If the other racer carries the fixture, the next request loads it instead.
pub(super) fn without_rival(trial: &Trial) -> Trial {
    let mut single = trial.clone();
    single.tried.truncate(1);
    if let Some(&dropped) = trial.tried.get(1).filter(|id| **id < trial.tried[0])
        && let Some(fixture) = request_mut(&mut single, dropped).fixture.take()
    {
        let next = trial.before.iter().copied().filter(|id| *id >= dropped).fold(trial.tried[0], u32::min);
        request_mut(&mut single, next).fixture.get_or_insert(fixture);
    }
    single
}

/// Makes a request wait for its work. Work that the usual pause covers changes nothing, so that cached baselines stay valid.
fn wait_for(request: &mut TrialRequest, work_us: u64) {
    if work_us > wait_us(request) {
        request.work_us = work_us.min(LONG_REST_US);
    }
}

fn tried(trial: &mut Trial) -> &mut TrialRequest {
    request_mut(trial, trial.tried[0])
}

fn request_mut(trial: &mut Trial, id: u32) -> &mut TrialRequest {
    trial.requests.iter_mut().find(|request| request.id == id).expect("a trial has the requests that it sends")
}

/// The trial without fallback values for headers that come from its request. Without that log-in, nobody would have them.
fn without_credentials(trial: &Trial) -> Trial {
    let mut bare = trial.clone();
    for piece in bare.requests.iter_mut().flat_map(|it| &mut it.headers).flat_map(|(_, value)| value) {
        if let Piece::Flow { from, or, .. } = piece
            && from.contains(&trial.tried[0])
        {
            or.clear();
        }
    }
    bare
}
