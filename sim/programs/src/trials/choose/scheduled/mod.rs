//! Builds the trials of scheduled jobs: work that a host starts by its own timer, seconds or hours after a request has left it work.
//!
//! One run shows which resources timers use. Hours then pass after each target that writes one of them, and `jobs` finds the jobs.
//! Each job is tried once, after the first request that gives it work:
//!
//! * **Its peer.** The job is held before it claims its work, until another host has checked for that work too. Its own next run
//!   is a peer if that comes within half a minute. A job that may hold a lease waits only for seconds.
//! * **A request** that conflicts with the job is sent while the job is held. An expired login is repeated first.
//! * **Its host is killed** before its first effect, and after each.
//!
//! A job that its request waits for already gets the last two as background work. A job that has the same effects at every run only
//! races with requests, since no count of its effects is the right one.

mod jobs;

use std::{collections::BTreeSet, sync::Arc};

use dacapo_harness::{
    Harm, Trigger,
    plans::plan::{Aim, Hold, Piece, ScheduledJob, Trial},
};

use self::jobs::Job;
use super::{
    analysis::{Analyser, Analysis},
    conflicts::Usage,
    crashes::{self, AllowedFaults},
    holds::{self, Earliest},
    order::{Drafts, Form, Tier},
};
use crate::{
    script::{ANSWER, AccessKind, HOURS_US, Part, REST_US, Script, ScriptRun, SendMode, baseline},
    trials::{compare::Rules, judge::scheduled::repeated_call},
};

/// Up to `FEW_TARGETS`, hours pass after every target, since a request may set a timer in memory. Never after more than `TARGETS_MAX`.
const FEW_TARGETS: usize = 4;
const TARGETS_MAX: usize = 16;

/// The limits for each job: its rival requests, the holds for each of those and for its peer, and its kills.
const RIVALS_MAX: usize = 3;
const HOLDS_MAX: usize = 2;
const KILLS_MAX: usize = 8;

/// How long a job is held for its own next run, and the limit if it may hold a lease. Any hold adds 2 s.
const OVERLAP_US: u64 = 30_000_000;
const LEASED_US: u64 = 2_000_000;

/// A job's name lists at most this many of its effects.
const NAMED_EFFECTS_MAX: usize = 3;

impl Analyser {
    /// Returns the trials of jobs, and the reasons why any baselines have failed.
    pub(super) fn trials_of_jobs(&self, analyses: &[&Analysis], allowed: &AllowedFaults) -> (Drafts, Vec<String>) {
        let (mut drafts, mut failures, mut known) = (Drafts::default(), Vec::new(), BTreeSet::new());
        for analysis in drafts.at_most(TARGETS_MAX, self.feeding_timers(analyses)) {
            failures.extend(self.add_jobs_after(analysis, allowed, &mut known, &mut drafts).err());
        }
        (drafts, failures)
    }

