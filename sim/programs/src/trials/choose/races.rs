//! Builds the races of a request with each rival: which requests come before them, and which holds and timings they get.
//!
//! A *hold* pauses a request at an access while its rival runs. A *timing* is a numbered schedule, without a hold.
//! `single` is a trial that tries one request alone. A usage is *precise* if it shows what its request writes.

use std::sync::Arc;

use dacapo_harness::{
    plans::plan::Trial,
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    conflicts::Usage,
    holds::{self, Earliest, Holds},
    order::{Drafts, Form, Tier},
    pairs::Pair,
};
use crate::{
    script::{AccessSet, Answer, Part, ScriptRun, request::plain},
    trials::learn::flows,
};

/// The most holds for one rival, besides the likeliest.
pub(super) const LATER_HOLDS_MAX: usize = 8;

/// The timings that switch between the threads of one instance most often. They find races in memory.
pub(super) const TIMINGS_OF_THREADS: [usize; 2] = [1, 4];

/// The timings in which the second request arrives while the database writes the first one's commit.
const TIMINGS_OF_COMMITS: [usize; 2] = [0, 3];

/// The setup of a race between two different requests.
struct Pairing {
    /// The trial, which sends the two in the order of the test.
    trial: Trial,
    /// The access set of the later request when it is sent first. `None` if it cannot succeed then.
    access_set_ahead: Option<AccessSet>,
}

/// The races of a request with its copy. The first is the likeliest.
pub(super) fn with_copy(single: &Trial, access_set: &AccessSet, usage: &Usage) -> Drafts {
    let (trial, mut drafts) = (twice(single), Drafts::default());
    let Holds { likely, later } = holds::against(access_set, usage, Earliest::Start);
    if usage.is_precise() {
        // A single statement can still race within its database.
        let is_held = likely.iter().any(|hold| !hold.is_in_background);
        drafts.add(Tier::Likely, &trial, (!is_held).then_some(Form::Timing(0)));
        drafts.add(Tier::Likely, &trial, likely);
        drafts.add(Tier::Later, &trial, TIMINGS_OF_THREADS.map(Form::Timing));
    } else {
        drafts.add(Tier::Likely, &trial, (0..Trial::SCHEDULES).map(Form::Timing));
        drafts.add(Tier::Likely, &trial, likely);
    }
    let later = drafts.at_most(LATER_HOLDS_MAX, later);
    drafts.add(Tier::Later, &trial, later);
    drafts
}

/// Returns the trial in which the request races with its copy.
pub(super) fn twice(single: &Trial) -> Arc<Trial> {
    let mut trial = single.clone();
    trial.tried.push(single.tried[0]);
    Arc::new(trial)
}

impl Analyser {
    /// The likeliest race of a request with its copy.
    pub(super) fn race_of_variant(&self, single: &Trial) -> Result<Drafts, String> {
        let first = with_copy(single, &self.access_set(single)?, &self.model.usage(single.tried[0])).take_first();
        Ok(Drafts { lists: vec![(Tier::Likely, Vec::from_iter(first))], ..Drafts::default() })
    }

    /// The races in which the earlier request of a pair is held, and those by timing. `single` tries that request alone.
    pub(super) fn races_of_earlier(&self, single: &Trial, pair: Pair) -> Result<Drafts, String> {
        let (model, mut drafts) = (&self.model, Drafts::default());
        let [own, mut rival] = pair.ids.map(|id| model.usage(id));
        let is_refused = model.step(pair.ids[1]).is_refused;
        let Pairing { trial, access_set_ahead } = if pair.conflicts || is_refused {
            self.set_up_pair(single, pair.ids)?
        } else {
            Pairing { trial: model.with_rival(single, pair.ids[1]), access_set_ahead: None }
        };
        // From when on can the later request be served, while the earlier one is held?
        let earliest = match access_set_ahead {
            Some(access_set) => {
                rival.add(self.model.usage_in(&access_set));
                Earliest::Start
            }
            None if model.uses_response(pair.ids) => Earliest::Response,
            None if is_refused => {
                return Ok(no_race("the second is refused in either order, as with a wrong password"));
            }
            None => Earliest::FirstEffect,
        };
        let trial = Arc::new(trial);
        if pair.conflicts {
            let access_set = self.access_set(&trial)?;
            drafts = held(&trial, holds::against(&access_set, &rival, earliest));
            if earliest == Earliest::Start && holds::has_inner_race(&access_set, &rival) {
                drafts.add(Tier::Later, &Arc::new(Self::reversed(&trial)), TIMINGS_OF_COMMITS.map(Form::Timing));
            }
        }
        if pair.is_adjacent && own.is_precise() && rival.is_precise() {
            drafts.add(Tier::Later, &trial, [Form::Timing(TIMINGS_OF_THREADS[0])]);
        } else if pair.is_adjacent {
            drafts.add(Tier::Likely, &trial, [Form::Timing(0)]);
            drafts.add(Tier::Later, &trial, (1..Trial::SCHEDULES).map(Form::Timing));
        }
        Ok(drafts)
    }

