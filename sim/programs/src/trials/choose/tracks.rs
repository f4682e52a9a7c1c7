//! Gives trials their seeds. A seed depends on nothing but the test, the programs and the faults.
//!
//! 1. The first seeds are each target's likeliest race with its copy, which finds the most bugs. If a target's baseline fails, its
//!    seed goes to one more timing of another target.
//! 2. Then the routes take turns. Each has a *track*: its trials, the likeliest first (`order`), and then its circumstances.
//!    A route whose track has ended leaves its turn empty, so some numbers are not seeds. In return, the seeds of one route are
//!    known without the baselines of any other, and a campaign can begin with any route. A *round* is one turn of each route.
//! 3. The last track is that of the whole application: scheduled jobs, and the remaining circumstances.
//!
//! A baseline is run only when the next trial of a track needs it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use dacapo_harness::{
    plans::plan::Trial,
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    Rivalry, Suite,
    analysis::Analysis,
    claims::Rival,
    lock,
    order::{Draft, Drafts, Form, Queue, Tier},
    races,
    reads::ReadPair,
    siblings::SIBLINGS_MAX,
    targets::Target,
    users::Users,
};
use crate::trials::{
    circumstances::{self, TestFacts},
    learn::TestModel,
};

/// All trials but the first race of each target.
pub(super) struct Tracks {
    /// In the order of their turns.
    pub(super) of_routes: Vec<Track>,
    of_application: Track,
    /// The most trials that have seeds so far in any route's track.
    rounds: AtomicUsize,
}

#[derive(Default)]
pub(super) struct Track {
    pub(super) route: String,
    /// The positions of the route's targets.
    pub(super) targets: Vec<usize>,
    pub(super) numbered: Mutex<Vec<Draft>>,
    /// This mutex stays locked while baselines run, unlike that of `numbered` (the trials that have seeds).
    pub(super) backlog: Mutex<Backlog>,
}

/// The trials of a track that have no seed yet.
#[derive(Default)]
pub(super) struct Backlog {
    pub(super) queue: Queue<Entry>,
    /// The next batch is added to the queue whenever that is empty.
    pub(super) batches: VecDeque<Batch>,
    pub(super) beyond_limits: usize,
    /// For each analysed rival, the reason to report if it gets no trial.
    pub(super) analysed: Vec<(Rival, Reason)>,
    /// Why baselines with rivals have failed.
    pub(super) failures: Vec<String>,
}

pub(super) enum Entry {
    Ready(Draft),
    Unanalysed(Rivalry),
}

/// Trials that are chosen together.
pub(super) enum Batch {
    Targets,
    Reads(Vec<ReadPair>),
    /// Holds the id of the refused request.
    Refusal(u32),
    Jobs,
    Circumstances,
}

/// What a number stands for.
enum Slot {
    /// Holds the position of the target.
    FirstRace(usize),
    Later(Box<Draft>),
    Empty,
    BeyondTheLast,
}

impl Tracks {
    pub(super) fn of(model: &TestModel, targets: &[Target]) -> Self {
        let mut tracks = Self { of_routes: Vec::new(), of_application: Track::default(), rounds: 0.into() };
        for (position, target) in targets.iter().enumerate() {
            let track = tracks.entry(&model.step(target.requests[0]).route);
            track.targets.push(position);
            lock(&track.backlog).batches = [Batch::Targets].into();
        }
        for candidates in model.pairs_of_reads() {
            let track = tracks.entry(&model.step(candidates[0].id).route);
            lock(&track.backlog).batches.push_back(Batch::Reads(candidates));
        }
        for alike in model.writing_refusals() {
            let track = tracks.entry(&model.step(alike[0]).route);
            lock(&track.backlog).batches.push_back(Batch::Refusal(alike[0]));
        }
        lock(&tracks.of_application.backlog).batches = [Batch::Jobs, Batch::Circumstances].into();
        tracks
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Track> {
        self.of_routes.iter().chain([&self.of_application])
    }

    fn entry(&mut self, route: &str) -> &mut Track {
        let position = self.of_routes.iter().position(|track| track.route == route).unwrap_or_else(|| {
            self.of_routes.push(Track { route: route.to_owned(), ..Track::default() });
            self.of_routes.len() - 1
        });
        &mut self.of_routes[position]
    }

    /// How many turns the routes have, the empty ones included.
    fn turns(&self) -> usize {
        self.rounds.load(Ordering::SeqCst) * self.of_routes.len()
    }
}

impl Suite {
    /// The seeds from this number on, in ascending order. Computing the next one may require simulated runs.
    pub fn seeds_from(&self, first: u64) -> impl Iterator<Item = u64> {
        let slots = (first..u64::MAX).map(|number| (number, self.slot(number)));
        let slots = slots.take_while(|(_, slot)| !matches!(slot, Slot::BeyondTheLast));
        slots.filter(|(_, slot)| !matches!(slot, Slot::Empty)).map(|(seed, _)| seed)
    }

