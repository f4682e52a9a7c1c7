//! Chooses the trials of a test, and their order.
//!
//! An *access set* is what a request and its background work read and write in a baseline. The changing requests with the same
//! route and access set form a *target* (`targets`), of which one request is tried. Each target gets these trials:
//!
//! | trial | what is done | module |
//! |---|---|---|
//! | hold | one step waits while a rival is served; the first write and the commit come first, also in background work | `holds` |
//! | | the rival is its copy | `races` |
//! | | or a change, a refused request or a writing read that conflicts with it; each is held for the other | `pairs` |
//! | | or a different request of its route, from any case, on the same object | `siblings` |
//! | | or the repetition of an earlier request that it needs | `repetition` |
//! | | or the same request on a second object | `second_object` |
//! | | or the same request as another user | `users` |
//! | | or nobody, so that its own job or webhook overtakes it | `holds` |
//! | | on a connection that the rival shares, an earlier reply waits instead | `replies` |
//! | timing | it starts together with its copy or the next change; in few ways if the access set is precise | `races` |
//! | provider | each call gets a 503, silence, and a slow reply with the copy meanwhile | `providers` |
//! | crash | a kill, reset or power cut, until its jobs end; of kills that leave the same state, only one | `crashes`, `equivalence` |
//! | job | a scheduled job for which it leaves work is held for its peer or a request, and killed | `scheduled` |
//! | webhook | it comes twice, and swapped with the next | `webhooks` |
//!
//! Besides, two reads of one route race with each other (`reads`), and a refused request that writes with its copy (`refusals`).
//!
//! A trial belongs to the route whose work is held or hit. Earlier jobs end before it begins (`analysis`). A target whose effect no
//! read, row or call shows is *untested*, and only races with its copy. The faults that a campaign leaves out are left out of
//! crashes and providers; the other trials need none.
//!
//! `tracks` gives the trials their seeds, and `priority` orders the seeds so that changed routes come first.
//!
//! Every kind of trial has a limit for each target or route, so their number is linear in the test. [`Suite::left_out`] lists
//! the trials beyond those limits, and [`Suite::claims`] says what has become of each request and rival.

mod accounting;
pub(super) mod analysis;
mod claims;
mod conflicts;
pub(super) mod crashes;
mod equivalence;
mod estimate;
mod extent;
mod holds;
mod likeness;
mod order;
mod pairs;
mod priority;
mod providers;
mod races;
mod reads;
mod refusals;
mod repetition;
mod replies;
mod scheduled;
mod second_object;
mod siblings;
pub(super) mod slice;
pub(super) mod targets;
mod tracks;
mod users;
mod web_tokens;
mod webhooks;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use dacapo_harness::{
    Family, Plan, Profile,
    basics::cast,
    plans::plan::{Aim, Trial},
};
use dacapo_picture::words::count;

use self::{
    analysis::{Analyser, Analysis},
    claims::SentRequests,
    crashes::AllowedFaults,
    estimate::{Size, TIMED_MODES},
    order::{Draft, Drafts, Form, Tier},
    pairs::{DISTANCE_MAX, Pair, Pairs},
    races::TIMINGS_OF_THREADS,
    siblings::Siblings,
    targets::Target,
    tracks::Tracks,
    webhooks::{Delivery, EVENTS_OF_ROUTE_MAX, Webhooks},
};
use super::{
    Test,
    changes::Memory,
    learn::{TestModel, listed},
    record::{
        Remarks,
        cases::{Checker, KeptRequests},
        har,
    },
    runs::Runs,
};
use crate::{
    observe::protocols::secrets,
    script::{Answer, blank, races_two_reads, request},
};

/// The maximum number of crashes of one request. Those that are left out are the least likely.
const CRASHES_MAX: usize = 200;

/// At most this many calls of one request to providers are made to fail.
const CALLS_MAX: usize = 20;

/// The maximum number of holds of one request without a rival.
const LONE_HOLDS_MAX: usize = 8;

