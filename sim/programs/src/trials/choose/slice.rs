//! Selects the requests of a recording that a trial sends: of a long one, only those that the tried request needs, and the next few.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{Piece, Trial, TrialRequest};

use crate::{
    observe::protocols::secrets::is_secret,
    script::{Answer, SHORT, request::plain},
    trials::learn::{TestModel, routes::without_envelope},
};

/// In a long recording, at most this many requests are sent after the tried one.
pub(crate) const AFTER_MAX: usize = 10;

/// The most follow-up reads in a trial (its `look`), and the most of them for one route.
const LOOK_MAX: usize = 40;
const LOOK_PER_ROUTE_MAX: usize = 4;

impl TestModel {
    /// Returns trials of a request with more and more requests before it. The last one has all earlier requests.
    pub(crate) fn slices(&self, id: u32) -> Vec<Trial> {
        let (first, last) = self.test_case(id).into_inner();
        let count = (last + 1 - first) as usize;
        let after: Vec<u32> = (id + 1..=last).take(if count <= SHORT { count } else { AFTER_MAX }).collect();
        let needed = [&after[..], &[id]].concat();
        let changing = (first..id).filter(|id| self.step(*id).changes).chain(needed.clone()).collect();
        // A *prefix* is what is sent before. From short to long: only what is needed, also all changes of the test case,
        // the whole test case, and the whole recording.
        let mut prefixes = if count <= SHORT { vec![] } else { vec![self.needs(needed, id), self.needs(changing, id)] };
        let has_earlier_cases = first > 1;
        if has_earlier_cases {
            prefixes.push(self.needs((first..id).chain([id]).chain(after.clone()).collect(), id));
        }
        prefixes.push((1..id).collect());
        prefixes.dedup();
        prefixes.into_iter().map(|before| self.trial(before.into_iter().collect(), vec![id], after.clone())).collect()
    }

    /// The trial in which a later request is tried too. The sources of its values come before both.
    pub(super) fn with_rival(&self, single: &Trial, rival: u32) -> Trial {
        let sources = self.sources_between([single.tried[0], rival]).unwrap_or_default();
        self.with_lifted(single, rival, sources)
    }

    /// Like [`Self::with_rival`], but first sends all that may prepare the rival, such as the filling of its basket.
    pub(super) fn with_prepared_rival(&self, single: &Trial, rival: u32) -> Trial {
        let id = single.tried[0];
        let recent = (id + 1..rival).rev().filter(|other| self.step(*other).changes).take(AFTER_MAX);
        let mut lifted = self.needs(recent.chain([rival]).collect(), rival).split_off(&(id + 1));
        lifted.retain(|other| self.are_independent([id, *other]));
        self.with_lifted(single, rival, lifted)
    }

    /// Whether the second request can be sent before the first.
    pub(super) fn are_independent(&self, ids: [u32; 2]) -> bool {
        self.test_case(ids[0]).contains(&ids[1]) && !self.uses_response(ids) && self.sources_between(ids).is_some()
    }

    /// Whether the second request contains a value from the first one's response.
    pub(super) fn uses_response(&self, [first, second]: [u32; 2]) -> bool {
        self.request(second).pieces().any(|piece| piece.source() == Some(first))
    }

    /// The requests between the two from which the second takes values, directly or not. `None` if one of them needs the first.
    pub(super) fn sources_between(&self, [first, second]: [u32; 2]) -> Option<BTreeSet<u32>> {
        let (mut wanted, mut found) = (vec![second], BTreeSet::new());
        while let Some(id) = wanted.pop() {
            let sources = self.request(id).pieces().filter_map(Piece::source);
            wanted.extend(sources.filter(|source| *source > first && found.insert(*source)));
        }
        (!found.iter().any(|id| self.uses_response([first, *id]))).then_some(found)
    }

    /// Adds `rival` as a tried request. The `lifted` requests, which the test sends later, are moved before the race.
    fn with_lifted(&self, single: &Trial, rival: u32, lifted: BTreeSet<u32>) -> Trial {
        let id = single.tried[0];
        let mut before = self.needs(lifted.iter().copied().chain([rival]).collect(), id);
        before.extend(single.before.iter().copied().chain(lifted));
        let after = single.after.iter().copied().filter(|other| *other != rival && !before.contains(other)).collect();
        let mut race = self.trial(before.into_iter().collect(), vec![id, rival], after);
        for request in &mut race.requests {
            if let Some(analysed) = single.request(request.id) {
                request.clone_from(analysed);
            }
        }
        race
    }

