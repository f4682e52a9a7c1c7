//! The races of a request with each of its rivals: which requests come before them, and which holds and timings they get.

use std::sync::Arc;

use dacapo_harness::{
    plan::Trial,
    tested::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    conflicts::Usage,
    holds::{self, Earliest, Holds},
    order::{Drafts, Form, Tier},
    pairs::Pair,
};
use crate::{
    script::{Answer, Footprint, Part, ScriptRun, request::plain},
    trials::learn::flows,
};

/// The most holds for one rival, besides the likeliest.
pub(super) const LATER_HOLDS_MAX: usize = 8;

/// The timings that switch between the threads of one instance most often. They find races in memory.
pub(super) const TIMINGS_OF_THREADS: [usize; 2] = [1, 4];

/// The timings in which the second request arrives while the database writes the first one's commit.
const TIMINGS_OF_COMMITS: [usize; 2] = [0, 3];

/// Two different requests, and what is sent before them.
struct Meeting {
    /// It tries them in the order of the test.
    trial: Trial,
    /// That of the later request if it comes first; none if it cannot succeed then.
    footprint_ahead: Option<Footprint>,
}

/// The races of a request with its copy. The first is the likeliest.
pub(super) fn with_copy(single: &Trial, footprint: &Footprint, usage: &Usage) -> Drafts {
    let (trial, mut drafts) = (twice(single), Drafts::default());
    let Holds { likely, later } = holds::against(footprint, usage, Earliest::Start);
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

/// The trial in which the request meets its copy.
pub(super) fn twice(single: &Trial) -> Arc<Trial> {
    let mut trial = single.clone();
    trial.tried.push(single.tried[0]);
    Arc::new(trial)
}

impl Analyser {
    /// The likeliest race of a request with its copy.
    pub(super) fn race_of_variant(&self, single: &Trial) -> Result<Drafts, String> {
        let first = with_copy(single, &self.footprint(single)?, &self.model.usage(single.tried[0])).take_first();
        Ok(Drafts { lists: vec![(Tier::Likely, Vec::from_iter(first))], ..Drafts::default() })
    }

    /// The races in which the earlier request of a pair is held, and those by timing. `single` tries that request alone.
    pub(super) fn races_of_earlier(&self, single: &Trial, pair: Pair) -> Result<Drafts, String> {
        let (model, mut drafts) = (&self.model, Drafts::default());
        let [own, mut rival] = pair.ids.map(|id| model.usage(id));
        let is_refused = model.step(pair.ids[1]).is_refused;
        let Meeting { trial, footprint_ahead } = if pair.conflicts || is_refused {
            self.meeting(single, pair.ids)?
        } else {
            Meeting { trial: model.with_rival(single, pair.ids[1]), footprint_ahead: None }
        };
        let earliest = match footprint_ahead {
            Some(footprint) => {
                rival.add(self.model.usage_in(&footprint));
                Earliest::Start
            }
            None if model.uses_response(pair.ids) => Earliest::Response,
            None if is_refused => return Ok(none("the second is refused in either order, as with a wrong password")),
            None => Earliest::FirstEffect,
        };
        let trial = Arc::new(trial);
        if pair.conflicts {
            let footprint = self.footprint(&trial)?;
            drafts = held(&trial, holds::against(&footprint, &rival, earliest));
            if earliest == Earliest::Start && holds::has_inner_race(&footprint, &rival) {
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
        let Meeting { trial, footprint_ahead: Some(footprint) } = self.meeting(single, pair.ids)? else {
            return Ok(none("the second does not succeed before the first"));
        };
        if footprint.writes().is_empty() && self.model.usage(pair.ids[1]).may_pass_for_logging() {
            return Ok(none("the second shows no write before the first"));
        }
        let rival = self.model.usage(pair.ids[0]);
        let mut drafts = held(&Arc::new(Self::reversed(&trial)), holds::against(&footprint, &rival, Earliest::Start));
        if holds::has_inner_race(&footprint, &rival) {
            drafts.add(Tier::Later, &Arc::new(trial), TIMINGS_OF_COMMITS.map(Form::Timing));
        }
        Ok(drafts)
    }

    /// The likeliest races of a request with itself on a second object.
    pub(super) fn races_on_second_object(&self, single: &Trial) -> Result<Drafts, String> {
        let mut drafts = none("the test makes no such object");
        for mut trial in self.model.with_second_object(single) {
            let run = self.trace(&trial)?;
            flows::take_fallbacks(&mut trial.requests, &run);
            let is_made = trial.before.get(single.before.len()).is_none_or(|id| is_confirmed(&run, *id));
            let sent = |id| trial.request(id).map(|request| (plain(&request.path), plain(&request.body)));
            if is_made && is_confirmed(&run, trial.tried[0]) && sent(trial.tried[0]) != sent(trial.tried[1]) {
                let footprint = Footprint::of(&run, Part::Tried(0), trial.tried[0]);
                let (trial, usage) = (Arc::new(trial), self.model.usage_in(&footprint));
                drafts.add(Tier::Likely, &trial, holds::against(&footprint, &usage, Earliest::Start).likely);
                drafts.add(Tier::Likely, &trial, (!usage.is_precise()).then_some(Form::Timing(0)));
                drafts.why_none = None;
                break;
            }
        }
        Ok(drafts)
    }

    /// Sends as little before the two as lets each of them succeed when it comes first.
    fn meeting(&self, single: &Trial, ids: [u32; 2]) -> Result<Meeting, String> {
        let shortest = self.model.with_rival(single, ids[1]);
        if !self.model.uses_response(ids) {
            for trial in [shortest.clone(), self.model.with_prepared_rival(single, ids[1])] {
                let ahead = self.trace(&Self::reversed(&trial))?;
                if self.succeeds(&ahead, ids[1]) && self.succeeds(&*self.trace(&trial)?, ids[0]) {
                    return Ok(Meeting { trial, footprint_ahead: Some(Footprint::of(&ahead, Part::Tried(0), ids[1])) });
                }
            }
            let ahead = self.trace(&Self::reversed(&shortest))?;
            if self.may_succeed(&ahead, ids[1]) && self.may_succeed(&*self.trace(&shortest)?, ids[0]) {
                let footprint_ahead = Some(Footprint::of(&ahead, Part::Tried(0), ids[1]));
                return Ok(Meeting { trial: shortest, footprint_ahead });
            }
        }
        Ok(Meeting { trial: shortest, footprint_ahead: None })
    }

    /// The status alone decides for a request whose write the run may not show.
    fn may_succeed(&self, run: &ScriptRun, id: u32) -> bool {
        self.succeeds(run, id) || is_confirmed(run, id) && self.model.usage(id).may_pass_for_logging()
    }

    /// A refusal may have a good status. Then it does not write what the request otherwise writes.
    fn succeeds(&self, run: &ScriptRun, id: u32) -> bool {
        let must_write = self.model.step(id).changes && !self.model.usage(id).writes.is_empty();
        let usage = self.model.usage_in(&Footprint::of(run, Part::Tried(0), id));
        is_confirmed(run, id) && !(must_write && usage.writes.is_empty())
    }

    /// That of the first tried request; empty if it is refused, and should not be.
    pub(super) fn footprint(&self, trial: &Trial) -> Result<Footprint, String> {
        let (run, id) = (self.trace(trial)?, trial.tried[0]);
        Ok(if trial.tries_refusal || is_confirmed(&run, id) {
            Footprint::of(&run, Part::Tried(0), id)
        } else {
            Footprint::default()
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

/// No trials, since the two cannot race.
fn none(why: &str) -> Drafts {
    Drafts { why_none: Some(Reason::new(Weight::Harmless, why)), ..Drafts::default() }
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
