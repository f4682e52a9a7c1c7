//! Distinguishes the ids that a test copies from responses (*flows*) from the hard-coded ids of fixtures.
//!
//! A sequence issues the same small numbers under every seed, so a replay alone confirms no such flow. A flow is trusted if it
//! names the kind of object that its source has created, as `/orders/1` after `POST /orders`. Otherwise the test is replayed
//! without the source: an id that still exists there belongs to a fixture.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{Piece, TrialRequest};

use super::{
    TestModel,
    flows::{Slot, is_kind_of, names_id},
    gist::Deviation,
    replay::{Replay, in_order},
    sessions::credentials,
};
use crate::script::{
    Answer, Resource,
    places::{COOKIE, LONG, Places},
};

/// At most this many runs are made, each without one route.
const RUNS_MAX: usize = 3;

/// A flow that may be a coincidence.
pub(crate) struct Doubt {
    source: u32,
    pub(super) user: u32,
    /// The flow's index among the pieces of `user`, the request that sends the value.
    piece: usize,
    /// The name of its field, or the segment before it.
    slot: String,
}

impl TestModel {
    /// Replaces by fixed text the flows that turn out to be ids of fixtures.
    pub(super) fn find_fixtures(&mut self, replay: &Replay<'_>, recorded: &[Answer]) {
        for (nth, (route, doubts)) in self.doubts(recorded).into_iter().enumerate() {
            let first = doubts.iter().map(|doubt| doubt.source).min().unwrap_or_default();
            let last = doubts.iter().map(|doubt| doubt.user).max().unwrap_or_default();
            // Omit the route's later requests too, since one of them would be given the id instead.
            let omitted: BTreeSet<u32> = (first..=last).filter(|id| self.step(*id).route == route).collect();
            let script = in_order((1..=last).filter(|id| !omitted.contains(id)));
            let Some(Ok(run)) = (nth < RUNS_MAX).then(|| replay.play(&self.whole, script)) else {
                self.remark("hints", format!("no replay has confirmed the ids of {route}"));
                continue;
            };
            let mut failed = omitted;
            for (id, deviation) in replay.deviations(&run) {
                // For a read, different content only shows that the source is missing from some list.
                if deviation == Deviation::Outcome
                    || run.answer_to(id).is_some_and(|answer| answer.outline() != replay.answer(id).outline())
                {
                    failed.insert(id);
                }
            }
            // One confirmed flow confirms all that go into the same slot.
            let confirmed = doubts.iter().filter(|it| self.is_confirmed(it, &failed, replay.answer(it.user)));
            let slots: BTreeSet<&String> = confirmed.map(|doubt| &doubt.slot).collect();
            for doubt in doubts.iter().filter(|doubt| !slots.contains(&doubt.slot)) {
                if let Some(piece) = self.request_mut(doubt.user).pieces_mut().nth(doubt.piece)
                    && let Piece::Flow { or, .. } = piece
                {
                    *piece = Piece::Text(std::mem::take(or));
                }
            }
        }
    }

    /// The doubtful flows, by the routes of their sources.
    pub(super) fn doubts(&self, recorded: &[Answer]) -> BTreeMap<String, Vec<Doubt>> {
        let mut all: BTreeMap<String, Vec<Doubt>> = BTreeMap::new();
        for request in &self.whole.requests {
            for (piece, (flow, slot)) in request.pieces().zip(Slot::of_pieces(request)).enumerate() {
                let (Piece::Flow { place, or, .. }, Some(source)) = (flow, flow.source()) else { continue };
                // `or` is the flow's value in the replay. A long one, a cookie, or one that the recording did not have is no coincidence.
                let may_be_chance = or.len() < LONG
                    && !place.contains(COOKIE)
                    && Places::of(&recorded[source as usize - 1]).at(place).as_ref() == Some(or);
                if may_be_chance && !self.names_its_source(request, &slot, source, place) {
                    let doubt = Doubt { source, user: request.id, piece, slot: slot.name };
                    all.entry(self.step(source).route.clone()).or_default().push(doubt);
                }
            }
        }
        all
    }

    /// Whether a flow is used in a place that means the kind of object which its source has created.
    fn names_its_source(&self, user: &TrialRequest, slot: &Slot, source: u32, place: &str) -> bool {
        let kind = slot.kind();
        let last_word = self.step(source).route.trim_end_matches(['/', ')']).rsplit(['/', '(']).next();
        let effects = Vec::from_iter(self.effects(source));
        let is_of_table = matches!(effects[..], [Resource::Table(table)] if is_kind_of(&kind, table));
        let is_of_route = last_word.is_some_and(|word| is_kind_of(&kind, word));
        let has_same_kind = is_of_route || is_of_table || is_kind_of(&kind, place);
        user.is_signed || (names_id(place) && has_same_kind)
    }

    /// Whether the flow is real. Without a sign-up all requests fail, whatever their ids, so a read must show what the source sent.
    fn is_confirmed(&self, doubt: &Doubt, failed: &BTreeSet<u32>, usual: &Answer) -> bool {
        let user = self.request(doubt.user);
        if credentials(user).any(|log_in| failed.contains(&log_in)) {
            return user.is_read && self.step(doubt.source).names.iter().any(|name| usual.body.contains(name));
        }
        failed.contains(&doubt.user)
    }
}
