//! Which trials a test has, and their order. Seeds number them from 1.
//!
//! A *footprint* is what a request and its background work read and write in a calm run. Of the changing requests with one route
//! and footprint, one is the *target* (`targets`). Each target gets these trials:
//!
//! | trial | what is done | module |
//! |---|---|---|
//! | hold | one step waits while a rival is served; first the first write and the commit, and in background work alike | `holds` |
//! | | the rival is its copy | `races` |
//! | | or a change, a refused request or a writing read that conflicts with it; each is held for the other | `pairs` |
//! | | or the repetition of an earlier request that it needs | `repetition` |
//! | | or the same request on a second object | `second_object` |
//! | | or the same request as another user | `users` |
//! | | or nobody, so that its own job or webhook overtakes it | `holds` |
//! | | on a connection that the rival shares, an earlier reply waits instead | `replies` |
//! | timing | it starts together with its copy or the next change; in few ways if the footprint is precise | `races` |
//! | provider | each call gets a 503, silence, and a slow reply with the copy meanwhile | `providers` |
//! | strike | a kill, reset or power cut, until its jobs end; of kills that leave one state, only one | `strikes`, `equivalence` |
//! | job | a scheduled job for which it leaves work is held for its peer or a request, and killed | `scheduled` |
//! | webhook | it comes twice, and swapped with the next | `webhooks` |
//!
//! Besides, two reads of one route race with each other (`reads`), after the trials of all targets.
//!
//! A trial belongs to the route whose work is held or hit. Earlier jobs end before it begins (`survey`). A target whose effect no
//! read, row or call shows is *untested*, and only races with its copy. The faults that a campaign leaves out are left out of
//! strikes and providers; the other trials need none.
//!
//! First each target has the likeliest race with its copy, which finds most. Then the routes take turns, each with its likeliest
//! trial that is left (`order`). Untested routes follow, and `circumstances` come last. A calm run is made only when the next trial
//! needs it, so a long test has its first findings early. The numbers depend on nothing but the test, the programs and the faults.
//! A target whose own calm run fails is left out, and its number goes to the next trial that has none.
//!
//! Every kind of trial has a limit for each target or route, so their number is linear in the test. [`Suite::left_out`] tells
//! which trials lay beyond, and [`Suite::claims`] what has become of each request and rival.

mod accounting;
mod claims;
mod conflicts;
mod equivalence;
mod estimate;
mod holds;
mod likeness;
mod order;
mod pairs;
mod providers;
mod races;
mod reads;
mod repetition;
mod replies;
mod scheduled;
mod second_object;
pub(super) mod slice;
pub(super) mod strikes;
pub(super) mod survey;
pub(super) mod targets;
mod users;
mod web_tokens;
mod webhooks;

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use dacapo_harness::{
    Family, Plan, Profile, cast,
    plan::{Aim, Trial},
    tested::ledger::Reason,
};
use dacapo_picture::words::count;

use self::{
    claims::{Rival, Sent},
    estimate::{Size, TIMED_WAYS},
    order::{Draft, Drafts, Form, Queue, Tier},
    pairs::{DISTANCE_MAX, Pair, Pairs},
    races::TIMINGS_OF_THREADS,
    strikes::Allowed,
    survey::{Survey, Surveyor},
    targets::Target,
    webhooks::{Delivery, EVENTS_OF_ROUTE_MAX, Webhooks},
};
use super::{
    Test,
    circumstances::{self, Ground},
    learn::{Learned, listed},
    record::{
        Remarks,
        cases::{Checker, Kept},
        har,
    },
    runs::Runs,
};
use crate::{
    observe::protocols::secrets,
    script::{Answer, blank, races_two_reads, request},
};

/// The most strikes of one request. Those that are left out are the least likely.
const STRIKES_MAX: usize = 200;

/// So many calls of one request to providers fail.
const CALLS_MAX: usize = 20;

/// The most holds of one request without a rival.
const LONE_HOLDS_MAX: usize = 8;