    /// The targets that may leave work for a timer.
    fn feeding_timers<'a>(&self, analyses: &[&'a Analysis]) -> Vec<&'a Analysis> {
        // With many targets, one run after the latest of them shows what timers use. Without that run, all may leave work.
        let latest = analyses.iter().max_by_key(|analysis| analysis.trial.before.len());
        let run = latest.filter(|_| analyses.len() > FEW_TARGETS).and_then(|it| self.trace_timers(&it.trial).ok());
        let Some(run) = run else { return analyses.to_vec() };
        let mut timers = Usage::default();
        for access in jobs::late(&run) {
            timers.add(Usage::of_access(access));
        }
        let feeds = |analysis: &&Analysis| {
            let written = Usage { writes: self.model.usage_in(&analysis.access_set).writes, ..Usage::default() };
            written.conflicts_with(&timers) || self.model.step(analysis.trial.tried[0]).must_not_wait
        };
        analyses.iter().copied().filter(feeds).collect()
    }

    /// Adds the trials of the jobs that follow one target. `known` has the effects of the jobs that already have trials.
    fn add_jobs_after(
        &self,
        analysis: &Analysis,
        allowed: &AllowedFaults,
        known: &mut BTreeSet<Vec<String>>,
        drafts: &mut Drafts,
    ) -> Result<(), String> {
        let run = self.trace_timers(&analysis.trial)?;
        // A call that a job has made twice, although nothing went wrong.
        let repeat = repeated_call(&run, &Rules::of(&analysis.trial, &self.runs.test.ignored));
        // The last leap of time is cut short when the hours end, so no trial would find a job there again.
        for job in jobs::of(&run).into_iter().filter(|job| job.ends_us() < HOURS_US - REST_US) {
            let accesses = &job.access_set.accesses;
            let repeats = repeat.as_ref().is_some_and(|repeat| accesses.iter().any(|it| it.step == repeat.access.step));
            if repeats {
                // The baseline is already wrong. The shortest hold shows that, and nothing else can be compared with it.
                drafts.add(Tier::Likely, &job.trial(&analysis.trial, 0), accesses[0].step.clone().map(Hold::of));
                return Ok(());
            }
            if !known.insert(job.effects()) {
                continue;
            }
            let mut background = analysis.access_set.accesses.iter().filter(|it| it.late_us.is_some());
            // The request waits for this job, which is thus tried as its background work.
            let is_awaited = background.any(|it| !it.writes.is_empty() && job.effects().contains(&it.name));
            if !job.is_periodic {
                job.add_peer(&analysis.trial, drafts);
            }
            if !is_awaited {
                self.add_rivals(&analysis.trial, &job, drafts)?;
            }
            if !is_awaited && !job.is_periodic {
                job.add_kills(&analysis.trial, &run, allowed, drafts);
            }
        }
        Ok(())
    }

    /// The rivals are the test's next changes, one of each route, and a copy of the request that has left the work.
    fn add_rivals(&self, single: &Trial, job: &Job, drafts: &mut Drafts) -> Result<(), String> {
        let (model, id, mut routes) = (&self.model, single.tried[0], BTreeSet::new());
        let mut rivals: Vec<u32> = single.after.iter().copied().chain([id]).collect();
        rivals.retain(|rival| {
            model.step(*rival).changes
                && model.sources_between([id, *rival]).is_some()
                && !job.holds_for(&model.usage(*rival)).is_empty()
                && routes.insert(&model.step(*rival).route)
        });
        let written = Usage::of(&job.access_set).writes;
        // Those that write what the job writes come first.
        rivals.sort_by_key(|rival| model.usage(*rival).writes.is_disjoint(&written));
        for rival in drafts.at_most(RIVALS_MAX, rivals) {
            let race = model.with_rival(single, rival);
            // What the rival needs is sent first, and may move the job's steps.
            let moved = jobs::of(&*self.trace_timers(&race)?).into_iter().find(|it| it.effects() == job.effects());
            let Some(moved) = moved else {
                drafts.omitted_count += 1;
                continue;
            };
            let mut holds = moved.holds_for(&model.usage(rival));
            holds.truncate(HOLDS_MAX);
            let Some(first) = holds.first() else { continue };
            let race = self.with_valid_login(moved.trial(&race, 0), first)?;
            drafts.add(Tier::Likely, &race, holds);
        }
        Ok(())
    }

    /// Returns `race` with the rival's login repeated, if only then does the rival get the response that it got in the test.
    fn with_valid_login(&self, race: Arc<Trial>, hold: &Hold) -> Result<Arc<Trial>, String> {
        let is_served = |trial: &Trial| {
            let mut aimed = trial.clone();
            aimed.aim = Some(Aim::Hold(hold.clone()));
            let run = self.play(&aimed, SendMode::BeforeWork)?;
            Ok::<_, String>(run.of(Part::Tried(1)).all(|rival| self.model.step(rival.id).is_like(&rival.answer)))
        };
        // Collects the requests from which the rival's headers take their values, directly or not, as `log_ins` to repeat.
        let (mut renewed, mut wanted) = (Trial::clone(&race), vec![race.tried[1]]);
        while let Some(id) = wanted.pop() {
            for piece in self.model.request(id).headers.iter().flat_map(|(_, value)| value) {
                // A cookie comes of its first page and of the login. Other responses only renew it.
                if let Piece::Flow { from, .. } = piece {
                    wanted.extend(from.iter().rev().take(2).filter(|source| renewed.log_ins.insert(**source)));
                }
            }
        }
        let helps = renewed.log_ins != race.log_ins && !is_served(&race)? && is_served(&renewed)?;
        Ok(if helps { Arc::new(renewed) } else { race })
    }

    fn trace_timers(&self, trial: &Trial) -> Result<Arc<ScriptRun>, String> {
        let mut prefix = trial.clone();
        prefix.tried.truncate(1);
        prefix.look.clear();
        prefix.after.clear();
        prefix.tidy();
        self.runs.play_once(&baseline(&self.blank, &prefix), Script::for_timers(&prefix))
    }
}

