//! The races of a pair whose later request needs the earlier one, as a withdrawal needs a deposit.
//!
//! Those two cannot meet. So the earlier request is sent as in the test, and then once more as the rival of the later one.

use std::sync::Arc;

use dacapo_harness::{
    plan::{Piece, Trial},
    tested::ledger::{Reason, Weight},
};

use super::{
    conflicts::Usage,
    holds::{self, Earliest},
    order::{Drafts, Tier},
    survey::Surveyor,
};
use crate::{
    script::{AccessKind, Answer, Footprint, Part},
    trials::learn::Learned,
};

/// Repetitions count their ids down from this one. Other requests that trials add count up from the end of the test.
const LAST_ID: u32 = Trial::IDS as u32 - 1;

impl Learned {
    /// Whether two changes write the same, other than the row that the first makes and the second names.
    pub(super) fn may_overwrite(&self, [first, second]: [u32; 2]) -> bool {
        let [own, other] = [first, second].map(|id| self.usage(id).writes);
        let path = &self.request(second).path;
        let only_makes = own.len() == 1 && path.iter().filter_map(Piece::source).any(|source| source == first);
        let accesses = self.step(first).footprint.accesses.iter();
        let mut updates = accesses.filter(|access| access.verb != "INSERT" && access.kind != AccessKind::Commit);
        let updates_common = updates.any(|access| !Usage::of_access(access).writes.is_disjoint(&other));
        self.step(first).changes && self.step(second).changes && updates_common && !only_makes
    }

    /// The request of which this is the repetition.
    pub(super) fn original_of(&self, id: u32) -> Option<u32> {
        LAST_ID.checked_sub(id).filter(|original| (1..=self.steps.len() as u32).contains(original))
    }
}

impl Surveyor {
    /// The likeliest holds of each for the other. `single` tries the later request alone.
    pub(super) fn races_with_repetition(&self, single: &Trial, earlier: u32) -> Result<Drafts, String> {
        let (later, id, mut drafts) = (single.tried[0], LAST_ID - earlier, Drafts::default());
        drafts.why_none = Some(Reason::new(Weight::Harmless, "the second needs the first, which cannot be sent twice"));
        let Some(original) = single.request(earlier).filter(|_| single.request(id).is_none()) else {
            return Ok(drafts);
        };
        let mut repetition = original.clone();
        (repetition.id, repetition.fixture) = (id, None);
        for (tried, [held, rival]) in [([id, later], [earlier, later]), ([later, id], [later, earlier])] {
            let mut trial = single.clone();
            trial.requests.push(repetition.clone());
            trial.tried = tried.into();
            trial.route.clone_from(&self.learned.step(held).route);
            let run = self.trace(&trial)?;
            let footprint = Footprint::of(&run, Part::Tried(0), tried[0]);
            if !run.answer_to(tried[0]).is_some_and(Answer::is_success) || footprint.writes().is_empty() {
                break;
            }
            drafts.why_none = None;
            let holds = holds::against(&footprint, &self.learned.usage(rival), Earliest::Start);
            drafts.add(Tier::Later, &Arc::new(trial), holds.likely);
        }
        Ok(drafts)
    }
}
