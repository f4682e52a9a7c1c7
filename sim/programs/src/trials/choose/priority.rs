//! The order in which a campaign runs its seeds, if it knows the [changes](crate::trials::changes) since the last one.
//!
//! 1. For each degree of change, the highest first: all trials of those routes, round robin, then their pairs in other tracks.
//! 2. The first race of every other route, then its first crash, then its first pair.
//! 3. The rest, in ascending order.
//!
//! Each seed comes exactly once. If all routes are new, the order is ascending. A *track* is the list of trials of one route,
//! and a *round* is a position in it. The seeds 1, 2, ... are the first races of the targets at the positions 0, 1, ...
//!
//! A campaign that has tested nothing is inconclusive. So if no read can show the first trial's effect, another goes first.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    iter,
    path::Path,
};

use super::{
    Rivalry, Suite,
    claims::Rival,
    lock,
    order::{Draft, Form},
    tracks::{Entry, Track},
};
use crate::trials::changes::{Memory, signatures};

/// Which trials of a track are sought.
#[derive(Clone)]
enum TrialFilter<'a> {
    Crash,
    Pair,
    PairWith(BTreeSet<&'a str>),
}

impl Suite {
    /// Compares the routes with what an earlier campaign has [remembered](Self::remember). Returns labelled lines to print.
    pub fn recall(&self, remembered: Option<&[u8]>) -> Vec<(&'static str, String)> {
        self.recall_in(Path::new("."), remembered)
    }

    fn recall_in(&self, project: &Path, remembered: Option<&[u8]>) -> Vec<(&'static str, String)> {
        let signatures = signatures(&self.analyser.model, &self.allowed.hosts, project);
        let mut faults: Vec<String> = self.allowed.kinds.iter().map(ToString::to_string).collect();
        faults.extend((!self.is_narrowed).then(|| "circumstances".to_owned()));
        let earlier = remembered.and_then(Memory::read);
        let is_known = earlier.is_some();
        let memory = self.memory.get_or_init(|| Memory::after(earlier, signatures, &faults));
        match remembered {
            None => Vec::new(),
            Some(_) if is_known => memory.summary(&self.routes_with_trials()),
            Some(_) => vec![(
                "note",
                "the file of routes is damaged or of another version, so all routes count as new".to_owned(),
            )],
        }
    }

    /// Returns the text for the next campaign to recall, given the seeds that passed and failed. `None` if nothing was recalled.
    pub fn remember(&self, passed: &BTreeSet<u64>, failed: &BTreeSet<u64>) -> Option<String> {
        let memory = self.memory.get()?;
        let mut complete = self.seeds_of(memory.routes());
        complete.retain(|_, seeds| seeds.is_subset(passed) && !self.is_in_doubt());
        let failed = failed.iter().filter_map(|seed| Some(self.draft(*seed).ok()?.trial.route.clone())).collect();
        Some(memory.to_json(&complete.into_keys().collect(), &failed))
    }

    /// All seeds, those of changed routes first. Computing the next seed may require simulated runs.
    pub fn ordered_seeds(&self) -> impl Iterator<Item = u64> {
        let groups = self.memory.get().map_or_default(Memory::groups);
        let changed = groups.into_iter().flat_map(|routes| self.all_seeds_of(routes));
        let tracks = 0..self.tracks.of_routes.len();
        let races = tracks.clone().filter_map(|track| self.first_race_in(track));
        let crashes = tracks.clone().filter_map(|track| self.search(track, TrialFilter::Crash).next());
        let pairs = tracks.filter_map(|track| self.search(track, TrialFilter::Pair).next());
        let mut all = changed.chain(races).chain(crashes).chain(pairs).chain(self.seeds_from(1)).peekable();
        // The seed that goes first, if the first trial could show nothing.
        let opening = match all.peek() {
            Some(first) if self.is_untested(*first) => {
                (1..=self.targets.len() as u64).find(|seed| !self.is_untested(*seed))
            }
            _ => None,
        };
        let mut yielded = BTreeSet::new();
        opening.into_iter().chain(all).filter(move |seed| yielded.insert(*seed))
    }

    fn is_untested(&self, seed: u64) -> bool {
        self.draft(seed).is_ok_and(|draft| draft.trial.untested.is_some())
    }

    /// The routes whose trials are all known, each with its seeds and those of its pairs. This requires no run.
    pub fn seeds_by_route(&self) -> BTreeMap<String, BTreeSet<u64>> {
        let known = self.seeds_of(self.tracks.of_routes.iter().map(|track| track.route.as_str()));
        known
            .into_iter()
            .filter(|(_, seeds)| !seeds.is_empty())
            .map(|(route, seeds)| (route.to_owned(), seeds))
            .collect()
    }