impl Job {
    /// Returns a trial that waits for this job. It drops the test's later requests, which would come hours too late.
    fn trial(&self, trial: &Trial, hold_us: u64) -> Arc<Trial> {
        let (mut trial, mut job, mut effects) = (trial.clone(), ScheduledJob::default(), self.effects());
        effects.truncate(NAMED_EFFECTS_MAX);
        let host = self.host.as_str();
        job.name = format!("{} ({})", host.strip_suffix("-0").unwrap_or(host), effects.join(", "));
        (job.due_us, job.hold_us) = (self.ends_us(), hold_us);
        trial.job = Some(job);
        trial.after.clear();
        trial.tidy();
        Arc::new(trial)
    }

    /// The holds of this job for a rival. Holding its first step is omitted, since that equals a baseline order.
    fn holds_for(&self, rival: &Usage) -> Vec<Hold> {
        let holds = holds::against(&self.access_set, rival, Earliest::Response);
        let all = holds.likely.into_iter().chain(holds.later);
        all.filter(|hold| hold.start_of_work.as_ref() != Some(&hold.step)).collect()
    }

    fn add_peer(&self, single: &Trial, drafts: &mut Drafts) {
        let Some(next_us) = self.peer_us.or(self.next_poll_us) else { return };
        let accesses = &self.access_set.accesses;
        // The job claims its work by its first lasting write.
        let claim = accesses.iter().position(|it| it.has_lasting_effect() && !it.is_call_to_provider());
        let mut holds = self.holds_for(&Usage::of(&self.access_set));
        let position = |hold: &Hold| accesses.iter().position(|it| it.step.as_ref() == Some(&hold.step));
        // A call that is held for long times out, and a held commit keeps its locks. So writes come first.
        holds.sort_by_key(|hold| {
            position(hold).map(|at| (accesses[at].is_call_to_provider(), accesses[at].kind == AccessKind::Commit, at))
        });
        let is_call = |hold: &Hold| position(hold).is_some_and(|at| accesses[at].is_call_to_provider());
        // Calls are held only if nothing else can be.
        holds.truncate(holds.iter().filter(|hold| !is_call(hold)).count().clamp(1, HOLDS_MAX));
        for hold in holds {
            let is_after_claim = claim.is_some_and(|claim| position(&hold) > Some(claim));
            let hold_us = if self.may_have_lease || is_after_claim {
                next_us.min(LEASED_US)
            } else {
                self.peer_us.unwrap_or_default().max(OVERLAP_US)
            };
            drafts.add(Tier::Likely, &self.trial(single, hold_us), [hold]);
        }
    }

    fn add_kills(&self, single: &Trial, run: &ScriptRun, allowed: &AllowedFaults, drafts: &mut Drafts) {
        // A *moment* is a point of the run at which a crash can strike. They are renumbered to begin with the job's first.
        let mut access_set = self.access_set.clone();
        let moments = || self.access_set.accesses.iter().map(|access| access.moment);
        let (Some(first), Some(last)) = (moments().min(), moments().max()) else { return };
        for access in &mut access_set.accesses {
            access.moment -= first;
        }
        let own = &run.moments[first..run.moments.len().min(last + 1)];
        let all = crashes::of(&self.host, own, &access_set, allowed);
        let kills = all.likely.into_iter().chain(all.later).filter(|crash| {
            matches!(&crash.what, Harm::Crash { host, .. } if *host == self.host)
                && matches!(&crash.trigger, Trigger::On { point, .. } if point != ANSWER)
        });
        let kills = drafts.at_most(KILLS_MAX, kills.collect());
        drafts.add(Tier::Likely, &self.trial(single, 0), kills.into_iter().map(Form::Crash));
    }
}