/// A test that was recorded and replayed.
#[doc(hidden)]
pub struct Suite {
    analyser: Analyser,
    allowed: AllowedFaults,
    /// The campaign is calm, or names its faults.
    is_narrowed: bool,
    targets: Vec<Target>,
    sent: SentRequests,
    /// The routes of a test client that the service does not repeat, each with the reason.
    lost_routes: BTreeMap<String, String>,
    /// One for each target, by its index. Each is computed on first use.
    analyses: Vec<OnceLock<Result<Analysis, String>>>,
    pairs: Pairs,
    webhooks: Webhooks,
    tracks: Tracks,
    /// How its routes have changed since the last campaign, if that information was loaded.
    memory: OnceLock<Memory>,
}

/// A group of races with a rival, whose trials are known only after further baselines. Numbers are ids of requests.
enum Rivalry {
    EarlierIsHeld(Pair),
    LaterIsHeld(Pair),
    Repetition([u32; 2]),
    Sibling(Siblings),
    SecondObject(u32),
    OtherUser(u32),
    CopyOfVariant(u32),
    Webhook(Delivery),
}

impl Suite {
    /// Records the test and learns from it. `change` gives all plans their settings; `print` gets labels and lines for people, and
    /// `save` a new recording as HAR.
    pub fn learn(
        runs: Arc<Runs>,
        scenario: &str,
        profile: &Profile,
        change: &dyn Fn(&mut Plan),
        print: &dyn Fn(&str, &str),
        save: &dyn Fn(&str),
    ) -> Result<Self, String> {
        let is_named = profile.family_permille >= 1_000;
        let kinds: Vec<Family> =
            crashes::KINDS.into_iter().filter(|kind| profile.families.contains_key(kind)).collect();
        let mut blank = blank(scenario);
        blank.profile.insert_str(0, &profile.name);
        change(&mut blank);
        runs.set_stores(None);
        runs.progress.set_stage("preparing the programs and recording the test");
        runs.branches().expect_many_runs();
        let (mut exchanges, Remarks { notes, omitted }) = if let Some(file) = runs.test.har() {
            har::read(&file, &runs.hosts)?
        } else {
            let (mut exchanges, mut remarks) = runs.record(&blank)?;
            runs.precompile(&mut blank);
            Checker { runs: &runs, blank: &blank, print }.complete(&mut exchanges, &mut remarks.omitted)?;
            save(&har::write(&exchanges));
            (exchanges, remarks)
        };
        for note in notes.into_iter().chain(note_on(&runs.test)) {
            print("note", &note);
        }
        if is_named && kinds.len() < profile.families.len() {
            print("note", "of the faults that are named, trials have only crash-instance, reset and power-cut");
        }
        let checker = Checker { runs: &runs, blank: &blank, print };
        let mut sent = SentRequests::of(&mut exchanges, omitted);
        let KeptRequests { exchanges, lost_routes, read_elsewhere, dropped } = checker.keep(exchanges)?;
        sent.dropped = dropped;
        runs.progress.set_stage("replaying the test");
        let mut model = TestModel::of(exchanges, read_elsewhere, &runs, &mut blank)?;
        model.whole.demands_durability = is_named && kinds.contains(&Family::PowerCut);
        let webhooks = Webhooks::of(&model, &runs.test.webhooks)?;
        model.summary().iter().for_each(|(label, line)| print(label, line));
        webhooks.summary().iter().for_each(|line| print("webhooks", line));
        let providers = runs.hosts.iter().filter(|host| model.providers.contains(&host.service));
        let providers = providers.map(|host| host.name.clone()).collect();
        let (targets, _) = model.all_targets();
        Ok(Self {
            allowed: AllowedFaults { kinds, hosts: runs.hosts.clone(), providers },
            is_narrowed: is_named || profile.families.is_empty(),
            analyses: targets.iter().map(|_| OnceLock::new()).collect(),
            pairs: model.pairs(&targets),
            tracks: Tracks::of(&model, &targets),
            analyser: Analyser { runs, blank, model },
            targets,
            sent,
            lost_routes,
            webhooks,
            memory: OnceLock::new(),
        })
    }