    /// Whether there is a trial with this seed. Finding out may require simulated runs.
    pub fn has(&self, seed: u64) -> bool {
        matches!(self.slot(seed), Slot::FirstRace(_) | Slot::Later(_))
    }

    /// Whether it has no trial at all.
    pub fn is_empty(&self) -> bool {
        self.seeds_from(1).next().is_none()
    }

    /// How many trials there are, once that is known.
    pub fn count(&self) -> Option<u64> {
        let mut all = self.targets.len();
        for track in self.tracks.all() {
            let backlog = lock(&track.backlog);
            if !backlog.batches.is_empty() || backlog.queue.items().any(|it| matches!(it, Entry::Unanalysed(_))) {
                return None;
            }
            all += lock(&track.numbered).len() + backlog.queue.items().count();
        }
        Some(all as u64)
    }

    pub(super) fn draft(&self, seed: u64) -> Result<Draft, String> {
        match self.slot(seed) {
            Slot::FirstRace(position) => self.first_race(position),
            Slot::Later(draft) => Ok(*draft),
            Slot::Empty | Slot::BeyondTheLast => Err(format!(
                "the test has no trial {seed}; use a number that a campaign has printed for the same code and flags"
            )),
        }
    }

    /// The seed that the track at this position has in a round.
    pub(super) fn seed_in(&self, track: usize, round: usize) -> u64 {
        (self.targets.len() + round * self.tracks.of_routes.len() + track + 1) as u64
    }

    /// The trial that the track at this position has in a round.
    pub(super) fn draft_in(&self, track: usize, round: usize) -> Option<Draft> {
        self.nth_draft(&self.tracks.of_routes[track], round)
    }

    /// The trials of all tracks that have their seeds so far.
    pub(super) fn numbered(&self) -> BTreeMap<u64, Draft> {
        let mut all = BTreeMap::new();
        for (position, track) in self.tracks.of_routes.iter().enumerate() {
            all.extend((0..).map(|round| self.seed_in(position, round)).zip(lock(&track.numbered).clone()));
        }
        let first = (self.targets.len() + self.tracks.turns() + 1) as u64;
        all.extend((first..).zip(lock(&self.tracks.of_application.numbered).clone()));
        all
    }

    fn slot(&self, number: u64) -> Slot {
        let Some(index) = usize::try_from(number).ok().and_then(|it| it.checked_sub(1)) else {
            return Slot::BeyondTheLast;
        };
        let Some(turn) = index.checked_sub(self.targets.len()) else { return Slot::FirstRace(index) };
        let tracks = self.tracks.of_routes.len();
        if let Some(round) = turn.checked_div(tracks) {
            if let Some(draft) = self.draft_in(turn % tracks, round) {
                return Slot::Later(draft.into());
            }
            // A round belongs to the routes as long as any of them has a trial in it.
            if turn < self.tracks.turns() || (0..tracks).any(|other| self.draft_in(other, round).is_some()) {
                return Slot::Empty;
            }
        }
        let draft = self.nth_draft(&self.tracks.of_application, turn - self.tracks.turns());
        draft.map_or(Slot::BeyondTheLast, |draft| Slot::Later(draft.into()))
    }

