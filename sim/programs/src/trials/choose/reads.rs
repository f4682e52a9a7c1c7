//! Races two reads of one route. They share the memory of a process, so one may get a part of the other's response.
//!
//! A route gets one pair that differs in the user, one that differs in path or body, and one that differs in other headers. A read
//! that the test sends as only one user is also sent as another. Two paths that differ in one segment and run the same statements
//! count as one route, whatever their names. A pair is raced only if its baseline responses differ, since nothing else can be mixed up.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_harness::{
    plans::plan::{Piece, Trial, TrialRequest},
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    holds::Phase,
    order::{Drafts, Form, Tier},
    races::TIMINGS_OF_THREADS,
    users::Users,
};
use crate::{
    script::{AccessSet, Part, SendMode, request::plain},
    trials::{
        compare::Rules,
        learn::{TestModel, flows, gist::Deviation},
    },
};

/// For each route and `Contrast`, at most this many pairs are sent to find one with different responses.
const CANDIDATES_MAX: usize = 3;

/// The rival of a read is sought among this many earlier reads of its route.
const NEIGHBOURS_MAX: usize = 20;

/// A read of the test, and the read that races with it.
#[derive(Debug, Clone)]
pub(super) struct ReadPair {
    pub(super) id: u32,
    pub(super) rival: TrialRequest,
}

/// The first thing in which two reads differ.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Contrast {
    User,
    Path,
    Headers,
}

impl TestModel {
    /// Returns lists of candidate pairs. From each list, the first pair with different responses is raced.
    pub(super) fn pairs_of_reads(&self) -> Vec<Vec<ReadPair>> {
        let (users, mut routes) = (Users::of(self), BTreeMap::<&str, Vec<u32>>::new());
        for id in self.own_requests().filter(|id| self.is_repeatable_read(*id)) {
            routes.entry(&self.step(id).route).or_default().push(id);
        }
        let (mut all, mut unpaired) = (Vec::new(), Vec::<u32>::new());
        for reads in routes.values() {
            let Some(&last) = reads.iter().rfind(|id| self.step(**id).status < 400) else { continue };
            let mut lists = self.pairs_by_contrast(reads, &users);
            // The route has no pair of its own. Its last good read is paired with that of a similar route, or waits for one.
            if lists.is_empty() {
                match unpaired.iter().position(|other| self.may_share_route([*other, last])) {
                    Some(position) => {
                        let other = unpaired.remove(position);
                        lists = self.pairs_by_contrast(&[other.min(last), other.max(last)], &users);
                    }
                    None => unpaired.push(last),
                }
            }
            lists.entry(Contrast::User).or_insert_with(|| {
                let others = users.others(last).into_iter();
                others.map(|user| ReadPair { id: last, rival: user.apply_to(self.request(last)) }).collect()
            });
            all.extend(lists.into_values().filter(|list| !list.is_empty()));
        }
        all
    }

    fn is_repeatable_read(&self, id: u32) -> bool {
        let step = self.step(id);
        // Sent once more, such a read has another status or finds nothing.
        let is_used_up = self.intrusions.get(&step.route) == Some(&Deviation::Outcome);
        self.request(id).is_read && (200..500).contains(&step.status) && !is_used_up
    }

    /// Groups pairs of `reads` by how they differ. The nearest come first, and of those the latest, when there is most data.
    fn pairs_by_contrast(&self, reads: &[u32], users: &Users<'_>) -> BTreeMap<Contrast, Vec<ReadPair>> {
        let mut pairs = Vec::new();
        for distance in 1..=NEIGHBOURS_MAX {
            pairs.extend(reads.windows(distance + 1).rev().map(|window| [window[0], window[distance]]));
        }
        // Pairs with fewer redirects and errors go first. The sort is stable.
        pairs.sort_by_key(|ids| ids.iter().filter(|id| self.step(**id).status >= 300).count());
        let mut lists: BTreeMap<Contrast, Vec<ReadPair>> = BTreeMap::new();
        for [earlier, later] in pairs {
            // The request under test must be one that succeeds.
            let [other, id] = if self.step(later).status < 400 { [earlier, later] } else { [later, earlier] };
            let Some(contrast) = self.contrast([other, id], users) else { continue };
            let rival = self.request(other);
            let is_full = lists.get(&contrast).is_some_and(|list| list.len() == CANDIDATES_MAX);
            let mut sources = rival.pieces().filter_map(Piece::source);
            if !is_full && sources.all(|source| self.test_case(id).contains(&source)) {
                let mut rival = rival.clone();
                rival.is_as_other_user = contrast == Contrast::User;
                lists.entry(contrast).or_default().push(ReadPair { id, rival });
            }
        }
        lists
    }