    /// Returns labels and lines that say which runs have used snapshots.
    pub fn use_of_snapshots(&self) -> Vec<(&'static str, String)> {
        self.analyser.runs.branches().summary()
    }

    /// Whether its trials, or their choice, may rest on wrong branches.
    pub fn is_in_doubt(&self) -> bool {
        self.analyser.runs.branches().are_in_doubt()
    }

    /// Ends the processes of its snapshots, and removes their disks.
    pub fn end_snapshots(&self) {
        self.analyser.runs.branches().clear();
    }

    /// Guesses how many trials there are, and how long they take in one job. That takes the baselines of one target.
    pub fn estimate(&self) -> Option<(u64, Duration)> {
        let middle = self.targets.len().checked_sub(1)? / 2;
        let progress = &self.analyser.runs.progress;
        progress.set_stage("estimating the time");
        progress.take_times();
        let analysis = self.analysis(middle).ok()?;
        for mode in TIMED_MODES {
            self.analyser.play(&analysis.trial, mode).ok()?;
        }
        let mut sample = self.drafts_without_rival(analysis);
        sample.lists.extend(self.races_with_copy(analysis).lists);
        let size = Size::of(&sample, self.targets.len(), self.pairs.chosen.len());
        let mut times = progress.take_times();
        times.extend(self.analyser.runs.branches().time_of_start());
        Some((size.trials as u64, size.time(&times)?))
    }

    /// Lines for people about the trials that lie beyond a limit, as far as those are known, and about further noise.
    pub fn left_out(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut add = |number: usize, [one, many]: [&str; 2], why: &str| {
            lines.extend((number > 0).then(|| format!("{}; {why}", count(number as u64, one, many))));
        };
        add(
            self.webhooks.left_out,
            ["webhook", "webhooks"],
            &format!("only {EVENTS_OF_ROUTE_MAX} are tried for one route"),
        );
        let beyond_limits = self.tracks.all().map(|track| lock(&track.backlog).beyond_limits).sum();
        let why = "a request with very many statements gets only the trials that are likeliest to fail";
        add(beyond_limits, ["race or crash", "races and crashes"], why);
        let failures: Vec<String> = self.tracks.all().flat_map(|track| lock(&track.backlog).failures.clone()).collect();
        let why = format!("a baseline run has failed: {}", failures.first().map_or("", String::as_str));
        add(failures.len(), ["pair of requests", "pairs of requests"], &why);
        lines.extend(self.failed_targets().map(|(_, why)| why));
        if self.pairs.has_distant {
            lines.push(format!("races of requests that are more than {DISTANCE_MAX} writes apart"));
        }
        let noise = self.analyser.runs.trial_noise.noise().clone();
        lines.extend((!noise.is_empty()).then(|| format!("noise that only trials have shown: {}", listed(noise))));
        lines
    }

    /// Each route that is not a read, with the reason to report if it has had no trial.
    pub fn routes(&self) -> BTreeMap<&str, &str> {
        let model = &self.analyser.model;
        let steps = model.own_requests().filter(|id| !model.request(*id).is_read).map(|id| model.step(id));
        let mut steps: Vec<_> = steps.filter(|step| !Answer::is_detour(step.recorded)).collect();
        // Of a route's requests, the last counts. So one that changes something prevails, and then one that cannot be repeated.
        steps.sort_by_key(|step| (step.changes, step.unrepeatable.is_some()));
        let why = |changes| if changes { "its turn has not come" } else { "it never succeeds in the test" };
        let mut routes: BTreeMap<&str, &str> =
            steps.iter().map(|it| (it.route.as_str(), it.unrepeatable.as_deref().unwrap_or(why(it.changes)))).collect();
        for (position, _) in self.failed_targets() {
            routes.insert(&model.step(self.targets[position].requests[0]).route, claims::BASELINE_FAILS);
        }
        for (route, reason) in &self.lost_routes {
            if !steps.iter().any(|step| step.changes && step.route == *route) {
                routes.insert(route, reason);
            }
        }
        routes
    }

