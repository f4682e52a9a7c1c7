//! Races two changes that cannot overlap where the test sends them. A *repetition* of one is sent as the rival of the other.
//!
//! * The later one needs the earlier one, as a withdrawal needs a deposit. Then the earlier one is also sent as in the test.
//! * They belong to different cases. Then the repetition takes the credentials of the other, and the object in its path.

use std::sync::Arc;

use dacapo_harness::{
    plans::plan::{Piece, Trial, TrialRequest},
    runs::judging::ledger::{Reason, Weight},
};

use super::{
    analysis::Analyser,
    conflicts::Usage,
    holds::{self, Earliest},
    order::{Drafts, Tier},
};
use crate::{
    observe::protocols::secrets::is_secret,
    script::{AccessKind, AccessSet, Answer, Part},
    trials::learn::TestModel,
};

/// Repetitions and siblings count their ids down from this one. Other requests that trials add count up from the end of the test.
pub(super) const LAST_ID: u32 = Trial::IDS as u32 - 1;

/// Why two changes of different cases do not race.
pub(super) const APART_REASON: &str = "they write the same, but never near each other in one case; send both in one";

impl TestModel {
    /// Whether two changes write the same resource, other than a row that the first creates and the second names.
    pub(super) fn may_overwrite(&self, [first, second]: [u32; 2]) -> bool {
        let [own, other] = [first, second].map(|id| self.usage(id).writes);
        let path = &self.request(second).path;
        let is_named = path.iter().filter_map(Piece::source).any(|source| source == first);
        let only_creates = is_named && own.len() == 1 && !self.shows_statements(first);
        let accesses = self.step(first).access_set.accesses.iter();
        let mut updates = accesses.filter(|access| access.verb != "INSERT" && access.kind != AccessKind::Commit);
        let updates_common = updates.any(|access| !Usage::of_access(access).writes.is_disjoint(&other));
        self.step(first).changes && self.step(second).changes && updates_common && !only_creates
    }

    /// Returns the id of the request that `id` repeats, if `id` is a repetition.
    pub(super) fn original_of(&self, id: u32) -> Option<u32> {
        LAST_ID.checked_sub(id).filter(|original| (1..=self.steps.len() as u32).contains(original))
    }
}

impl Analyser {
    /// Builds the likeliest holds of each request for the other. `single` tries the later request alone.
    pub(super) fn races_with_repetition(&self, single: &Trial, earlier: u32) -> Result<Drafts, String> {
        let (later, id, mut drafts) = (single.tried[0], LAST_ID - earlier, Drafts::default());
        let mut repetition = if let Some(original) = single.request(earlier) {
            drafts.why_none =
                Some(Reason::new(Weight::Harmless, "the second needs the first, which cannot be sent twice"));
            original.clone()
        } else {
            drafts.why_none = Some(Reason::new(Weight::Gap, APART_REASON));
            moved_beside(self.model.request(earlier), single.request(later).expect("it is tried"))
        };
        (repetition.id, repetition.fixture) = (id, None);
        // Each of the two is held once. `tried` has their ids in the trial, and `held` and `rival` are their ids in the test.
        for (tried, [held, rival]) in [([id, later], [earlier, later]), ([later, id], [later, earlier])] {
            let mut trial = single.clone();
            trial.requests.push(repetition.clone());
            trial.tried = tried.into();
            trial.route.clone_from(&self.model.step(held).route);
            let run = self.trace(&trial)?;
            let access_set = AccessSet::of(&run, Part::Tried(0), tried[0]);
            if !run.answer_to(tried[0]).is_some_and(Answer::is_success) {
                break;
            }
            if access_set.writes().is_empty() {
                // A write to a file may have been taken for logging, so the other order is still worth trying.
                if self.model.usage(held).may_pass_for_logging() {
                    continue;
                }
                break;
            }
            drafts.why_none = None;
            let holds = holds::against(&access_set, &self.model.usage(rival), Earliest::Start);
            drafts.add(Tier::Later, &Arc::new(trial), holds.likely);
        }
        Ok(drafts)
    }
}

/// Returns `request` with the credentials of `other`, and with the path of `other` as far as their routes agree.
fn moved_beside(request: &TrialRequest, other: &TrialRequest) -> TrialRequest {
    let mut moved = request.clone();
    moved.headers.retain(|(name, _)| !is_secret(name));
    moved.headers.extend(other.headers.iter().filter(|(name, _)| is_secret(name)).cloned());
    // A route is a method, a space and a path.
    let [own, others] = [request, other].map(|it| it.route.split(' ').nth(1).unwrap_or_default().split('/'));
    let common = own.zip(others).take_while(|(own, others)| own == others).count();
    moved.path = [split_path(&other.path, common).0, split_path(&request.path, common).1].concat();
    moved
}

/// Splits a path before its `nth` slash, counted from 1, or else before its query.
pub(super) fn split_path(path: &[Piece], nth: usize) -> (Vec<Piece>, Vec<Piece>) {
    let mut slashes = 0;
    for (position, piece) in path.iter().enumerate() {
        let Piece::Text(text) = piece else { continue };
        for (at, separator) in text.match_indices(['/', '?']) {
            slashes += 1;
            if slashes == nth || separator == "?" {
                let [head, tail] = [&text[..at], &text[at..]].map(|part| [Piece::Text(part.to_owned())]);
                return ([&path[..position], &head].concat(), [&tail, &path[position + 1..]].concat());
            }
        }
    }
    (path.to_vec(), Vec::new())
}
