//! Which different requests of a test race with each other.
//!
//! A change races with the changes, refused requests and writing reads that conflict with it. One pair of requests stands for all
//! of its two kinds. Each target pays for at most [`PAIRS_OF_TARGET_MAX`] pairs, so their number is linear in the test. Pairs with a
//! refused request come first, then those about one object, then those that share what few others use, then the nearest.
//! It pays for as many again in which both write the same, since those lose updates. Each other pair gets a reason.
//!
//! Footprints do not show memory. So each target also races with the next change, and with the next refusal before that.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_harness::{
    plan::Piece,
    tested::ledger::{Reason, Weight},
};

use super::{
    conflicts::Usage,
    repetition::APART,
    targets::{Target, message},
};
use crate::{
    observe::protocols::secrets::is_secret,
    script::{Resource, request},
    trials::learn::TestModel,
};

/// The most conflicting pairs for each target.
pub(super) const PAIRS_OF_TARGET_MAX: usize = 4;

/// The rivals of a request are sought among so many that follow it, not counting plain reads.
pub(super) const DISTANCE_MAX: usize = 200;

/// Two requests that race, in the order of the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) ids: [u32; 2],
    /// Their footprints conflict, so each is held for the other.
    pub(crate) conflicts: bool,
    /// No change lies between them, so they also race by timing.
    pub(crate) is_adjacent: bool,
}

/// The pairs of a test, the likeliest first.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    pub(crate) chosen: Vec<Pair>,
    /// The later one meets a [repetition](super::repetition) of the earlier one.
    pub(crate) repeated: Vec<[u32; 2]>,
    /// Those that conflict, and do not race.
    pub(crate) unchosen: Vec<([u32; 2], Reason)>,
    /// Some requests are too far apart to be considered.
    pub(crate) has_distant: bool,
}

