//! Chooses the pairs of different requests of a test that race with each other.
//!
//! A *change* (a successful write) races with the changes, refused requests and writing reads that conflict with it. For any two
//! kinds of request, one pair represents all. Each pair is charged to a target, whose budget is [`PAIRS_OF_TARGET_MAX`] pairs, so
//! their number is linear in the test. Pairs with a refused request come first, then those about one object, then those that share
//! a rarely used resource, then the nearest. The budget doubles for pairs that write the same resource, since those lose updates.
//! Every pair that is not chosen gets a reason.
//!
//! Access sets do not show memory. So each target also races with the next change, and with the next refusal before that.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_harness::{
    plans::plan::Piece,
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    conflicts::Usage,
    repetition::APART_REASON,
    targets::{Target, message},
};
use crate::{
    observe::protocols::secrets::is_secret,
    script::{Resource, request},
    trials::learn::TestModel,
};

/// The most conflicting pairs for each target.
pub(super) const PAIRS_OF_TARGET_MAX: usize = 4;

/// The rivals of a request are sought among this many following requests, not counting plain reads.
pub(super) const DISTANCE_MAX: usize = 200;

/// Two requests that race, in the order of the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) ids: [u32; 2],
    /// Their access sets conflict, so each is held while the other is served.
    pub(crate) conflicts: bool,
    /// No change lies between them, so they also race by timing.
    pub(crate) is_adjacent: bool,
}

/// The pairs of a test. Those likeliest to find a bug come first.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    pub(crate) chosen: Vec<Pair>,
    /// The pairs in which the later request races with a [repetition](super::repetition) of the earlier one.
    pub(crate) repeated: Vec<[u32; 2]>,
    /// The pairs that conflict but do not race, each with the reason.
    pub(crate) unchosen: Vec<([u32; 2], Reason)>,
    /// Some requests are too far apart to be considered.
    pub(crate) has_distant: bool,
}

/// A request that can take part in a race.
struct Racer<'a> {
    id: u32,
    kind: Kind<'a>,
    usage: Usage,
    /// The request itself, and the requests that created the objects which its path names.
    objects: BTreeSet<u32>,
    /// Values that may identify its rows: the segments of its path, its text and id fields, and its credentials.
    row_hints: BTreeSet<String>,
}

