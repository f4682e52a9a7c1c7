//! The races of a refused request that writes, such as a wrong PIN that is counted.
//!
//! Of the refusals that are [alike](super::likeness), the first races with its copy. Its trials end with the follow-up reads:
//! a test often goes on with the right PIN, which resets the counter, and would seem to repair a lost count.

use std::collections::BTreeMap;

use dacapo_harness::runs::judging::ledger::{Reason, Weight};

use super::{
    analysis::{Analyser, Analysis},
    order::Drafts,
    races,
};
use crate::{script::Resource, trials::learn::TestModel};

impl TestModel {
    /// Groups the refused requests that may write. The first of each group represents the others.
    pub(super) fn writing_refusals(&self) -> Vec<Vec<u32>> {
        let mut alike: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for id in self.own_requests() {
            let step = self.step(id);
            if step.is_refused && step.status < 500 && (!self.effects(id).is_empty() || self.may_publish(id)) {
                alike.entry(self.likeness(id)).or_default().push(id);
            }
        }
        alike.into_values().collect()
    }

    /// Whether the request uses the bus. An access set does not distinguish reads of the bus from writes.
    fn may_publish(&self, id: u32) -> bool {
        self.bus.clone().is_some_and(|bus| self.step(id).access_set.writes().contains(&Resource::Opaque(bus)))
    }
}

impl Analyser {
    pub(super) fn races_of_refusal(&self, id: u32) -> Result<Drafts, String> {
        let mut slice = self.shortest_trial(id)?;
        slice.tries_refusal = true;
        slice.after.clear();
        slice.tidy();
        let Analysis { trial, access_set, .. } = self.analyse_slice(slice)?;
        if trial.untested.is_none() {
            let drafts = races::with_copy(&trial, &access_set, &self.model.usage_of_state(&trial, &access_set));
            return Ok(Drafts { why_none: Some(Reason::pending()), ..drafts });
        }
        let reason = if self.model.effects(id).is_empty() {
            Reason::new(Weight::Harmless, "it is refused in the test")
        } else {
            Reason::new(Weight::Named, "it writes when it is refused, but no read shows that")
        };
        Ok(Drafts { why_none: Some(reason), ..Drafts::default() })
    }
}