    fn first_race(&self, position: usize) -> Result<Draft, String> {
        match self.analysis(position) {
            Ok(analysis) => Ok(self.races_with_copy(analysis).take_first().expect("each request races with its copy")),
            Err(why) => {
                let other = self.all_analyses().next().ok_or(why)?;
                Ok(Draft { trial: races::twice(&other.trial), form: Form::Timing(position % Trial::SCHEDULES) })
            }
        }
    }

    /// Returns the `nth` trial of a track. All earlier trials of the track get their seeds too.
    fn nth_draft(&self, track: &Track, nth: usize) -> Option<Draft> {
        // `known` is asked again once the backlog is locked, since another thread may have added the trial meanwhile.
        let known = || lock(&track.numbered).get(nth).cloned();
        if known().is_none() {
            let mut backlog = lock(&track.backlog);
            while known().is_none() {
                let next = self.take_next(track, &mut backlog)?;
                let mut numbered = lock(&track.numbered);
                numbered.push(next);
                let is_of_application = std::ptr::eq(track, &raw const self.tracks.of_application);
                if !is_of_application {
                    self.tracks.rounds.fetch_max(numbered.len(), Ordering::SeqCst);
                }
            }
        }
        known()
    }

    fn take_next(&self, track: &Track, backlog: &mut Backlog) -> Option<Draft> {
        loop {
            match backlog.queue.pop() {
                Some(Entry::Ready(draft)) => return Some(draft),
                Some(Entry::Unanalysed(rivalry)) => {
                    let (rival, drafts) = (rivalry.rival(), self.drafts_of_rivalry(rivalry));
                    backlog.record_analysis(rival, &drafts);
                    match drafts {
                        Ok(drafts) => backlog.enqueue(drafts),
                        Err(why) => backlog.failures.push(why),
                    }
                }
                None => match backlog.batches.pop_front()? {
                    Batch::Targets => self.add_targets(track, backlog),
                    Batch::Reads(candidates) => self.add_reads(&candidates, backlog),
                    Batch::Refusal(id) => self.add_refusal(id, backlog),
                    Batch::Jobs => self.add_jobs(backlog),
                    Batch::Circumstances => self.add_remaining_circumstances(backlog),
                },
            }
        }
    }

    fn add_targets(&self, Track { route, targets, .. }: &Track, backlog: &mut Backlog) {
        let model = &self.analyser.model;
        let (users, mut analyses, mut last) = (Users::of(model), Vec::new(), Vec::new());
        for &position in targets {
            let Ok(analysis) = self.analysis(position) else { continue };
            analyses.push(analysis);
            let (id, mut copies) = (analysis.trial.tried[0], self.races_with_copy(analysis));
            // The first race already has one of the first seeds.
            copies.take_first();
            // `untested` holds the reason why the trials of this target can show only little.
            if analysis.trial.untested.is_some() {
                // A race can still create something twice, or end a program.
                last.extend(copies.into_all());
                continue;
            }
            backlog.enqueue(self.drafts_without_rival(analysis));
            backlog.enqueue(copies);
            let variants = model.variants(&self.targets[position], id).into_iter().map(Rivalry::CopyOfVariant);
            backlog.add_rivalries([Rivalry::SecondObject(id)].into_iter().chain(variants));
            if !users.others(id).is_empty() {
                backlog.add_rivalries([Rivalry::OtherUser(id)]);
            }
        }
        if analyses.iter().any(|analysis| analysis.trial.untested.is_none()) {
            let deliveries = self.webhooks.deliveries.iter().filter(|it| model.step(it.ids[0]).route == *route);
            backlog.add_rivalries(deliveries.cloned().map(Rivalry::Webhook));
            backlog.add_rivalries(self.rivalries_of(route));
            self.add_siblings(targets, backlog);
        }
        let facts = TestFacts { model, allowed: &self.allowed, analyses };
        last.extend(circumstances::of_route(&facts, route, self.is_narrowed).into_iter().map(Draft::from));
        backlog.append(last);
    }

