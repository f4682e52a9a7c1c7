//! All trials of a test, numbered as seeds from 1.
//!
//! First each request races with its own copy, which finds most. Then the routes take turns, each with its likeliest trial that
//! is left. A request is surveyed only when a trial of it is drawn, so a long test has its first findings early.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, OnceLock},
};

use dacapo_harness::{
    Family, Fault, Plan, Profile, cast,
    plan::{Piece, Trial},
};

use super::{
    Test,
    compare::{Origin, Rules},
    exchange::{Answer, Exchange},
    flows, har,
    learning::Learned,
    runs::{self, Runs, calm},
    script::{Played, REST_US, Script, Way},
    strikes,
};
use crate::{left_out, protocols::secrets};

/// The most strikes of one request. Those that are left out are the least likely.
const STRIKES_MAX: usize = 200;

/// A test that was recorded and replayed.
#[doc(hidden)]
pub struct Suite {
    runs: Arc<Runs>,
    blank: Plan,
    learned: Learned,
    /// The kinds of its strikes.
    kinds: Vec<Family>,
    /// How many routes have trials.
    routes: usize,
    /// By the places of the targets.
    surveys: Vec<OnceLock<Result<Survey, String>>>,
    order: OnceLock<Vec<(usize, Kind)>>,
}

/// What calm runs show of one request.
struct Survey {
    trial: Trial,
    strikes: Vec<Fault>,
}

/// Numbers are those of schedules and strikes.
#[derive(Clone, Copy)]
enum Kind {
    Copy(usize),
    Neighbour(usize),
    Strike(usize),
}