/// A request that can take part in a race.
struct Racer<'a> {
    id: u32,
    kind: Kind<'a>,
    usage: Usage,
    /// The requests that have made what its path names.
    objects: BTreeSet<u32>,
    /// What may name its rows: the values in its path, its texts and ids, and its credentials.
    marks: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind<'a> {
    /// By the position of its target, and the first request that runs the same code.
    Change(usize, u32),
    /// By route and status.
    Refused(&'a str, u16),
    WritingRead(&'a str),
}

/// The lowest is the likeliest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "they are compared in turn")]
struct Rank {
    /// The second needs the response of the first, which has no work after that.
    comes_too_late: bool,
    is_indirect: bool,
    lacks_refusal: bool,
    lacks_common_object: bool,
    /// How many kinds use the rarest thing that the two contest.
    users: usize,
    distance: u32,
    ids: [u32; 2],
}

impl TestModel {
    pub(crate) fn pairs(&self, targets: &[Target]) -> Pairs {
        let (racers, mut pairs) = (self.racers(targets), Pairs::default());
        pairs.has_distant =
            racers.windows(DISTANCE_MAX + 2).any(|it| self.scene(it[0].id).contains(&it[DISTANCE_MAX + 1].id));
        let (mut paid, conflicting) = (vec![0; targets.len()], self.conflicting(&racers));
        // Each two targets have one pair before their variants have any.
        let mut seen = BTreeSet::new();
        let (firsts, of_variants): (Vec<_>, Vec<_>) =
            conflicting.iter().partition(|(_, kinds)| seen.insert(kinds.map(Kind::general)));
        for (rank, kinds) in firsts.into_iter().chain(of_variants) {
            let [one, other] = rank.ids.map(|id| self.usage(id).writes);
            let most = if one.is_disjoint(&other) { PAIRS_OF_TARGET_MAX } else { 2 * PAIRS_OF_TARGET_MAX };
            let payer = kinds.iter().filter_map(|kind| kind.target()).min_by_key(|target| paid[*target]);
            let can_meet = !rank.comes_too_late && !rank.is_indirect;
            // A repetition has a job of its own, and says nothing of the one whose object the second names.
            let needs_job = rank.is_indirect && !self.writes_before_response(rank.ids[0], &other);
            let is_repeated = (!can_meet || self.uses_response(rank.ids)) && !needs_job && self.may_overwrite(rank.ids);
            let is_wanted = can_meet || is_repeated;
            let Some(target) = payer.filter(|target| is_wanted && paid[*target] < most) else {
                pairs.unchosen.push((rank.ids, rank.why_unchosen(is_wanted)));
                continue;
            };
            paid[target] += 1;
            pairs.chosen.extend(can_meet.then_some(Pair { ids: rank.ids, conflicts: true, is_adjacent: false }));
            pairs.repeated.extend(is_repeated.then_some(rank.ids));
        }
        for ids in self.strangers(targets, conflicting.keys().map(|rank| rank.ids)) {
            let own = (0..targets.len()).filter(|target| ids.contains(&targets[*target].requests[0]));
            match own.min_by_key(|target| paid[*target]).filter(|target| paid[*target] < PAIRS_OF_TARGET_MAX) {
                Some(target) if self.may_overwrite(ids) => {
                    paid[target] += 1;
                    pairs.repeated.push(ids);
                }
                _ => pairs.unchosen.push((ids, Reason::new(Weight::Named, APART))),
            }
        }
        for ids in targets.iter().filter_map(|target| self.with_overwriting_read(target.requests[0])) {
            let why = "the change writes only what reads write too, such as a session that each request saves";
            pairs.unchosen.push((ids, Reason::new(Weight::Named, why)));
        }
        for ids in targets.iter().flat_map(|target| self.adjacent(target.requests[0], &racers)) {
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

    /// One pair for each two routes that write the same, and have none among those that were considered.
    /// Sessions do not count, since each case has its own.
    pub(super) fn strangers(&self, targets: &[Target], considered: impl Iterator<Item = [u32; 2]>) -> Vec<[u32; 2]> {
        let routes = |ids: [u32; 2]| BTreeSet::from(ids.map(|id| &self.step(id).route));
        let mut known: BTreeSet<_> = considered.map(routes).collect();
        let writes: BTreeMap<u32, _> =
            targets.iter().map(|it| (it.requests[0], self.usage(it.requests[0]).writes)).collect();
        let is_session =
            |it: &Resource| matches!(it, Resource::Table(name) if self.whole.session_tables.contains(name));
        let mut strangers = Vec::new();
        for (&first, own) in &writes {
            for (&second, other) in writes.range(first + 1..) {
                let both = routes([first, second]);
                if both.len() == 2 && !own.intersection(other).all(is_session) && known.insert(both) {
                    strangers.push([first, second]);
                }
            }
        }
        strangers
    }

    /// A change that writes nothing but housekeeping may have its effect there. Returns it with a read that could undo that.
    fn with_overwriting_read(&self, id: u32) -> Option<[u32; 2]> {
        if !self.usage(id).writes.is_empty() {
            return None;
        }
        let written = Usage::of(&self.step(id).footprint).writes;
        let overwrites = |other: &u32| {
            let Usage { reads, writes } = Usage::of(&self.step(*other).footprint);
            self.request(*other).is_read && reads.intersection(&writes).any(|it| written.contains(it))
        };
        let scene = self.scene(id);
        let read = self.own_requests().filter(|other| *other > id && scene.contains(other)).find(overwrites)?;
        Some([id, read])
    }

    fn marks(&self, id: u32) -> BTreeSet<String> {
        let sent = message(self.request(id));
        let mut marks: BTreeSet<String> = request::path(&sent).split('/').map(str::to_owned).collect();
        let mut fields = request::fields_with_uploads(&sent);
        fields.retain(|(name, value)| request::ends_like_id(name) || value.parse::<f64>().is_err());
        fields.extend(sent.headers.into_iter().filter(|(name, _)| is_secret(name)));
        marks.extend(fields.into_iter().map(|(_, value)| value));
        marks
    }

    fn racers(&self, targets: &[Target]) -> Vec<Racer<'_>> {
        let mut kinds = BTreeMap::new();
        for (position, target) in targets.iter().enumerate() {
            let mut handlers = BTreeMap::new();
            for (id, stand_in) in self.stand_ins(target, target.requests[0]) {
                let first = *handlers.entry(self.handler(id)).or_insert(id);
                let alike = stand_in.filter(|_| !self.shows_statements(id)).unwrap_or(first);
                kinds.insert(id, Kind::Change(position, alike));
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
            racers.push(Racer { id, kind, usage, objects, marks: self.marks(id) });
        }
        racers
    }

    /// The best pair of each two kinds that conflict, the likeliest first.
    fn conflicting<'a>(&self, racers: &[Racer<'a>]) -> BTreeMap<Rank, [Kind<'a>; 2]> {
        let mut users: BTreeMap<&Resource, BTreeSet<Kind<'_>>> = BTreeMap::new();
        for racer in racers {
            for resource in racer.usage.reads.union(&racer.usage.writes) {
                users.entry(resource).or_default().insert(racer.kind);
            }
        }
        let mut best: BTreeMap<[Kind<'_>; 2], (_, Rank)> = BTreeMap::new();
        for (position, first) in racers.iter().enumerate() {
            let scene = self.scene(first.id);
            for second in racers[position + 1..].iter().take(DISTANCE_MAX).take_while(|it| scene.contains(&it.id)) {
                let Some(kinds) = Kind::of_pair(first.kind, second.kind) else { continue };
                let Some(users) = first.usage.contested(&second.usage).map(|it| users[it].len()).min() else {
                    continue;
                };
                let mut rank = Rank {
                    comes_too_late: false,
                    is_indirect: false,
                    lacks_refusal: !matches!(second.kind, Kind::Refused(..)),
                    lacks_common_object: first.objects.is_disjoint(&second.objects),
                    users,
                    distance: second.id - first.id,
                    ids: [first.id, second.id],
                };
                // Of the pairs of two kinds, the one that names the same rows is best.
                let common = Reverse(first.marks.intersection(&second.marks).count());
                let merit =
                    |rank: Rank| ((rank.comes_too_late, rank.is_indirect, rank.lacks_common_object, common), rank);
                let is_better = |rank: Rank| best.get(&kinds).is_none_or(|other| merit(rank) < *other);
                if !is_better(rank) || self.are_equal(rank.ids) {
                    continue;
                }
                rank.is_indirect = self.sources_between(rank.ids).is_none();
                // A request that needs the other's response can meet only its background work.
                let needs_response = rank.is_indirect || self.uses_response(rank.ids);
                rank.comes_too_late = needs_response && !self.has_background_work(first.id);
                if is_better(rank) {
                    best.insert(kinds, merit(rank));
                }
            }
        }
        best.into_iter().map(|(kinds, (_, rank))| (rank, kinds)).collect()
    }

    fn writes_before_response(&self, id: u32, resources: &BTreeSet<Resource>) -> bool {
        let mut prompt = self.step(id).footprint.accesses.iter().filter(|access| access.late_us.is_none());
        prompt.any(|access| !Usage::of_access(access).writes.is_disjoint(resources))
    }

    fn has_background_work(&self, id: u32) -> bool {
        self.step(id).footprint.accesses.iter().any(|access| access.late_us.is_some())
    }

    fn adjacent(&self, id: u32, racers: &[Racer<'_>]) -> Vec<[u32; 2]> {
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
    const fn general(self) -> Self {
        if let Self::Change(target, _) = self { Self::Change(target, 0) } else { self }
    }

    /// What two requests in this order stand for, if they race at all.
    fn of_pair(first: Self, second: Self) -> Option<[Self; 2]> {
        match (first, second) {
            (Self::Change(..), Self::Change(..)) => Some([first.min(second), first.max(second)]),
            // The order decides whether a cache is full, and whether the change has caused the refusal.
            (Self::Change(..), _) | (Self::WritingRead(_), Self::Change(..)) => Some([first, second]),
            _ => None,
        }
    }
}