    /// The plan of a trial.
    pub fn plan(&self, seed: u64) -> Result<Plan, String> {
        let Analyser { runs, blank, model } = &self.analyser;
        let Draft { trial, form } = self.draft(seed)?;
        let mut plan = Plan { seed, ..blank.clone() };
        let mut trial = Trial::clone(&trial);
        match form {
            Form::Timing(nth) => {
                let linux = plan.details.linux.insert(trial.schedule(nth));
                if nth == 0 && races_two_reads(&trial) {
                    // Without any delay the two stay in step, and so meet wherever they wait.
                    linux.file_call_us = 0;
                }
                // Threads of one instance also share memory, and replicas only a database. So some timings use a single instance.
                let service = &trial.request(trial.tried[0]).expect("a trial has the requests that it sends").service;
                let instances = runs.hosts.iter().filter(|host| host.service == *service).count();
                trial.asks_one_instance |= instances > 1 && TIMINGS_OF_THREADS.contains(&nth);
            }
            Form::Aim(aim) => trial.aim = Some(aim),
            Form::Circumstance { circumstance, faults, lasting_us } => {
                trial.aim = Some(Aim::Circumstance(circumstance));
                trial.untested = trial.untested.or_else(|| self.why_untested(&trial.route));
                plan.mask.extend(faults.iter().map(|fault| (fault.family, 1)));
                plan.faults.extend(faults);
                plan.settings.duration_us = lasting_us.unwrap_or(plan.settings.duration_us);
            }
            Form::Crash(crash) => {
                plan.mask.insert(crash.family, 1);
                plan.faults.push(crash);
            }
        }
        if trial.tries_refusal {
            trial.untested = self.why_untested(&trial.route);
        }
        if matches!(trial.aim, Some(Aim::Hold(_))) {
            trial = self.analyser.with_passable_hold(&trial, self.analysis_of(trial.tried[0])).unwrap_or(trial);
        }
        trial.secrets = request::secrets_in(&trial.requests);
        trial.state_tables = model.state_tables(&trial);
        trial.doubtful_tables = model.doubtful_tables(&trial);
        plan.details.trial = Some(trial);
        Ok(plan)
    }

    /// The races that belong to a route's track. One that holds a read or a refused request belongs to the route of its rival.
    fn rivalries_of(&self, route: &str) -> Vec<Rivalry> {
        let mut rivalries = Vec::new();
        for &pair in &self.pairs.chosen {
            let [earlier, later] = pair.ids.map(|id| self.analyser.model.step(id));
            let route_if_earlier_is_held = if earlier.changes { &earlier.route } else { &later.route };
            let route_if_later_is_held = if later.changes { &later.route } else { &earlier.route };
            if route == route_if_earlier_is_held {
                rivalries.push(Rivalry::EarlierIsHeld(pair));
            }
            if pair.conflicts && route == route_if_later_is_held {
                rivalries.push(Rivalry::LaterIsHeld(pair));
            }
        }
        let repeated = self.pairs.repeated.iter().filter(|[_, later]| self.analyser.model.step(*later).route == route);
        rivalries.extend(repeated.copied().map(Rivalry::Repetition));
        rivalries
    }

    fn races_with_copy(&self, Analysis { trial, access_set, .. }: &Analysis) -> Drafts {
        races::with_copy(trial, access_set, &self.analyser.model.usage_of_state(trial, access_set))
    }

    /// Crashes, failures of providers, and holds during which no rival is sent.
    fn drafts_without_rival(&self, Analysis { trial, access_set, moments }: &Analysis) -> Drafts {
        let (single, mut drafts) = (Arc::new(trial.clone()), Drafts::default());
        let front = cast::instance(&self.analyser.model.request(trial.tried[0]).service, 0);
        let crashes = crashes::of(&front, moments, access_set, &self.allowed);
        let likely = drafts.at_most(CRASHES_MAX, crashes.likely);
        let later = drafts.at_most(CRASHES_MAX - likely.len(), crashes.later);
        drafts.add(Tier::Likely, &single, likely.into_iter().map(Form::Crash));
        drafts.add(Tier::Later, &single, later.into_iter().map(Form::Crash));

        let failures = providers::failures(access_set, &self.allowed);
        let (alone, slow) = (drafts.at_most(2 * CALLS_MAX, failures.alone), drafts.at_most(CALLS_MAX, failures.slow));
        drafts.add(Tier::Likely, &single, alone.into_iter().map(Form::Aim));
        drafts.add(Tier::Likely, &races::twice(trial), slow);

        let holds = holds::alone(access_set);
        let likely = drafts.at_most(LONE_HOLDS_MAX, holds.likely);
        let later = drafts.at_most(LONE_HOLDS_MAX - likely.len(), holds.later);
        drafts.add(Tier::Likely, &single, likely);
        drafts.add(Tier::Later, &single, later);
        drafts
    }