/// A test that was recorded and replayed.
#[doc(hidden)]
pub struct Suite {
    surveyor: Surveyor,
    allowed: Allowed,
    /// The campaign is calm, or names its faults.
    is_narrowed: bool,
    targets: Vec<Target>,
    sent: Sent,
    /// The routes of a test client that the service does not repeat, each with the reason.
    lost_routes: BTreeMap<String, String>,
    /// By the positions of the targets.
    surveys: Vec<OnceLock<Result<Survey, String>>>,
    pairs: Pairs,
    webhooks: Webhooks,
    /// The trials that have their numbers, after the first race of each target.
    numbered: Mutex<Vec<Draft>>,
    /// It stays locked during calm runs, and `numbered` does not.
    backlog: OnceLock<Mutex<Backlog>>,
}

/// The trials that have no number yet.
#[derive(Default)]
struct Backlog {
    /// One for each route. The first has its turn.
    tested: VecDeque<Queue<Entry>>,
    untested: VecDeque<Draft>,
    /// The races of each list join the untested trials when those have their numbers.
    reads: VecDeque<Vec<reads::ReadPair>>,
    /// Those of scheduled jobs, which are looked for when the routes have had their turns.
    scheduled: Option<VecDeque<Draft>>,
    /// They are chosen when all other trials have their numbers.
    circumstances: Option<VecDeque<Draft>>,
    beyond_limits: usize,
    /// Why each rival that was surveyed would have no trial.
    surveyed: BTreeMap<Rival, Reason>,
    /// Why calm runs with rivals have failed.
    failures: Vec<String>,
}

enum Entry {
    Ready(Draft),
    Unsurveyed(Rivalry),
}

/// Trials that are known only after further calm runs. Numbers are ids of requests.
enum Rivalry {
    EarlierIsHeld(Pair),
    LaterIsHeld(Pair),
    Repetition([u32; 2]),
    SecondObject(u32),
    OtherUser(u32),
    CopyOfVariant(u32),
    Webhook(Delivery),
}

impl Suite {
    /// Why it has no trials.
    pub const EMPTY: &str =
        "the test has no request that changes something and succeeds; add one, and a read that shows its effect";

    /// Why its trials prove nothing, if it [is in doubt](Self::is_in_doubt).
    pub const DOUBT: &str = "a branch has failed its check, so earlier ones may have hidden a finding; \
                             run again with DACAPO_SNAPSHOT_MB=0";