/// The class of a request. Requests of one kind are interchangeable in a pair.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind<'a> {
    /// Holds the position of its target, and its *variant*: the id of the first request that runs the same code.
    Change(usize, u32),
    /// Holds the route and the status.
    Refused(&'a str, u16),
    WritingRead(&'a str),
}

/// The sort key of a pair. The lowest is the likeliest to find a bug.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "they are compared in turn")]
struct Rank {
    /// The second request needs the response of the first, which has no background work after that response.
    comes_too_late: bool,
    /// The second request depends on the first through a request between them.
    is_indirect: bool,
    lacks_refusal: bool,
    lacks_common_object: bool,
    /// How many kinds of request use the rarest resource on which the two conflict.
    users: usize,
    distance: u32,
    ids: [u32; 2],
}

impl TestModel {
    pub(crate) fn pairs(&self, targets: &[Target]) -> Pairs {
        let (racers, mut pairs) = (self.racers(targets), Pairs::default());
        let spans_one_case = |window: &[Racer<'_>]| self.test_case(window[0].id).contains(&window[DISTANCE_MAX + 1].id);
        pairs.has_distant = racers.windows(DISTANCE_MAX + 2).any(spans_one_case);
        // How many pairs have been charged to each target.
        let mut spent = vec![0; targets.len()];
        let conflicting = self.conflicting(&racers);
        // Every two targets get one pair before their variants get any.
        let mut seen = BTreeSet::new();
        let (firsts, variant_pairs): (Vec<_>, Vec<_>) =
            conflicting.iter().partition(|(_, kinds)| seen.insert(kinds.map(Kind::without_variant)));
        for (rank, kinds) in firsts.into_iter().chain(variant_pairs) {
            let [one, other] = rank.ids.map(|id| self.usage(id).writes);
            let budget = if one.is_disjoint(&other) { PAIRS_OF_TARGET_MAX } else { 2 * PAIRS_OF_TARGET_MAX };
            let payer = kinds.iter().filter_map(|kind| kind.target()).min_by_key(|target| spent[*target]);
            let can_race = !rank.comes_too_late && !rank.is_indirect;
            // A repetition starts its own job, so it does not test the job of the object that the second request names.
            let needs_job = rank.is_indirect && !self.writes_before_response(rank.ids[0], &other);
            let depends_on_first = !can_race || self.uses_response(rank.ids);
            let is_repeated = depends_on_first && !needs_job && self.may_overwrite(rank.ids);
            let is_wanted = can_race || is_repeated;
            let Some(target) = payer.filter(|target| is_wanted && spent[*target] < budget) else {
                pairs.unchosen.push((rank.ids, rank.why_unchosen(is_wanted)));
                continue;
            };
            spent[target] += 1;
            pairs.chosen.extend(can_race.then_some(Pair { ids: rank.ids, conflicts: true, is_adjacent: false }));
            pairs.repeated.extend(is_repeated.then_some(rank.ids));
        }
        // Changes that are never near each other in one case can race only by a repetition.
        for ids in self.remote_pairs(targets, conflicting.keys().map(|rank| rank.ids)) {
            let own = (0..targets.len()).filter(|target| ids.contains(&targets[*target].requests[0]));
            match own.min_by_key(|target| spent[*target]).filter(|target| spent[*target] < PAIRS_OF_TARGET_MAX) {
                Some(target) if self.may_overwrite(ids) => {
                    spent[target] += 1;
                    pairs.repeated.push(ids);
                }
                _ => pairs.unchosen.push((ids, Reason::new(Weight::Named, APART_REASON))),
            }
        }
        for ids in targets.iter().filter_map(|target| self.with_overwriting_read(target.requests[0])) {
            let why = "the change writes only what reads write too, such as a session that each request saves";
            pairs.unchosen.push((ids, Reason::new(Weight::Named, why)));
        }
        for ids in targets.iter().flat_map(|target| self.adjacent_pairs(target.requests[0], &racers)) {
            match pairs.chosen.iter_mut().find(|pair| pair.ids == ids) {
                Some(pair) => pair.is_adjacent = true,
                None => pairs.chosen.push(Pair { ids, conflicts: false, is_adjacent: true }),
            }
        }
        pairs
    }

    /// Whether one is a copy of the other.
    pub(super) fn are_equal(&self, ids: [u32; 2]) -> bool {
        let [one, other] = ids.map(|id| self.request(id));
        one.route == other.route && one.pieces().eq(other.pieces())
    }

    /// Returns one pair for every two routes that write the same resource, and have no pair among `considered`.
    /// Sessions do not count, since each test case has its own.
    pub(super) fn remote_pairs(&self, targets: &[Target], considered: impl Iterator<Item = [u32; 2]>) -> Vec<[u32; 2]> {
        let routes = |ids: [u32; 2]| BTreeSet::from(ids.map(|id| &self.step(id).route));
        let mut known: BTreeSet<_> = considered.map(routes).collect();
        let writes: BTreeMap<u32, _> =
            targets.iter().map(|it| (it.requests[0], self.usage(it.requests[0]).writes)).collect();
        let is_session =
            |it: &Resource| matches!(it, Resource::Table(name) if self.whole.session_tables.contains(name));
        let mut remote = Vec::new();
        for (&first, own) in &writes {
            for (&second, other) in writes.range(first + 1..) {
                let both = routes([first, second]);
                let are_different_routes = both.len() == 2;
                if are_different_routes && !own.intersection(other).all(is_session) && known.insert(both) {
                    remote.push([first, second]);
                }
            }
        }
        remote
    }

    /// A change that writes only housekeeping data may have its effect there. Pairs it with a later read that could undo that.
    fn with_overwriting_read(&self, id: u32) -> Option<[u32; 2]> {
        if !self.usage(id).writes.is_empty() {
            return None;
        }
        let written = Usage::of(&self.step(id).access_set).writes;
        let overwrites = |other: &u32| {
            let Usage { reads, writes } = Usage::of(&self.step(*other).access_set);
            self.request(*other).is_read && reads.intersection(&writes).any(|it| written.contains(it))
        };
        let test_case = self.test_case(id);
        let read = self.own_requests().filter(|other| *other > id && test_case.contains(other)).find(overwrites)?;
        Some([id, read])
    }

    fn row_hints(&self, id: u32) -> BTreeSet<String> {
        let sent = message(self.request(id));
        let mut hints: BTreeSet<String> = request::path(&sent).split('/').map(str::to_owned).collect();
        let mut fields = request::fields_with_uploads(&sent);
        fields.retain(|(name, value)| request::ends_like_id(name) || value.parse::<f64>().is_err());
        fields.extend(sent.headers.into_iter().filter(|(name, _)| is_secret(name)));
        hints.extend(fields.into_iter().map(|(_, value)| value));
        hints
    }

    fn racers(&self, targets: &[Target]) -> Vec<Racer<'_>> {
        let mut kinds = BTreeMap::new();
        for (position, target) in targets.iter().enumerate() {
            let mut handlers = BTreeMap::new();
            for (id, stand_in) in self.representatives(target, target.requests[0]) {
                let first = *handlers.entry(self.handler(id)).or_insert(id);
                // Where statements are visible, they alone tell variants apart. Elsewhere, what the requests send does so too.
                let representative = stand_in.filter(|_| !self.shows_statements(id)).unwrap_or(first);
                kinds.insert(id, Kind::Change(position, representative));
            }
        }
        let mut racers = Vec::new();
        for id in self.own_requests() {
            let (step, request) = (self.step(id), self.request(id));
            let usage = self.usage(id);
            let kind = match kinds.get(&id) {
                Some(kind) => *kind,
                None if request.is_read && !usage.writes.is_empty() => Kind::WritingRead(&step.route),
                None if !request.is_read && step.is_refused => Kind::Refused(&step.route, step.status),
                None => continue,
            };
            let objects = request.path.iter().filter_map(Piece::source).chain([id]).collect();
            racers.push(Racer { id, kind, usage, objects, row_hints: self.row_hints(id) });
        }
        racers
    }

    /// Returns the best pair for every two kinds that conflict, ordered by rank.
    fn conflicting<'a>(&self, racers: &[Racer<'a>]) -> BTreeMap<Rank, [Kind<'a>; 2]> {
        let mut resource_users: BTreeMap<&Resource, BTreeSet<Kind<'_>>> = BTreeMap::new();
        for racer in racers {
            for resource in racer.usage.reads.union(&racer.usage.writes) {
                resource_users.entry(resource).or_default().insert(racer.kind);
            }
        }
        let mut best: BTreeMap<[Kind<'_>; 2], (_, Rank)> = BTreeMap::new();
        for (position, first) in racers.iter().enumerate() {
            let test_case = self.test_case(first.id);
            for second in racers[position + 1..].iter().take(DISTANCE_MAX).take_while(|it| test_case.contains(&it.id)) {
                let Some(kinds) = Kind::of_pair(first.kind, second.kind) else { continue };
                let user_counts = first.usage.contested(&second.usage).map(|it| resource_users[it].len());
                // Without a contested resource, which one writes and the other uses, they do not conflict.
                let Some(users) = user_counts.min() else { continue };
                // The first two fields begin at their best. They are computed below, if the pair can win at all.
                let mut rank = Rank {
                    comes_too_late: false,
                    is_indirect: false,
                    lacks_refusal: !matches!(second.kind, Kind::Refused(..)),
                    lacks_common_object: first.objects.is_disjoint(&second.objects),
                    users,
                    distance: second.id - first.id,
                    ids: [first.id, second.id],
                };
                // Among the pairs of two kinds, prefer the one whose requests name the same rows.
                let common = Reverse(first.row_hints.intersection(&second.row_hints).count());
                let sort_key =
                    |rank: Rank| ((rank.comes_too_late, rank.is_indirect, rank.lacks_common_object, common), rank);
                let is_better = |rank: Rank| best.get(&kinds).is_none_or(|other| sort_key(rank) < *other);
                if !is_better(rank) || self.are_equal(rank.ids) {
                    continue;
                }
                rank.is_indirect = self.sources_between(rank.ids).is_none();
                // A request that needs the other's response can overlap only with the other's background work.
                let needs_response = rank.is_indirect || self.uses_response(rank.ids);
                rank.comes_too_late = needs_response && !self.has_background_work(first.id);
                if is_better(rank) {
                    best.insert(kinds, sort_key(rank));
                }
            }
        }
        best.into_iter().map(|(kinds, (_, rank))| (rank, kinds)).collect()
    }

    fn writes_before_response(&self, id: u32, resources: &BTreeSet<Resource>) -> bool {
        let mut foreground = self.step(id).access_set.accesses.iter().filter(|access| access.late_us.is_none());
        foreground.any(|access| !Usage::of_access(access).writes.is_disjoint(resources))
    }

    fn has_background_work(&self, id: u32) -> bool {
        self.step(id).access_set.accesses.iter().any(|access| access.late_us.is_some())
    }

    /// Pairs request `id` with the next change, and with a refusal that directly follows it, if they are independent.
    fn adjacent_pairs(&self, id: u32, racers: &[Racer<'_>]) -> Vec<[u32; 2]> {
        let later = || racers.iter().filter(|racer| racer.id > id && !matches!(racer.kind, Kind::WritingRead(_)));
        let refusal = later().next().filter(|racer| racer.kind.target().is_none());
        let change = later().find(|racer| racer.kind.target().is_some());
        let pairs = refusal.into_iter().chain(change).map(|racer| [id, racer.id]);
        pairs.filter(|ids| !self.are_equal(*ids) && self.are_independent(*ids)).collect()
    }
}

impl Rank {
    fn why_unchosen(self, is_beyond_limit: bool) -> Reason {
        if is_beyond_limit {
            Reason::new(
                Weight::Named,
                "each request races only with those that are likeliest to conflict; a shorter test reaches the others",
            )
        } else if self.comes_too_late {
            Reason::new(Weight::Harmless, "the second needs the response of the first")
        } else {
            Reason::new(
                Weight::Named,
                "the second could meet the first one's background work only after a third request",
            )
        }
    }
}

impl Kind<'_> {
    const fn target(self) -> Option<usize> {
        if let Self::Change(target, _) = self { Some(target) } else { None }
    }

    /// The kind that all requests of its target share.
    const fn without_variant(self) -> Self {
        if let Self::Change(target, _) = self { Self::Change(target, 0) } else { self }
    }

    /// Returns the key of a pair of requests with these kinds, in this order. `None` if such requests do not race.
    fn of_pair(first: Self, second: Self) -> Option<[Self; 2]> {
        match (first, second) {
            (Self::Change(..), Self::Change(..)) => Some([first.min(second), first.max(second)]),
            // The order decides whether a cache is full, and whether the change has caused the refusal.
            (Self::Change(..), _) | (Self::WritingRead(_), Self::Change(..)) => Some([first, second]),
            _ => None,
        }
    }
}