    fn drafts_of_rivalry(&self, rivalry: Rivalry) -> Result<Drafts, String> {
        let analyser = &self.analyser;
        match rivalry {
            Rivalry::EarlierIsHeld(pair) => analyser.races_of_earlier(&self.single(pair.ids[0])?, pair),
            Rivalry::LaterIsHeld(pair) => {
                let drafts = analyser.races_of_later(&self.single(pair.ids[0])?, pair)?;
                let needs_earlier = drafts.lists.is_empty() && !self.pairs.repeated.contains(&pair.ids);
                if needs_earlier && analyser.model.may_overwrite(pair.ids) {
                    return self.drafts_of_rivalry(Rivalry::Repetition(pair.ids));
                }
                Ok(drafts)
            }
            Rivalry::Repetition([earlier, later]) => analyser.races_with_repetition(&self.single(later)?, earlier),
            Rivalry::Sibling(siblings) => self.races_with_sibling(&siblings),
            Rivalry::SecondObject(id) => analyser.races_on_second_object(&self.single(id)?),
            Rivalry::OtherUser(id) => analyser.races_with_other_user(&self.single(id)?),
            Rivalry::CopyOfVariant(id) => analyser.race_of_variant(&self.single(id)?),
            Rivalry::Webhook(Delivery { ids: [first, second], aim }) => {
                let mut drafts = Drafts::default();
                let trial = analyser.model.with_rival(&self.single(first)?, second);
                drafts.add(Tier::Likely, &Arc::new(trial), [Form::Aim(aim)]);
                Ok(drafts)
            }
        }
    }

    /// The trial that tries only the request `id`, which need not belong to a target.
    fn single(&self, id: u32) -> Result<Trial, String> {
        match self.analysis_of(id) {
            Some(analysis) => Ok(analysis.trial.clone()),
            None => self.analyser.shortest_trial(id),
        }
    }

    /// `None` unless this request is the tried one of a target.
    fn analysis_of(&self, id: u32) -> Option<&Analysis> {
        let position = self.targets.iter().position(|target| target.candidates().contains(&id))?;
        self.analysis(position).ok().filter(|analysis| analysis.trial.tried == [id])
    }

    /// The positions of the targets whose analyses have failed so far, each with the reason.
    fn failed_targets(&self) -> impl Iterator<Item = (usize, String)> {
        let analysed = (0..self.targets.len()).filter(|position| self.analyses[*position].get().is_some());
        analysed.filter_map(|position| Some((position, self.analysis(position).err()?)))
    }

    fn analysis(&self, position: usize) -> Result<&Analysis, String> {
        let target = &self.targets[position];
        let analysis = self.analyses[position].get_or_init(|| self.analyser.analyse_target(target));
        let route = &self.analyser.model.step(target.requests[0]).route;
        analysis.as_ref().map_err(|why| format!("a baseline run of {route} has failed: {why}"))
    }
}

impl fmt::Debug for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Suite").field("test", &self.analyser.runs.test).finish_non_exhaustive()
    }
}

/// A note about a possible mistake in the test's command: that it contains a secret.
fn note_on(test: &Test) -> Option<String> {
    const SECRET: &str =
        "reports show the test's command, and it seems to contain a secret; pass that as a variable of your shell";
    let has_secret = secrets::find(&test.command).into_iter().any(|range| !test.command[range].contains('$'));
    has_secret.then(|| SECRET.to_owned())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
