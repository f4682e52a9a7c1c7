//! Which different requests of a test race with each other.
//!
//! A change races with the changes, refused requests and writing reads that conflict with it. One pair of requests stands for all
//! of its two kinds. Each target pays for at most [`PAIRS_OF_TARGET_MAX`] pairs, so their number is linear in the test. Pairs with a
//! refused request come first, then those about one object, then those that share what few others use, then the nearest.
//!
//! Footprints do not show memory. So each target also races with the next change, and with the next refusal before that.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plan::Piece;

use super::{conflicts::Usage, targets::Target};
use crate::{script::Resource, trials::learn::Learned};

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
    /// How many more conflict.
    pub(crate) left_out: usize,
    /// How many cannot meet, since a request between them would have to be sent during the hold.
    pub(crate) indirect: usize,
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
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind<'a> {
    /// By the position of its target.
    Change(usize),
    /// By route and status.
    Refused(&'a str, u16),
    WritingRead(&'a str),
}

/// The lowest is the likeliest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_indirect: bool,
    lacks_refusal: bool,
    lacks_common_object: bool,
    /// How many kinds use the rarest thing that the two contest.
    users: usize,
    distance: u32,
    ids: [u32; 2],
}

impl Learned {
    pub(crate) fn pairs(&self, targets: &[Target]) -> Pairs {
        let (racers, mut pairs) = (self.racers(targets), Pairs::default());
        pairs.has_distant =
            racers.windows(DISTANCE_MAX + 2).any(|it| self.scene(it[0].id).contains(&it[DISTANCE_MAX + 1].id));
        let mut paid = vec![0; targets.len()];
        for (rank, kinds) in self.conflicting(&racers) {
            let payer = kinds.into_iter().filter_map(Kind::target).min_by_key(|target| paid[*target]);
            match payer.filter(|target| paid[*target] < PAIRS_OF_TARGET_MAX) {
                _ if rank.is_indirect => pairs.indirect += 1,
                Some(target) => {
                    paid[target] += 1;
                    pairs.chosen.push(Pair { ids: rank.ids, conflicts: true, is_adjacent: false });
                }
                None => pairs.left_out += 1,
            }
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

    fn racers(&self, targets: &[Target]) -> Vec<Racer<'_>> {
        let mut target_of = BTreeMap::new();
        for (position, target) in targets.iter().enumerate() {
            target_of.extend(target.requests.iter().map(|id| (*id, position)));
        }
        let mut racers = Vec::new();
        for id in self.own_requests() {
            let (step, request) = (self.step(id), self.request(id));
            let usage = self.usage(id);
            let kind = match target_of.get(&id) {
                Some(target) => Kind::Change(*target),
                None if request.is_read && !usage.writes.is_empty() => Kind::WritingRead(&step.route),
                None if !request.is_read && step.is_refused => Kind::Refused(&step.route, step.status),
                None => continue,
            };
            let objects = request.path.iter().filter_map(Piece::source).chain([id]).collect();
            racers.push(Racer { id, kind, usage, objects });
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
        let mut best: BTreeMap<[Kind<'_>; 2], Rank> = BTreeMap::new();
        for (position, first) in racers.iter().enumerate() {
            let scene = self.scene(first.id);
            for second in racers[position + 1..].iter().take(DISTANCE_MAX).take_while(|it| scene.contains(&it.id)) {
                let Some(kinds) = Kind::of_pair(first.kind, second.kind) else { continue };
                let Some(users) = first.usage.contested(&second.usage).map(|it| users[it].len()).min() else {
                    continue;
                };
                let mut rank = Rank {
                    is_indirect: false,
                    lacks_refusal: !matches!(second.kind, Kind::Refused(..)),
                    lacks_common_object: first.objects.is_disjoint(&second.objects),
                    users,
                    distance: second.id - first.id,
                    ids: [first.id, second.id],
                };
                let is_better = |rank: Rank| best.get(&kinds).is_none_or(|other| rank < *other);
                if !is_better(rank) || self.are_equal(rank.ids) {
                    continue;
                }
                rank.is_indirect = self.sources_between(rank.ids).is_none();
                // A request that needs the other's response can meet only its background work.
                let needs_response = rank.is_indirect || self.uses_response(rank.ids);
                if is_better(rank) && (!needs_response || self.has_background_work(first.id)) {
                    best.insert(kinds, rank);
                }
            }
        }
        best.into_iter().map(|(kinds, rank)| (rank, kinds)).collect()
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

impl Kind<'_> {
    const fn target(self) -> Option<usize> {
        if let Self::Change(target) = self { Some(target) } else { None }
    }

    /// What two requests in this order stand for, if they race at all.
    fn of_pair(first: Self, second: Self) -> Option<[Self; 2]> {
        match (first, second) {
            (Self::Change(_), Self::Change(_)) => Some([first.min(second), first.max(second)]),
            // The order decides whether a cache is full, and whether the change has caused the refusal.
            (Self::Change(_), _) | (Self::WritingRead(_), Self::Change(_)) => Some([first, second]),
            _ => None,
        }
    }
}