impl Suite {
    /// Why it has no trials.
    pub const EMPTY: &str =
        "the test has no request that changes something and succeeds; add one, and a read that shows its effect";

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
        let mut blank = runs::blank(scenario);
        blank.profile.insert_str(0, &profile.name);
        change(&mut blank);
        let (exchanges, notes) = match runs.test.har() {
            Some(file) => har::read(&file, &runs.hosts)?,
            None => runs.record(&blank).inspect(|(exchanges, _)| save(&har::write(exchanges)))?,
        };
        for note in notes.into_iter().chain(notes_on(&runs.test, &exchanges)) {
            tell("note", &note);
        }
        if is_named && kinds.len() < profile.families.len() {
            tell("note", "of the faults that are named, trials have only crash-instance, reset and power-cut");
        }
        let mut learned = Learned::of(exchanges, &runs, &mut blank)?;
        learned.whole.demands_durability = is_named && kinds.contains(&Family::PowerCut);
        learned.summary().iter().for_each(|(label, line)| tell(label, line));
        let routes = learned.targets.iter().map(|id| &learned.step(*id).route).collect::<BTreeSet<_>>().len();
        let surveys = learned.targets.iter().map(|_| OnceLock::new()).collect();
        Ok(Self { runs, blank, learned, kinds, routes, surveys, order: OnceLock::new() })
    }

    /// Whether there is a trial of this number. To know that may take runs.
    pub fn has(&self, seed: u64) -> bool {
        self.find(seed).is_some()
    }

    /// How many trials there are, once that is known.
    pub fn count(&self) -> Option<u64> {
        self.order.get().map(|order| order.len() as u64)
    }

    /// Each route that is no read, with why it would have had no trial.
    pub fn routes(&self) -> BTreeMap<&str, &str> {
        let steps = self.learned.steps.iter().zip(&self.learned.whole.requests).filter(|(_, request)| !request.is_read);
        let mut steps: Vec<_> = steps.map(|(step, _)| step).filter(|step| !Answer::is_detour(step.recorded)).collect();
        // Of a route's requests, the last counts.
        steps.sort_by_key(|step| (step.changes, step.unrepeatable.is_some()));
        let why = |changes| if changes { "its turn has not come" } else { "it never succeeds in the test" };
        steps.into_iter().map(|it| (it.route.as_str(), it.unrepeatable.as_deref().unwrap_or(why(it.changes)))).collect()
    }

    /// The plan of a trial.
    pub fn plan(&self, seed: u64) -> Result<Plan, String> {
        let missing =
            || format!("the test has {} trials, numbered from 1, so there is no seed {seed}", self.order().len());
        let (target, kind) = self.find(seed).ok_or_else(missing)?;
        let survey = self.survey(target)?;
        let (mut plan, mut details, mut trial) =
            (Plan { seed, ..self.blank.clone() }, self.blank.details(), survey.trial.clone());
        match kind {
            Kind::Copy(nth) => {
                trial.tried.push(trial.tried[0]);
                details.linux = Some(trial.schedule(nth));
            }
            Kind::Neighbour(nth) => {
                trial = self.learned.with_neighbour(&trial).expect("only such requests have this kind of trial");
                details.linux = Some(trial.schedule(nth));
            }
            Kind::Strike(nth) => {
                plan.mask.insert(survey.strikes[nth].family, 1);
                plan.faults.push(survey.strikes[nth].clone());
            }
        }
        // Replicas share a database, and the threads of one share their memory too.
        let service = &self.learned.request(trial.tried[0]).service;
        trial.asks_one_instance = matches!(kind, Kind::Copy(1 | 4) | Kind::Neighbour(1 | 4))
            && self.runs.hosts.iter().filter(|host| host.service == *service).count() > 1;
        trial.secrets = flows::secrets_in(&trial.requests);
        trial.state_tables = self.learned.state_tables(&trial);
        details.trial = Some(trial);
        plan.set_details(&details);
        Ok(plan)
    }

    fn find(&self, seed: u64) -> Option<(usize, Kind)> {
        let place = usize::try_from(seed.checked_sub(1)?).ok()?;
        if place < self.surveys.len() { Some((place, Kind::Copy(0))) } else { self.order().get(place).copied() }
    }

    fn order(&self) -> &[(usize, Kind)] {
        self.order.get_or_init(|| {
            let route = |target: usize| &self.learned.step(self.learned.targets[target]).route;
            let of_target = |target| self.kinds_of(target).into_iter().skip(1).map(|kind| (target, kind)).collect();
            let of_route =
                |first| in_turns((0..self.surveys.len()).filter(|it| route(*it) == route(first)).map(of_target));
            let firsts = (0..self.surveys.len()).map(|target| (target, Kind::Copy(0)));
            let mut rest = in_turns((0..self.routes).map(of_route));
            rest.sort_by_key(|(target, _)| !self.survey(*target).is_ok_and(|it| it.trial.untested.is_none()));
            firsts.chain(rest).collect()
        })
    }

    /// The trials of a request, the likeliest first.
    fn kinds_of(&self, target: usize) -> Vec<Kind> {
        let copies = (0..Trial::SCHEDULES).map(Kind::Copy).collect();
        // Without a read, a race can still create something twice, or end a program.
        let Some(survey) = self.survey(target).ok().filter(|it| it.trial.untested.is_none()) else { return copies };
        let mut races: Vec<Kind> = copies;
        if self.learned.with_neighbour(&survey.trial).is_some() {
            races.insert(3, Kind::Neighbour(0));
            races.extend((1..Trial::SCHEDULES).map(Kind::Neighbour));
        }
        in_turns([races, (0..survey.strikes.len()).map(Kind::Strike).collect()].into_iter())
    }

    fn survey(&self, target: usize) -> Result<&Survey, String> {
        let id = self.learned.targets[target];
        let survey = self.surveys[target].get_or_init(|| self.surveyed(id)).as_ref();
        survey.map_err(|why| format!("a calm run of {} has failed: {why}", self.learned.step(id).route))
    }

    fn surveyed(&self, id: u32) -> Result<Survey, String> {
        let play = |trial: &Trial, way| self.runs.play_once(&calm(&self.blank, trial), Script::of(trial, way, REST_US));
        let mut slices = self.learned.slices(id).into_iter().peekable();
        let (trial, done) = loop {
            let mut trial = slices.next().expect("the last one is taken");
            let is_as_usual = |run: &Arc<Played>| {
                let mut ids = trial.before.iter().chain(&trial.tried).chain(&trial.after);
                ids.all(|id| run.answer_to(*id).is_some_and(|answer| self.learned.step(*id).is_like(answer)))
            };
            let done = play(&trial, Way::AsTried);
            let is_last = slices.peek().is_none();
            if !is_last && !done.as_ref().is_ok_and(is_as_usual) {
                continue;
            }
            flows::take_fallbacks(&mut trial.requests, &*done?);
            let done = play(&trial, Way::AsTried)?;
            let shows_nothing = |omitted: Arc<Played>| {
                let differences = Rules::of(&trial, &self.runs.test.ignored).between(&done, &omitted);
                differences.iter().all(|it| matches!(it.origin, Origin::Response { is_read: false, .. }))
            };
            trial.untested = play(&without_credentials(&trial), Way::Omitted)
                .is_ok_and(shows_nothing)
                .then(|| "no read shows its effect".to_owned());
            // A read may show nothing only because the slice lacks something.
            if is_last || trial.untested.is_none() {
                break (trial, done);
            }
        };
        let mut strikes = strikes::of(&cast::instance(&self.learned.request(id).service, 0), &done.moments);
        let hosts = &self.runs.hosts;
        strikes.retain_mut(|strike| {
            let is_spared = hosts.iter().any(|host| host.is_spared && strike.what.hosts().contains(&&host.name));
            self.kinds.contains(&strike.family) && !is_spared && left_out::narrow(strike, hosts)
        });
        strikes.truncate(STRIKES_MAX);
        Ok(Survey { trial, strikes })
    }
}

impl fmt::Debug for Suite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Suite").field("test", &self.runs.test).finish_non_exhaustive()
    }
}

/// What may be a mistake in how a test is named.
fn notes_on(test: &Test, exchanges: &[Exchange]) -> Vec<String> {
    const SECRET: &str =
        "reports show the test's command, and it seems to contain a secret; pass that as a variable of your shell";
    let is_said = |name: &str| exchanges.iter().any(|it| String::from_utf8_lossy(&it.answer.body).contains(name));
    let unknown = test.ignored.iter().filter(|field| !field.split(['.', '[', ']']).all(is_said));
    let has_secret = secrets::find(&test.command).into_iter().any(|range| !test.command[range].contains('$'));
    let notes = unknown.map(|field| format!("{field:?} is to be ignored, but no response of the test has it"));
    notes.chain(has_secret.then(|| SECRET.to_owned())).collect()
}

/// The trial without stand-ins for what its request hands out for headers. Without its log-in, nobody would have those.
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

/// The first item of each list, then the second of each, and so on.
fn in_turns<T>(lists: impl Iterator<Item = Vec<T>>) -> Vec<T> {
    let mut all: Vec<(usize, T)> = lists.flat_map(|list| list.into_iter().enumerate()).collect();
    all.sort_by_key(|(turn, _)| *turn);
    all.into_iter().map(|(_, item)| item).collect()
}