    /// Returns the seeds of each of `routes`. Omits a route that may get further trials, or has lost some to a failed baseline.
    fn seeds_of<'a>(&self, routes: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, BTreeSet<u64>> {
        let (mut seeds, mut incomplete) = (BTreeMap::<&str, BTreeSet<u64>>::new(), BTreeSet::new());
        let failed: Vec<usize> = self.failed_targets().map(|(position, _)| position).collect();
        for (position, track) in self.tracks.of_routes.iter().enumerate() {
            let own_route = track.route.as_str();
            seeds.entry(own_route).or_default().extend(track.targets.iter().map(|target| *target as u64 + 1));
            for (round, draft) in lock(&track.numbered).iter().enumerate() {
                for route in self.pair_in(draft).into_iter().flatten().chain([own_route]) {
                    seeds.entry(route).or_default().insert(self.seed_in(position, round));
                }
            }
            incomplete.extend(self.waiting_pairs(track).into_iter().flatten());
            if !lock(&track.backlog).is_empty() || track.targets.iter().any(|target| failed.contains(target)) {
                incomplete.insert(own_route);
            }
        }
        let known = routes.filter(|route| !incomplete.contains(*route));
        known.map(|route| (route, seeds.remove(route).unwrap_or_default())).collect()
    }

    fn routes_with_trials(&self) -> BTreeSet<&str> {
        let paired = self.pairs.chosen.iter().filter_map(|pair| self.routes_in(Rival::Pair(pair.ids))).flatten();
        self.tracks.of_routes.iter().map(|track| track.route.as_str()).chain(paired).collect()
    }

    /// The seeds of `routes`: the first races of their targets, then their own tracks, then their pairs in other tracks.
    fn all_seeds_of<'a>(&'a self, routes: BTreeSet<&'a str>) -> impl Iterator<Item = u64> {
        let tracks = &self.tracks.of_routes;
        let (own, others): (Vec<usize>, Vec<usize>) =
            (0..tracks.len()).partition(|track| routes.contains(tracks[*track].route.as_str()));
        let targets = own.iter().flat_map(|track| &tracks[*track].targets);
        let first_races: BTreeSet<u64> = targets.map(|target| *target as u64 + 1).collect();
        let whole_tracks = round_robin(own.into_iter().map(|track| self.seeds_in(track)).collect());
        let pairs = others.into_iter().map(move |track| self.search(track, TrialFilter::PairWith(routes.clone())));
        first_races.into_iter().chain(whole_tracks).chain(round_robin(pairs.collect()))
    }

    fn seeds_in(&self, track: usize) -> impl Iterator<Item = u64> {
        (0..).map_while(move |round| self.draft_in(track, round).map(|_| self.seed_in(track, round)))
    }

    fn first_race_in(&self, track: usize) -> Option<u64> {
        match self.tracks.of_routes[track].targets.first() {
            Some(target) => Some(*target as u64 + 1),
            None => self.seeds_in(track).next(),
        }
    }

    /// Yields the seeds of a track's trials that match `filter`. Runs no further baseline once no such trial can follow.
    fn search<'a>(&'a self, position: usize, filter: TrialFilter<'a>) -> impl Iterator<Item = u64> {
        let track = &self.tracks.of_routes[position];
        let candidates = (0..).map_while(move |round| {
            let is_numbered = round < lock(&track.numbered).len();
            if !is_numbered && !self.may_follow(track, &filter) {
                return None;
            }
            let is_match = self.is_match(&self.draft_in(position, round)?, &filter);
            Some(is_match.then(|| self.seed_in(position, round)))
        });
        candidates.flatten()
    }

    fn is_match(&self, draft: &Draft, filter: &TrialFilter<'_>) -> bool {
        match filter {
            TrialFilter::Crash => matches!(draft.form, Form::Crash(_)),
            TrialFilter::Pair | TrialFilter::PairWith(_) => {
                self.pair_in(draft).is_some_and(|pair| filter.has_pair(pair))
            }
        }
    }

    /// Whether a trial that matches `filter` may still be among those of `track` that have no seed yet.
    fn may_follow(&self, track: &Track, filter: &TrialFilter<'_>) -> bool {
        if !matches!(filter, TrialFilter::Crash) {
            return self.waiting_pairs(track).into_iter().any(|pair| filter.has_pair(pair));
        }
        let backlog = lock(&track.backlog);
        // Targets that are not analysed yet may get crashes, if any kind of fault is allowed.
        let may_get_crashes = backlog.awaits_targets() && !self.allowed.kinds.is_empty();
        may_get_crashes
            || backlog.queue.items().any(|entry| matches!(entry, Entry::Ready(draft) if self.is_match(draft, filter)))
    }

    /// The routes of the pairs in a track that have no seeds yet.
    fn waiting_pairs(&self, track: &Track) -> Vec<[&str; 2]> {
        let rivalry_routes = |rivalry: &Rivalry| self.routes_in(rivalry.rival()?);
        let backlog = lock(&track.backlog);
        if backlog.awaits_targets() {
            return self.rivalries_of(&track.route).iter().filter_map(rivalry_routes).collect();
        }
        let entry_routes = |entry: &Entry| match entry {
            Entry::Ready(draft) => self.pair_in(draft),
            Entry::Unanalysed(rivalry) => rivalry_routes(rivalry),
        };
        backlog.queue.items().filter_map(entry_routes).collect()
    }

    /// The two routes that race in `draft`, if it is the trial of a pair.
    fn pair_in(&self, draft: &Draft) -> Option<[&str; 2]> {
        self.routes_in(self.analyser.model.rival_in(&draft.trial)?)
    }

    fn routes_in(&self, rival: Rival) -> Option<[&str; 2]> {
        let Rival::Pair(ids) = rival else { return None };
        Some(ids.map(|id| self.analyser.model.step(id).route.as_str()))
    }
}

impl TrialFilter<'_> {
    fn has_pair(&self, pair: [&str; 2]) -> bool {
        match self {
            Self::Crash => false,
            Self::Pair => true,
            Self::PairWith(routes) => pair.iter().any(|route| routes.contains(*route)),
        }
    }
}

/// Yields one seed of each list in turn, until all lists are exhausted.
fn round_robin(mut lists: VecDeque<impl Iterator<Item = u64>>) -> impl Iterator<Item = u64> {
    iter::from_fn(move || {
        loop {
            let mut list = lists.pop_front()?;
            if let Some(seed) = list.next() {
                lists.push_back(list);
                return Some(seed);
            }
        }
    })
}

#[cfg(test)]
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod tests;