    fn add_siblings(&self, targets: &[usize], backlog: &mut Backlog) {
        let mut tested = Vec::new();
        for &position in targets {
            let Some(analysis) = self.analysis(position).ok().filter(|it| it.trial.untested.is_none()) else {
                continue;
            };
            tested.push((position, analysis));
            match self.why_not_raced(analysis) {
                Ok(None) => {}
                Ok(Some(reason)) => backlog.analysed.push((Rival::Missing(analysis.trial.tried[0]), reason)),
                Err(why) => backlog.failures.push(why),
            }
        }
        for (nth, siblings) in self.siblings(&tested).into_iter().enumerate() {
            let (tier, rivalry) = (siblings.tier, Rivalry::Sibling(siblings));
            if nth < SIBLINGS_MAX {
                backlog.queue.add(tier, [Entry::Unanalysed(rivalry)]);
            } else if let Some(rival) = rivalry.rival() {
                let why = format!("only {SIBLINGS_MAX} pairs of different requests are raced for one route");
                backlog.analysed.push((rival, Reason::new(Weight::Named, why)));
            }
        }
    }

    fn add_reads(&self, candidates: &[ReadPair], backlog: &mut Backlog) {
        let drafts = self.analyser.races_of_reads(candidates);
        let has_trials = drafts.as_ref().is_ok_and(|it| it.why_none.is_none());
        if !has_trials {
            backlog.record_analysis(Some(Rival::OtherRead(candidates[0].id)), &drafts);
        }
        match drafts {
            Ok(drafts) => backlog.append(drafts.into_all()),
            Err(why) => backlog.failures.push(why),
        }
    }

    fn add_refusal(&self, id: u32, backlog: &mut Backlog) {
        let drafts = self.analyser.races_of_refusal(id);
        backlog.record_analysis(Some(Rival::Copy(id)), &drafts);
        match drafts {
            Ok(drafts) => backlog.enqueue(drafts),
            Err(why) => backlog.failures.push(why),
        }
    }

    fn add_jobs(&self, backlog: &mut Backlog) {
        let analyses: Vec<&Analysis> = self.all_analyses().collect();
        let (drafts, failures) = self.analyser.trials_of_jobs(&analyses, &self.allowed);
        backlog.beyond_limits += drafts.omitted_count;
        backlog.failures.extend(failures);
        backlog.append(drafts.into_all());
    }

    /// Adds the circumstances that no route's track has. A route gets each once for its successes, and once for its refusals.
    fn add_remaining_circumstances(&self, backlog: &mut Backlog) {
        let model = &self.analyser.model;
        let kind = |Draft { trial, form }: &Draft| {
            let Form::Circumstance { circumstance, .. } = form else { return None };
            let is_refusal = trial.tried.iter().any(|id| model.has_step(*id) && model.step(*id).status >= 400);
            Some((circumstance.property().name(), trial.route.clone(), is_refusal))
        };
        let taken: BTreeSet<_> = self.numbered().values().map(kind).collect();
        let facts = TestFacts { model, allowed: &self.allowed, analyses: self.all_analyses().collect() };
        let all = circumstances::choose(&facts, self.is_narrowed).into_iter().map(Draft::from);
        backlog.append(all.filter(|draft| !taken.contains(&kind(draft))));
    }

    fn all_analyses(&self) -> impl Iterator<Item = &Analysis> {
        (0..self.targets.len()).filter_map(|position| self.analysis(position).ok())
    }
}

impl Backlog {
    /// Whether the trials of its targets are still to be chosen.
    pub(super) fn awaits_targets(&self) -> bool {
        matches!(self.batches.front(), Some(Batch::Targets))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.queue.items().next().is_none()
    }

    fn enqueue(&mut self, drafts: Drafts) {
        self.beyond_limits += drafts.omitted_count;
        for (tier, list) in drafts.lists {
            self.queue.add(tier, list.into_iter().map(Entry::Ready));
        }
    }

    fn add_rivalries(&mut self, rivalries: impl IntoIterator<Item = Rivalry>) {
        self.queue.add(Tier::Likely, rivalries.into_iter().map(Entry::Unanalysed));
    }

    fn append(&mut self, drafts: impl IntoIterator<Item = Draft>) {
        self.queue.add(Tier::Last, drafts.into_iter().map(Entry::Ready));
    }
}
