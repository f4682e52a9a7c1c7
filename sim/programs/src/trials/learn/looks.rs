//! Performs the runs that learn noise, and finds which of Dacapo's own reads would change what the test sees.
//!
//! These runs send the whole test, with a warm-up read before each tried request and follow-up reads (a *look*) after it. If a request
//! of the test then ends differently, the suspect reads are restricted, and the run is repeated to see whether that helps:
//!
//! * A read that changes the content of a response, as by filling a cache, is sent only where the test sends it next anyway.
//! * A read that makes a request fail, as by using up a link, is never a follow-up read.
//!
//! Neither is used to warm up. What a read changes in any case, such as a count of views, is noise.

use std::collections::BTreeMap;

use dacapo_harness::plans::plan::{Piece, Trial};

use super::{
    SEED, TestModel,
    gist::Deviation,
    replay::{Replay, drop_unsignable, in_order},
    variation::{last_signed_source, reseeded},
};
use crate::{
    script::{Move, Part, SETTLE_US, Script, ScriptRun},
    trials::compare::Rules,
};

/// The most follow-up reads after one request while learning.
pub(crate) const LOOK_MAX: usize = 8;

/// The run is repeated with fewer reads at most this many times.
const REPEATS_MAX: usize = 2;

/// A rate limit counts all requests, so no single read is to blame for this status.
const TOO_MANY_REQUESTS: u16 = 429;

impl TestModel {
    /// Removes from a trial whatever would make its baselines differ from the test.
    pub(crate) fn keep_true(&self, trial: &mut Trial) {
        trial.look.retain(|read| trial.tried.iter().any(|tried| self.may_follow(*read, *tried)));
        drop_unsignable(trial);
    }

    /// Returns the rules of the comparison, and one of the runs from which they were learned.
    pub(super) fn learn_noise(&mut self, replay: &Replay<'_>) -> Result<(Rules, ScriptRun), String> {
        let twice = self.restrict_reads(replay)?;
        let once = self.play_with_looks(replay, 0)?;
        let mut rules = Rules::of(&self.whole, &replay.runs.test.ignored);
        rules.learn([&once, &twice]);
        if last_signed_source(&self.whole).is_some() {
            // Generators that are seeded at the start differ only under other seeds. Signed requests fail alike in both runs.
            let [one, other] = [SEED, SEED + 1].map(|seed| {
                let (mut whole, mut script) = (self.whole.clone(), in_order(self.ids()));
                whole.seed = seed;
                script.0.extend([Move::Rest(SETTLE_US), Move::ReadTables(Part::After)]);
                replay.play(&whole, script)
            });
            rules.learn([&one?, &other?]);
        }
        rules.store_in(&mut self.whole);
        Ok((rules, once))
    }

    /// Restricts the disturbing reads where that helps. Returns the run that sends each follow-up read twice.
    fn restrict_reads(&mut self, replay: &Replay<'_>) -> Result<ScriptRun, String> {
        let mut run = self.play_with_looks(replay, 1)?;
        for _ in 0..REPEATS_MAX {
            let (victims, previous) = (replay.deviations(&run), self.intrusions.clone());
            self.intrusions.extend(self.suspects(&victims, &run));
            if self.intrusions == previous {
                break;
            }
            let restricted = self.play_with_looks(replay, 1)?;
            let left = replay.deviations(&restricted);
            if victims.iter().all(|victim| left.contains(victim)) {
                self.intrusions = previous;
                break;
            }
            run = restricted;
        }
        for request in self.whole.requests.iter_mut().filter(|request| request.is_read) {
            request.is_intrusive = self.intrusions.contains_key(&request.route);
        }
        Ok(run)
    }

    /// The routes of the reads that may have disturbed `victims`. Stops at the first failure, since all else may follow from it.
    fn suspects(&self, victims: &[(u32, Deviation)], run: &ScriptRun) -> BTreeMap<String, Deviation> {
        let mut suspects = BTreeMap::new();
        for &(victim, deviation) in victims {
            if run.answer_to(victim).is_some_and(|answer| answer.status == TOO_MANY_REQUESTS) {
                break;
            }
            let (request, used) = (self.request(victim), self.step(victim).access_set.reads());
            let is_failure = deviation == Deviation::Outcome;
            for read in self.whole.requests.iter().filter(|it| it.is_read) {
                let is_source = is_failure && request.body.iter().any(|it| Piece::source(it) == Some(read.id));
                if read.id == victim || is_source || !self.effects(read.id).is_disjoint(&used) {
                    // `Content` is the milder restriction, and `Outcome` the stricter. An empty list may be a stale one, so the milder is tried first.
                    let is_first = request.is_read && !self.intrusions.contains_key(&read.route);
                    let known = self.intrusions.get(&read.route).copied().filter(|_| !is_failure);
                    let restriction = if is_first { Deviation::Content } else { known.unwrap_or(deviation) };
                    suspects.insert(read.route.clone(), restriction);
                }
            }
            if is_failure {
                break;
            }
        }
        suspects
    }

    fn may_follow(&self, read: u32, tried: u32) -> bool {
        match self.intrusions.get(&self.step(read).route) {
            None => true,
            Some(Deviation::Content) => read > tried && (tried + 1..read).all(|id| !self.step(id).changes),
            Some(Deviation::Outcome) => false,
        }
    }

    /// Plays the whole test in variation `nth` (0 or 1). Variation 1 sends each follow-up read twice.
    fn play_with_looks(&self, replay: &Replay<'_>, nth: usize) -> Result<ScriptRun, String> {
        // An extra request before this point might draw the random numbers that are signed later.
        let first = last_signed_source(&self.whole).unwrap_or_default();
        let (mut moves, mut tried) = (Vec::new(), None);
        for id in self.ids() {
            if id > first && self.targets.contains(&id) {
                let mut reads = self.follow_ups(id, &|done| done < id, &[], LOOK_MAX).into_iter();
                let warm_up = reads.find(|read| !self.intrusions.contains_key(&self.step(*read).route));
                moves.extend(warm_up.map(|read| Move::Send(Part::Unheard, read)));
                tried = Some(id);
            }
            moves.push(Move::Send(Part::Before, id));
            // The test's own reads come first, since a page may show a message only once.
            let has_next_read = self.whole.request(id + 1).is_some_and(|next| next.is_read && next.fixture.is_none());
            if let Some(tried) = tried.take_if(|_| !has_next_read) {
                let mut reads = self.follow_ups(tried, &|done| done <= tried, &[], LOOK_MAX);
                reads.retain(|read| self.may_follow(*read, tried));
                moves.push(Move::Rest(if id == tried { self.request(id).work_us } else { 0 }));
                // Variation 0 skips the first round, whose responses are not compared.
                for part in [Part::Unheard, Part::Look].into_iter().skip(1 - nth) {
                    moves.push(Move::Rest(2 * SETTLE_US));
                    moves.extend(reads.iter().map(|read| Move::Send(part, *read)));
                }
                moves.push(Move::ReadTables(Part::Look));
            }
        }
        let plan = replay.runs.varied(&replay.blank, &self.whole, nth);
        replay.runs.play(&plan, reseeded(Script(moves), &self.whole, nth))
    }
}