    /// Chooses distinct follow-up reads from the test case of `id`, whose paths can be formed once the `done` requests are answered.
    /// Outside its path, a read may also use values of the `later` requests.
    pub(crate) fn follow_ups(&self, id: u32, done: &dyn Fn(u32) -> bool, later: &[u32], limit: usize) -> Vec<u32> {
        let can_be_formed = |read: &&TrialRequest| {
            read.path.iter().filter_map(Piece::source).all(done)
                && read.pieces().filter_map(Piece::source).all(|source| done(source) || later.contains(&source))
        };
        let shows = |status| status < 500 && !Answer::is_detour(status);
        let reads =
            self.test_case(id).map(|id| self.request(id)).filter(|it| it.is_read && shows(self.step(it.id).status));
        let mut reads: Vec<_> = reads.filter(|read| !self.is_for_provider(read.id)).filter(can_be_formed).collect();
        // What the test reads next is likeliest to show the effect. The distance of an earlier read counts three times.
        reads.sort_by_key(|read| if read.id > id { read.id - id } else { 3 * (id - read.id) });
        let (mut seen, mut per_route) = (BTreeSet::new(), BTreeMap::new());
        reads.retain(|read| {
            let users = read.headers.iter().filter(|(name, _)| is_secret(name)).flat_map(|(_, value)| value);
            // A user is known by the request that issued a credential, or else by the credential's text.
            let user: Vec<_> = users.map(|piece| piece.source().ok_or(piece)).collect();
            if !seen.insert((&read.service, &read.method, plain(&read.path), without_envelope(plain(&read.body)), user))
            {
                return false;
            }
            let count_of_route: &mut usize = per_route.entry(&self.step(read.id).route).or_default();
            *count_of_route += 1;
            self.steps.len() <= SHORT || *count_of_route <= LOOK_PER_ROUTE_MAX
        });
        reads.into_iter().take(limit).map(|read| read.id).collect()
    }

    fn trial(&self, before: Vec<u32>, tried: Vec<u32>, mut after: Vec<u32>) -> Trial {
        // A provider is judged by the calls that it gets, not by what the test reads from it.
        let used: BTreeSet<u32> =
            after.iter().flat_map(|id| self.request(*id).pieces()).filter_map(Piece::source).collect();
        after.retain(|id| !(self.is_for_provider(*id) && self.request(*id).is_read) || used.contains(id));
        let mut trial = self.whole.clone();
        trial.look = self.follow_ups(tried[0], &|id| before.contains(&id) || tried.contains(&id), &after, LOOK_MAX);
        trial.route.clone_from(&self.step(tried[0]).route);
        (trial.before, trial.tried, trial.after) = (before, tried, after);
        self.keep_true(&mut trial);
        trial.tidy();
        trial
    }

    /// Returns the `wanted` requests and all that they need, directly or not, as far as their ids are below `end`.
    pub(super) fn needs(&self, mut wanted: Vec<u32>, end: u32) -> BTreeSet<u32> {
        let mut all = BTreeSet::new();
        while let Some(id) = wanted.pop() {
            if !all.insert(id) {
                continue;
            }
            let request = self.request(id);
            for piece in request.pieces() {
                // A cookie needs the first page that set it, and the login. Other responses only renew it.
                if let Piece::Flow { from, .. } = piece {
                    wanted.extend(from.iter().rev().take(2));
                }
            }
            let first = *self.test_case(id).start();
            wanted.extend(self.request(first).fixture.is_some().then_some(first));
            let mut earlier = (first..id).filter(|other| self.step(*other).changes);
            // Add the requests that changed the same object, and those that introduced a name which the test has chosen.
            let object = request.path.iter().rev().find_map(Piece::source);
            let is_of_object = |other: &u32| self.request(*other).path.iter().rev().find_map(Piece::source) == object;
            wanted.extend(earlier.clone().filter(|other| object.is_some() && is_of_object(other)));
            let first_to_use = |name: &String| earlier.clone().find(|it| self.step(*it).names.contains(name));
            wanted.extend(self.step(id).names.iter().filter_map(first_to_use));
            // A session on the server needs its log-in, even if that has set no cookie.
            let session = |id: u32| {
                self.request(id)
                    .headers
                    .iter()
                    .filter(|it| it.0 == "cookie")
                    .flat_map(|it| &it.1)
                    .find_map(Piece::source)
            };
            wanted.extend(earlier.find(|other| session(id).is_some() && session(*other) == session(id)));
        }
        all.retain(|id| *id < end);
        all
    }
}
