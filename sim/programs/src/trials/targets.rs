//! Which requests of a recording are tried.

use std::collections::{BTreeMap, BTreeSet};

use super::{exchange::Exchange, learning::Learned, routes, slice::SHORT};

impl Learned {
    /// In a long recording, one that a read follows stands for its kind. Each route comes once before any comes again.
    pub(super) fn choose_targets(&mut self, exchanges: &[Exchange]) {
        let mut kinds: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for (id, exchange) in (1..).zip(exchanges).filter(|(id, _)| self.step(*id).changes) {
            kinds.entry((&self.step(id).route, routes::shape(exchange))).or_default().push(id);
        }
        let is_read_back =
            |id: &&u32| exchanges.len() > SHORT && self.whole.request(**id + 1).is_some_and(|next| next.is_read);
        let chosen: BTreeSet<u32> =
            kinds.values().map(|ids| *ids.iter().find(is_read_back).unwrap_or(&ids[0])).collect();
        let mut targets = Vec::from_iter(chosen.clone());
        targets.sort_by_cached_key(|id| {
            chosen.range(..id).filter(|it| self.step(**it).route == self.step(*id).route).count()
        });
        self.targets = targets;
    }
}
