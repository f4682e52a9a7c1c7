//! In a *contest*, different ids ask for one shared id at the same moment, such as two parcels for a slot.
//!
//! * Each *party* is a customer that brings an id of its own to the contested action.
//! * The parties share one id of that request or of those before it, and those that it was made with.
//!   They share others only if a pool has no more.
//! * Each contested request also waits for what the first two need, so that a late party does not miss the race.

use std::collections::BTreeSet;

use super::{Moment, Sequence, Step, stories::HASTES, weighted_index};

/// The number of parties is drawn from this list. A limit of two needs three to show.
const PARTIES: [u32; 3] = [2, 2, 3];

/// The pause before the contested requests is drawn from this list. It lets the handlers of the earlier ones finish.
const SETTLING_US: [u64; 3] = [100_000, 400_000, 1_000_000];

impl Sequence<'_> {
    /// Draws an action for a contest, the more often the later in a workflow it is. `None` if no action allows one.
    pub(super) fn contested_action(&mut self) -> Option<usize> {
        let catalogue = self.catalogue;
        let mut weights = vec![0; catalogue.actions.list.len()];
        for index in catalogue.writes().filter(|index| catalogue.can_be_contested(*index)) {
            // Only a weight below the usual one counts. Users raise those of early makings, which other moves reach anyway.
            let needs = self.chain_to(index).len() as u64;
            weights[index] = catalogue.actions.list[index].weight_in_percent().min(100) * needs;
        }
        weights.iter().any(|weight| *weight > 0).then(|| weighted_index(&weights, self.draw))
    }

    /// Lets each party take the actions of `way`, and then the `contested` one together with the others.
    pub(super) fn contest(&mut self, way: &[usize], contested: usize) -> Result<(), String> {
        self.rates.haste = *self.draw.pick(&HASTES);
        let first_customer = self.moment.customer;
        let (mut requests, mut shared) = (Vec::new(), BTreeSet::new());
        for party in 0..*self.draw.pick(&PARTIES) {
            self.moment = Moment { customer: (first_customer + party) % self.shape.customers, ..Moment::default() };
            let Some(request) = self.bring_party(way, contested, &shared)? else { break };
            requests.push(request);
            let Some(&leader) = self.own_ids(request).first() else { break };
            if party == 0 {
                shared = self.draw_shared(request, leader);
            }
            self.hide_all_but(request, &shared);
            if !self.hidden.contains(&leader) {
                break;
            }
        }
        self.start_together(&requests);
        Ok(())
    }

    /// Adds the requests of one party. Returns its contested one, unless that has found no ids.
    fn bring_party(
        &mut self,
        way: &[usize],
        contested: usize,
        shared: &BTreeSet<usize>,
    ) -> Result<Option<usize>, String> {
        self.begin_story();
        for index in way {
            let made = self.catalogue.actions.list[*index].makes.as_ref();
            if !shared.iter().any(|id| Some(&self.ids[*id].pool) == made) {
                self.perform(*index, true)?;
            }
        }
        let earlier = self.steps.len();
        self.perform(contested, true)?;
        Ok((earlier..self.steps.len()).last().filter(|last| self.steps[*last].action == contested))
    }

    /// Draws the id that the parties ask for, and returns it with those that it was made with.
    fn draw_shared(&mut self, request: usize, leader: usize) -> BTreeSet<usize> {
        // A handler may write the key of an id that the request does not send. Those that it sends are listed twice.
        let mut ids: Vec<usize> = self.steps[request].bindings.values().copied().collect();
        ids.retain(|id| !self.catalogue.only_leads_on(&self.ids[*id].pool));
        ids.extend(self.own_ids(request));
        ids.retain(|id| *id != leader);
        let Some(prize) = self.choose(&ids, None) else { return BTreeSet::new() };
        self.ids[prize].made_with.values().copied().chain([prize]).filter(|id| *id != leader).collect()
    }

    /// Makes the next party use the `shared` ids, and others in place of the rest of this request's.
    fn hide_all_but(&mut self, request: usize, shared: &BTreeSet<usize>) {
        for id in self.steps[request].bindings.clone().into_values() {
            let pool = &self.ids[id].pool;
            let is_spare = |other: usize| other != id && self.ids[other].pool == *pool && !self.hidden.contains(&other);
            let can_be_made = !self.catalogue.makers(pool).is_empty() && !self.is_full(pool);
            if shared.contains(&id) {
                self.rates.single_use_pools.remove(pool);
            } else if can_be_made || (0..self.ids.len()).any(is_spare) {
                self.hidden.insert(id);
            }
        }
    }

    fn start_together(&mut self, requests: &[usize]) {
        let ready_us = self.steps.iter().map(|step| step.moment.at_us).max().unwrap_or(0);
        let at_us = ready_us + self.draw.pick(&SETTLING_US);
        let needs_of = |step: &Step| step.after.union(&step.also_after).copied().collect::<Vec<_>>();
        // Nobody waits for a third party, so that shrinking can remove it.
        let mut needs: BTreeSet<usize> =
            requests.iter().take(2).flat_map(|request| needs_of(&self.steps[*request])).collect();
        // If one party's way leads over another's contested request, they would wait for each other.
        if self.steps.iter().flat_map(needs_of).any(|needed| requests.contains(&needed)) {
            needs.clear();
        }
        let gap_us = self.race_gap_us();
        for (party, request) in (0..).zip(requests) {
            let step = &mut self.steps[*request];
            step.moment.at_us = at_us + party * gap_us;
            step.also_after.extend(&needs);
            step.is_contested = true;
        }
    }
}