    /// Records the test and learns from it. `change` gives all plans their settings; `tell` gets labels and lines for people, and
    /// `save` a new recording as HAR.
    pub fn learn(
        runs: Arc<Runs>,
        scenario: &str,
        profile: &Profile,
        change: &dyn Fn(&mut Plan),
        tell: &dyn Fn(&str, &str),
        save: &dyn Fn(&str),
    ) -> Result<Self, String> {
        let is_named = profile.family_permille >= 1_000;
        let kinds: Vec<Family> =
            strikes::KINDS.into_iter().filter(|kind| profile.families.contains_key(kind)).collect();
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
            Checker { runs: &runs, blank: &blank, tell }.complete(&mut exchanges, &mut remarks.omitted)?;
            save(&har::write(&exchanges));
            (exchanges, remarks)
        };
        for note in notes.into_iter().chain(note_on(&runs.test)) {
            tell("note", &note);
        }
        if is_named && kinds.len() < profile.families.len() {
            tell("note", "of the faults that are named, trials have only crash-instance, reset and power-cut");
        }
        let checker = Checker { runs: &runs, blank: &blank, tell };
        let mut sent = Sent::of(&mut exchanges, omitted);
        let Kept { exchanges, lost_routes, read_elsewhere, unkept } = checker.keep(exchanges)?;
        sent.unkept = unkept;
        runs.progress.set_stage("replaying the test");
        let mut learned = Learned::of(exchanges, read_elsewhere, &runs, &mut blank)?;
        learned.whole.demands_durability = is_named && kinds.contains(&Family::PowerCut);
        let webhooks = Webhooks::of(&learned, &runs.test.webhooks)?;
        learned.summary().iter().for_each(|(label, line)| tell(label, line));
        webhooks.summary().iter().for_each(|line| tell("webhooks", line));
        let providers = runs.hosts.iter().filter(|host| learned.providers.contains(&host.service));
        let providers = providers.map(|host| host.name.clone()).collect();
        let (targets, _) = learned.all_targets();
        Ok(Self {
            allowed: Allowed { kinds, hosts: runs.hosts.clone(), providers },
            is_narrowed: is_named || profile.families.is_empty(),
            surveys: targets.iter().map(|_| OnceLock::new()).collect(),
            pairs: learned.pairs(&targets),
            surveyor: Surveyor { runs, blank, learned },
            targets,
            sent,
            lost_routes,
            webhooks,
            numbered: Mutex::default(),
            backlog: OnceLock::new(),
        })
    }

    /// Whether there is a trial of this number. To know that may take runs.
    pub fn has(&self, seed: u64) -> bool {
        (1..=self.targets.len() as u64).contains(&seed) || self.later_draft(seed).is_some()
    }

    /// Returns labels and lines that say which runs have used snapshots.
    pub fn use_of_snapshots(&self) -> Vec<(&'static str, String)> {
        self.surveyor.runs.branches().summary()
    }

    /// Whether its trials, or their choice, may rest on wrong branches.
    pub fn is_in_doubt(&self) -> bool {
        self.surveyor.runs.branches().are_in_doubt()
    }

    /// Ends the processes of its snapshots, and removes their disks.
    pub fn end_snapshots(&self) {
        self.surveyor.runs.branches().clear();
    }

    /// Guesses how many trials there are, and how long they take in one job. That takes the calm runs of one target.
    pub fn estimate(&self) -> Option<(u64, Duration)> {
        let middle = self.targets.len().checked_sub(1)? / 2;
        let progress = &self.surveyor.runs.progress;
        progress.set_stage("timing the runs of one request");
        progress.take_times();
        let survey = self.survey(middle).ok()?;
        for way in TIMED_WAYS {
            self.surveyor.play(&survey.trial, way).ok()?;
        }
        let mut sample = self.drafts_without_rival(survey);
        sample.lists.extend(self.races_with_copy(survey).lists);
        let size = Size::of(&sample, self.targets.len(), self.pairs.chosen.len());
        Some((size.trials as u64, size.time(&progress.take_times())?))
    }

    /// How many trials there are, once that is known.
    pub fn count(&self) -> Option<u64> {
        let backlog = lock(self.backlog.get()?);
        let waiting = || backlog.tested.iter().flat_map(Queue::items);
        let first_races = self.targets.len() - self.failed_targets().count();
        let all = first_races + lock(&self.numbered).len() + waiting().count() + backlog.untested.len();
        let all = all + backlog.scheduled.as_ref()?.len() + backlog.circumstances.as_ref()?.len();
        waiting().all(|entry| matches!(entry, Entry::Ready(_))).then_some(all as u64)
    }

    /// Lines for people about the trials that lie beyond a limit, as far as those are known, and about further noise.
    pub fn left_out(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut add = |number: usize, [one, many]: [&str; 2], why: &str| {
            lines.extend((number > 0).then(|| format!("{}; {why}", count(number as u64, one, many))));
        };
        add(self.webhooks.left_out, ["webhook", "webhooks"], &format!("a route is tried with {EVENTS_OF_ROUTE_MAX}"));
        if let Some(backlog) = self.backlog.get().map(lock) {
            let why = "a request with very many steps gets only its likeliest";
            add(backlog.beyond_limits, ["hold or strike", "holds and strikes"], why);
            let why = format!("a calm run has failed: {}", backlog.failures.first().map_or("", String::as_str));
            add(backlog.failures.len(), ["rival", "rivals"], &why);
        }
        lines.extend(self.failed_targets().map(|(_, why)| why));
        if self.pairs.has_distant {
            lines.push(format!("races of requests that are more than {DISTANCE_MAX} changes apart"));
        }
        let noise = self.surveyor.runs.examined.noise().clone();
        lines.extend((!noise.is_empty()).then(|| format!("noise that only trials have shown: {}", listed(noise))));
        lines
    }

    /// Each route that is no read, with why it would have had no trial.
    pub fn routes(&self) -> BTreeMap<&str, &str> {
        let learned = &self.surveyor.learned;
        let steps = learned.own_requests().filter(|id| !learned.request(*id).is_read).map(|id| learned.step(id));
        let mut steps: Vec<_> = steps.filter(|step| !Answer::is_detour(step.recorded)).collect();
        // Of a route's requests, the last counts.
        steps.sort_by_key(|step| (step.changes, step.unrepeatable.is_some()));
        let why = |changes| if changes { "its turn has not come" } else { "it never succeeds in the test" };
        let mut routes: BTreeMap<&str, &str> =
            steps.iter().map(|it| (it.route.as_str(), it.unrepeatable.as_deref().unwrap_or(why(it.changes)))).collect();
        for (position, _) in self.failed_targets() {
            routes.insert(&learned.step(self.targets[position].requests[0]).route, claims::FAILS_CALMLY);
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
        let Surveyor { runs, blank, learned } = &self.surveyor;
        let Draft { trial, form } = self.draft(seed)?;
        let (mut plan, mut details, mut trial) =
            (Plan { seed, ..blank.clone() }, blank.details(), Trial::clone(&trial));
        match form {
            Form::Timing(nth) => {
                let linux = details.linux.insert(trial.schedule(nth));
                if nth == 0 && races_two_reads(&trial) {
                    // Without any delay the two stay in step, and so meet wherever they wait.
                    linux.file_call_us = 0;
                }
                // Replicas share a database, and the threads of one share their memory too.
                let service = &learned.request(trial.tried[0]).service;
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
            Form::Strike(strike) => {
                plan.mask.insert(strike.family, 1);
                plan.faults.push(strike);
            }
        }
        let mut trial = self.surveyor.with_passable_hold(&trial).unwrap_or(trial);
        trial.secrets = request::secrets_in(&trial.requests);
        trial.state_tables = learned.state_tables(&trial);
        trial.doubtful_tables = learned.doubtful_tables(&trial);
        details.trial = Some(trial);
        plan.set_details(&details);
        Ok(plan)
    }

    fn draft(&self, seed: u64) -> Result<Draft, String> {
        if (1..=self.targets.len() as u64).contains(&seed) {
            return match self.survey(seed as usize - 1) {
                Ok(survey) => Ok(self.races_with_copy(survey).take_first().expect("each request races with its copy")),
                Err(why) => self.later_draft(seed).ok_or(why),
            };
        }
        self.later_draft(seed).ok_or_else(|| {
            self.later_draft(u64::MAX);
            let all = self.count().unwrap_or_default();
            format!("the test has {all} trials, numbered from 1, so there is no seed {seed}")
        })
    }

    /// A trial after the first race of each target. All before it get their numbers too.
    fn later_draft(&self, seed: u64) -> Option<Draft> {
        let place = usize::try_from(seed).ok()?.checked_sub(1)?;
        let backlog = self.backlog.get_or_init(|| self.whole_backlog().into());
        let freed = self.failed_targets().filter(|(position, _)| *position < place).count();
        let position = freed + place.saturating_sub(self.targets.len());
        let known = || lock(&self.numbered).get(position).cloned();
        if known().is_none() {
            let mut backlog = lock(backlog);
            while known().is_none() {
                let next = self.take_next(&mut backlog)?;
                lock(&self.numbered).push(next);
            }
        }
        known()
    }

    fn take_next(&self, backlog: &mut Backlog) -> Option<Draft> {
        while let Some(mut queue) = backlog.tested.pop_front() {
            while let Some(entry) = queue.pop() {
                match entry {
                    Entry::Ready(draft) => {
                        backlog.tested.push_back(queue);
                        return Some(draft);
                    }
                    Entry::Unsurveyed(rivalry) => {
                        let (rival, drafts) = (rivalry.rival(), self.drafts_of_rivalry(rivalry));
                        backlog.note_survey(rival, &drafts);
                        match drafts {
                            Ok(drafts) => backlog.enqueue(&mut queue, drafts),
                            Err(why) => backlog.failures.push(why),
                        }
                    }
                }
            }
        }
        while backlog.untested.is_empty()
            && let Some(candidates) = backlog.reads.pop_front()
        {
            let drafts = self.surveyor.races_of_reads(&candidates);
            if !drafts.as_ref().is_ok_and(|it| it.why_none.is_none()) {
                backlog.note_survey(Some(Rival::OtherRead(candidates[0].id)), &drafts);
            }
            match drafts {
                Ok(drafts) => backlog.untested.extend(drafts.lists.into_iter().flat_map(|(_, list)| list)),
                Err(why) => backlog.failures.push(why),
            }
        }
        backlog
            .untested
            .pop_front()
            .or_else(|| self.next_of_jobs(backlog))
            .or_else(|| backlog.circumstances.get_or_insert_with(|| self.circumstances()).pop_front())
    }

    fn next_of_jobs(&self, backlog: &mut Backlog) -> Option<Draft> {
        if backlog.scheduled.is_none() {
            let surveys: Vec<_> = (0..self.targets.len()).filter_map(|target| self.survey(target).ok()).collect();
            let (drafts, failures) = self.surveyor.trials_of_jobs(&surveys, &self.allowed);
            backlog.beyond_limits += drafts.left_out;
            backlog.failures.extend(failures);
            backlog.scheduled = Some(drafts.lists.into_iter().flat_map(|(_, list)| list).collect());
        }
        backlog.scheduled.as_mut()?.pop_front()
    }

    fn circumstances(&self) -> VecDeque<Draft> {
        let surveys = (0..self.targets.len()).filter_map(|target| self.survey(target).ok()).collect();
        let ground = Ground { learned: &self.surveyor.learned, allowed: &self.allowed, surveys };
        circumstances::choose(&ground, self.is_narrowed).into_iter().map(Draft::from).collect()
    }

    /// Surveys all targets, and lines up the trials of each route.
    fn whole_backlog(&self) -> Backlog {
        let (learned, mut backlog) = (&self.surveyor.learned, Backlog::default());
        let users = users::Users::of(learned);
        backlog.reads = learned.pairs_of_reads().into();
        let mut routes: Vec<(&str, Queue<Entry>)> = Vec::new();
        for (position, target) in self.targets.iter().enumerate() {
            let Ok(survey) = self.survey(position) else { continue };
            let (id, route) = (survey.trial.tried[0], survey.trial.route.as_str());
            let mut copies = self.races_with_copy(survey);
            copies.take_first();
            if survey.trial.untested.is_some() {
                // A race can still create something twice, or end a program.
                backlog.untested.extend(copies.lists.into_iter().flat_map(|(_, list)| list));
                continue;
            }
            let turn = routes.iter().position(|(other, _)| *other == route).unwrap_or_else(|| {
                routes.push((route, Queue::new()));
                routes.len() - 1
            });
            let queue = &mut routes[turn].1;
            backlog.enqueue(queue, self.drafts_without_rival(survey));
            backlog.enqueue(queue, copies);
            let variants = learned.variants(target, id).into_iter().map(Rivalry::CopyOfVariant);
            queue.add(Tier::Likely, [Rivalry::SecondObject(id)].into_iter().chain(variants).map(Entry::Unsurveyed));
            if !users.others(id).is_empty() {
                queue.add(Tier::Likely, [Entry::Unsurveyed(Rivalry::OtherUser(id))]);
            }
        }
        for (route, mut queue) in routes {
            let deliveries = self.webhooks.deliveries.iter().filter(|it| learned.step(it.ids[0]).route == route);
            queue.add(Tier::Likely, deliveries.cloned().map(Rivalry::Webhook).map(Entry::Unsurveyed));
            queue.add(Tier::Likely, self.rivalries_of(route).into_iter().map(Entry::Unsurveyed));
            backlog.tested.push_back(queue);
        }
        backlog
    }

    /// The pairs that race in the turns of a route. A read or a refused request is held in the turn of its rival.
    fn rivalries_of(&self, route: &str) -> Vec<Rivalry> {
        let mut rivalries = Vec::new();
        for &pair in &self.pairs.chosen {
            let [earlier, later] = pair.ids.map(|id| self.surveyor.learned.step(id));
            if route == if earlier.changes { &earlier.route } else { &later.route } {
                rivalries.push(Rivalry::EarlierIsHeld(pair));
            }
            if pair.conflicts && route == if later.changes { &later.route } else { &earlier.route } {
                rivalries.push(Rivalry::LaterIsHeld(pair));
            }
        }
        let repeated =
            self.pairs.repeated.iter().filter(|[_, later]| self.surveyor.learned.step(*later).route == route);
        rivalries.extend(repeated.copied().map(Rivalry::Repetition));
        rivalries
    }

    fn races_with_copy(&self, Survey { trial, footprint, .. }: &Survey) -> Drafts {
        races::with_copy(trial, footprint, &self.surveyor.learned.usage_of_state(trial, footprint))
    }

    /// Strikes, failures of providers, and holds for which nobody is sent.
    fn drafts_without_rival(&self, Survey { trial, footprint, moments }: &Survey) -> Drafts {
        let (single, mut drafts) = (Arc::new(trial.clone()), Drafts::default());
        let front = cast::instance(&self.surveyor.learned.request(trial.tried[0]).service, 0);
        let strikes = strikes::of(&front, moments, footprint, &self.allowed);
        let likely = drafts.at_most(STRIKES_MAX, strikes.likely);
        let later = drafts.at_most(STRIKES_MAX - likely.len(), strikes.later);
        drafts.add(Tier::Likely, &single, likely.into_iter().map(Form::Strike));
        drafts.add(Tier::Later, &single, later.into_iter().map(Form::Strike));

        let failures = providers::failures(footprint, &self.allowed);
        let (alone, slow) = (drafts.at_most(2 * CALLS_MAX, failures.alone), drafts.at_most(CALLS_MAX, failures.slow));
        drafts.add(Tier::Likely, &single, alone.into_iter().map(Form::Aim));
        drafts.add(Tier::Likely, &races::twice(trial), slow);

        let holds = holds::alone(footprint);
        let likely = drafts.at_most(LONE_HOLDS_MAX, holds.likely);
        let later = drafts.at_most(LONE_HOLDS_MAX - likely.len(), holds.later);
        drafts.add(Tier::Likely, &single, likely);
        drafts.add(Tier::Later, &single, later);
        drafts
    }

    fn drafts_of_rivalry(&self, rivalry: Rivalry) -> Result<Drafts, String> {
        let surveyor = &self.surveyor;
        match rivalry {
            Rivalry::EarlierIsHeld(pair) => surveyor.races_of_earlier(&self.single(pair.ids[0])?, pair),
            Rivalry::LaterIsHeld(pair) => {
                let drafts = surveyor.races_of_later(&self.single(pair.ids[0])?, pair)?;
                let needs_earlier = drafts.lists.is_empty() && !self.pairs.repeated.contains(&pair.ids);
                if needs_earlier && surveyor.learned.may_overwrite(pair.ids) {
                    return self.drafts_of_rivalry(Rivalry::Repetition(pair.ids));
                }
                Ok(drafts)
            }
            Rivalry::Repetition([earlier, later]) => surveyor.races_with_repetition(&self.single(later)?, earlier),
            Rivalry::SecondObject(id) => surveyor.races_on_second_object(&self.single(id)?),
            Rivalry::OtherUser(id) => surveyor.races_with_other_user(&self.single(id)?),
            Rivalry::CopyOfVariant(id) => surveyor.race_of_variant(&self.single(id)?),
            Rivalry::Webhook(Delivery { ids: [first, second], aim }) => {
                let mut drafts = Drafts::default();
                let trial = surveyor.learned.with_rival(&self.single(first)?, second);
                drafts.add(Tier::Likely, &Arc::new(trial), [Form::Aim(aim)]);
                Ok(drafts)
            }
        }
    }

    /// The trial of any request alone.
    fn single(&self, id: u32) -> Result<Trial, String> {
        let mut surveys = (0..self.targets.len()).filter_map(|target| self.survey(target).ok());
        match surveys.find(|survey| survey.trial.tried == [id]) {
            Some(survey) => Ok(survey.trial.clone()),
            None => self.surveyor.shortest_trial(id),
        }
    }

    /// The positions of the targets whose surveys have failed so far, each with the reason.
    fn failed_targets(&self) -> impl Iterator<Item = (usize, String)> {
        let surveyed = (0..self.targets.len()).filter(|position| self.surveys[*position].get().is_some());
        surveyed.filter_map(|position| Some((position, self.survey(position).err()?)))
    }

    fn survey(&self, position: usize) -> Result<&Survey, String> {
        let target = &self.targets[position];
        let survey = self.surveys[position].get_or_init(|| self.surveyor.of_target(target));
        let route = &self.surveyor.learned.step(target.requests[0]).route;
        survey.as_ref().map_err(|why| format!("a calm run of {route} has failed: {why}"))
    }
}

impl Backlog {
    fn enqueue(&mut self, queue: &mut Queue<Entry>, drafts: Drafts) {
        self.beyond_limits += drafts.left_out;
        for (tier, list) in drafts.lists {
            queue.add(tier, list.into_iter().map(Entry::Ready));
        }
    }
}

impl fmt::Debug for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Suite").field("test", &self.surveyor.runs.test).finish_non_exhaustive()
    }
}

/// What may be a mistake in how a test is named.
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