    /// The races in which the later request of a pair comes first, and is held. `single` tries the earlier one alone.
    pub(super) fn races_of_later(&self, single: &Trial, pair: Pair) -> Result<Drafts, String> {
        let Pairing { trial, access_set_ahead: Some(access_set) } = self.set_up_pair(single, pair.ids)? else {
            return Ok(no_race("the second does not succeed before the first"));
        };
        if access_set.writes().is_empty() && self.model.usage(pair.ids[1]).may_pass_for_logging() {
            return Ok(no_race("the second shows no write before the first"));
        }
        let rival = self.model.usage(pair.ids[0]);
        let mut drafts = held(&Arc::new(Self::reversed(&trial)), holds::against(&access_set, &rival, Earliest::Start));
        if holds::has_inner_race(&access_set, &rival) {
            drafts.add(Tier::Later, &Arc::new(trial), TIMINGS_OF_COMMITS.map(Form::Timing));
        }
        Ok(drafts)
    }

    /// The likeliest races of a request with itself on a second object.
    pub(super) fn races_on_second_object(&self, single: &Trial) -> Result<Drafts, String> {
        let mut drafts = no_race("the test makes no such object");
        for mut trial in self.model.with_second_object(single) {
            let run = self.trace(&trial)?;
            flows::take_fallbacks(&mut trial.requests, &run);
            // The request that creates the second object, if any, follows those that `single` sends first.
            let is_made = trial.before.get(single.before.len()).is_none_or(|id| is_confirmed(&run, *id));
            let sent = |id| trial.request(id).map(|request| (plain(&request.path), plain(&request.body)));
            let racers_differ = || sent(trial.tried[0]) != sent(trial.tried[1]);
            if is_made && is_confirmed(&run, trial.tried[0]) && racers_differ() {
                let access_set = AccessSet::of(&run, Part::Tried(0), trial.tried[0]);
                let (trial, usage) = (Arc::new(trial), self.model.usage_in(&access_set));
                drafts.add(Tier::Likely, &trial, holds::against(&access_set, &usage, Earliest::Start).likely);
                drafts.add(Tier::Likely, &trial, (!usage.is_precise()).then_some(Form::Timing(0)));
                drafts.why_none = None;
                break;
            }
        }
        Ok(drafts)
    }

    /// Chooses the fewest earlier requests with which each of the two succeeds when it is sent first.
    fn set_up_pair(&self, single: &Trial, ids: [u32; 2]) -> Result<Pairing, String> {
        let shortest = self.model.with_rival(single, ids[1]);
        if !self.model.uses_response(ids) {
            for trial in [shortest.clone(), self.model.with_prepared_rival(single, ids[1])] {
                let ahead = self.trace(&Self::reversed(&trial))?;
                if self.succeeds(&ahead, ids[1]) && self.succeeds(&*self.trace(&trial)?, ids[0]) {
                    return Ok(Pairing {
                        trial,
                        access_set_ahead: Some(AccessSet::of(&ahead, Part::Tried(0), ids[1])),
                    });
                }
            }
            // No trial shows both writes, so the weaker test decides.
            let ahead = self.trace(&Self::reversed(&shortest))?;
            if self.may_succeed(&ahead, ids[1]) && self.may_succeed(&*self.trace(&shortest)?, ids[0]) {
                let access_set_ahead = Some(AccessSet::of(&ahead, Part::Tried(0), ids[1]));
                return Ok(Pairing { trial: shortest, access_set_ahead });
            }
        }
        Ok(Pairing { trial: shortest, access_set_ahead: None })
    }

    /// Like `succeeds`, but the status alone decides for a request whose write may not be visible in the run.
    fn may_succeed(&self, run: &ScriptRun, id: u32) -> bool {
        self.succeeds(run, id) || (is_confirmed(run, id) && self.model.usage(id).may_pass_for_logging())
    }

    /// Whether the request has a success status and, if it writes in the test, writes here too. A refusal may have a good status.
    fn succeeds(&self, run: &ScriptRun, id: u32) -> bool {
        let must_write = self.model.step(id).changes && !self.model.usage(id).writes.is_empty();
        let usage = self.model.usage_in(&AccessSet::of(run, Part::Tried(0), id));
        is_confirmed(run, id) && !(must_write && usage.writes.is_empty())
    }

    /// Returns the access set of the first tried request. It is empty if that request is unexpectedly refused.
    pub(super) fn access_set(&self, trial: &Trial) -> Result<AccessSet, String> {
        let (run, id) = (self.trace(trial)?, trial.tried[0]);
        Ok(if trial.tries_refusal || is_confirmed(&run, id) {
            AccessSet::of(&run, Part::Tried(0), id)
        } else {
            AccessSet::default()
        })
    }

    pub(super) fn reversed(trial: &Trial) -> Trial {
        let mut reversed = trial.clone();
        reversed.tried.reverse();
        let first = trial.request(reversed.tried[0]).expect("a trial has the requests that it sends");
        reversed.route.clone_from(&first.route);
        reversed
    }
}

/// Returns no trials, with the reason why the two requests cannot race.
fn no_race(reason: &str) -> Drafts {
    Drafts { why_none: Some(Reason::new(Weight::Harmless, reason)), ..Drafts::default() }
}

fn held(trial: &Arc<Trial>, holds: Holds) -> Drafts {
    let mut drafts = Drafts::default();
    let later = drafts.at_most(LATER_HOLDS_MAX, holds.later);
    drafts.add(Tier::Likely, trial, holds.likely);
    drafts.add(Tier::Later, trial, later);
    drafts
}

fn is_confirmed(run: &ScriptRun, id: u32) -> bool {
    run.answer_to(id).is_some_and(Answer::is_success)
}