    fn contrast(&self, ids: [u32; 2], users: &Users<'_>) -> Option<Contrast> {
        let [one, other] = ids.map(|id| self.request(id));
        let is_plain = |(name, _): &&(String, Vec<Piece>)| !users.is_credential(name) && name != "referer";
        if !users.credentials(ids[0]).is_like(&users.credentials(ids[1])) {
            Some(Contrast::User)
        } else if (plain(&one.path), plain(&one.body)) != (plain(&other.path), plain(&other.body)) {
            Some(Contrast::Path)
        } else {
            one.headers.iter().filter(is_plain).ne(other.headers.iter().filter(is_plain)).then_some(Contrast::Headers)
        }
    }

    /// Whether the segment in which two routes differ may be a parameter, as in `/ann/notes` and `/bob/notes`.
    fn may_share_route(&self, ids: [u32; 2]) -> bool {
        let [one, other] = ids.map(|id| self.step(id).route.split('/').collect::<Vec<_>>());
        let [own, others] = ids.map(|id| self.step(id).access_set.accesses.iter().map(|access| &access.name));
        // The first part is the method. A path of one segment is not taken for a parameter.
        let has_same_shape = one.len() > 2 && one.len() == other.len() && one[0] == other[0];
        let differing_count = one.iter().zip(&other).filter(|(one, other)| one != other).count();
        let is_same_service = self.request(ids[0]).service == self.request(ids[1]).service;
        is_same_service && has_same_shape && differing_count == 1 && own.eq(others)
    }

    /// Makes the trial of one read into a race with its rival. `look` lists the reads that follow the race.
    fn with_other_read(&self, mut trial: Trial, ReadPair { id, rival }: &ReadPair) -> Trial {
        trial.after.clear();
        trial.asks_one_instance = true;
        // One other read opens the connections. The racers themselves then show whether a mix-up lasts.
        trial.look.retain(|read| {
            let (request, has_store) = (self.request(*read), !self.step(*read).access_set.accesses.is_empty());
            has_store && read < id && request.route != trial.route && request.route != rival.route
        });
        trial.look.truncate(1);
        let rival_id = self.add_request(&mut trial, rival.clone());
        trial.tried.push(rival_id);
        if !rival.is_intrusive && !self.request(*id).is_intrusive {
            trial.look.extend([*id, rival_id]);
        }
        // If the rival's request were also sent earlier, the rival would find its response in a cache.
        let is_source = trial.requests.iter().flat_map(TrialRequest::pieces).any(|it| it.source() == Some(rival.id));
        trial.before.retain(|earlier| *earlier != rival.id || is_source || rival.fixture.is_some());
        trial.tidy();
        trial
    }
}

impl Analyser {
    /// The races of the first of these pairs whose baseline responses differ.
    pub(super) fn races_of_reads(&self, candidates: &[ReadPair]) -> Result<Drafts, String> {
        let mut drafts = Drafts::default();
        for pair in candidates {
            let mut trial = self.model.with_other_read(self.shortest_trial(pair.id)?, pair);
            let run = self.play(&trial, SendMode::InTurn(&[0, 1]))?;
            let Some((own, rival)) = run.of(Part::Tried(0)).zip(run.of(Part::Tried(1))).next() else { continue };
            let differences = Rules::of(&trial, &self.runs.test.ignored).between_responses([&run, &run], [own, rival]);
            if differences.is_empty() || !own.answer.is_good() {
                continue;
            }
            flows::take_fallbacks(&mut trial.requests, &run);
            let [phase, _] = Phase::both(&AccessSet::of(&*self.trace(&trial)?, Part::Tried(0), pair.id));
            // What a read keeps in memory goes into its last statement, or into its response.
            let holds = phase.accesses.iter().rev().filter_map(|access| phase.hold(access)).take(2);
            let trial = Arc::new(trial);
            drafts.add(Tier::Likely, &trial, [0].into_iter().chain(TIMINGS_OF_THREADS).map(Form::Timing));
            drafts.add(Tier::Likely, &trial, holds);
            return Ok(drafts);
        }
        drafts.why_none = Some(Reason::new(Weight::Harmless, "both get the same response, or it is refused"));
        Ok(drafts)
    }
}
