//! Tells the ids that a test copies from those of fixtures, which it has written out.
//!
//! A sequence issues the same small numbers under every seed, so a replay alone confirms no such flow. It is believed if it names
//! the kind of object that its source has made, as `/orders/1` after `POST /orders`. Otherwise the test is replayed without the
//! source: an id that is still found there is that of a fixture.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plan::{Piece, TrialRequest};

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

/// The most runs, each without one route.
const RUNS_MAX: usize = 3;

/// A flow that may be a coincidence.
pub(crate) struct Doubt {
    source: u32,
    pub(super) user: u32,
    /// Its place among the pieces of its user.
    piece: usize,
    /// The name of its field, or the segment before it.
    slot: String,
}

impl TestModel {
    /// Makes text of the ids that turn out to be those of fixtures.
    pub(super) fn find_fixtures(&mut self, replay: &Replay<'_>, recorded: &[Answer]) {
        for (nth, (route, doubts)) in self.doubts(recorded).into_iter().enumerate() {
            let first = doubts.iter().map(|doubt| doubt.source).min().unwrap_or_default();
            let last = doubts.iter().map(|doubt| doubt.user).max().unwrap_or_default();
            // A later request of the route would be given the id instead.
            let omitted: BTreeSet<u32> = (first..=last).filter(|id| self.step(*id).route == route).collect();
            let script = in_order((1..=last).filter(|id| !omitted.contains(id)));
            let Some(Ok(run)) = (nth < RUNS_MAX).then(|| replay.play(&self.whole, script)) else {
                self.remark("hints", format!("no replay has confirmed the ids of {route}"));
                continue;
            };
            let mut failed = omitted;
            for (id, deviation) in replay.deviations(&run) {
                // Of a read, other content only shows that the source is missing from some list.
                if deviation == Deviation::Outcome
                    || run.answer_to(id).is_some_and(|answer| answer.outline() != replay.answer(id).outline())
                {
                    failed.insert(id);
                }
            }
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
                if or.len() < LONG
                    && !place.contains(COOKIE)
                    && Places::of(&recorded[source as usize - 1]).at(place).as_ref() == Some(or)
                    && !self.names_its_source(request, &slot, source, place)
                {
                    let doubt = Doubt { source, user: request.id, piece, slot: slot.name };
                    all.entry(self.step(source).route.clone()).or_default().push(doubt);
                }
            }
        }
        all
    }

    /// Whether a flow stands where the kind of object is meant that its source has made.
    fn names_its_source(&self, user: &TrialRequest, slot: &Slot, source: u32, place: &str) -> bool {
        let kind = slot.kind();
        let last_word = self.step(source).route.trim_end_matches(['/', ')']).rsplit(['/', '(']).next();
        let effects = Vec::from_iter(self.effects(source));
        let is_of_table = matches!(effects[..], [Resource::Table(table)] if is_kind_of(&kind, table));
        let is_of_route = last_word.is_some_and(|word| is_kind_of(&kind, word));
        user.is_signed || names_id(place) && (is_of_route || is_of_table || is_kind_of(&kind, place))
    }

    /// Without a sign-up all requests fail, whichever ids they have. Then a read has to show what the source has sent.
    fn is_confirmed(&self, doubt: &Doubt, failed: &BTreeSet<u32>, usual: &Answer) -> bool {
        let user = self.request(doubt.user);
        if credentials(user).any(|log_in| failed.contains(&log_in)) {
            return user.is_read && self.step(doubt.source).names.iter().any(|name| usual.body.contains(name));
        }
        failed.contains(&doubt.user)
    }
}
