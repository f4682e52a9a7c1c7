//! Rivals make two workflows meet, such as two orders of one product.
//!
//! * The requests about one id, the *leader*, are sent again about another id of its pool, by other customers.
//! * What was made for the leader is made anew. Its *owners*, the ids that it was made with, may change, and those of
//!   single use are made anew too. All other ids stay, and are shared.
//! * Its bodies are drawn anew, since they may have values that are meant to be unique.
//! * A rival races with the leader step by step, or follows it at a distance.
//! * It keeps all rules of the list. A request that would break one is left out, with those that need it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Bindings, Draft, PAUSES_US, RACE_GAPS_US, Sequence, Step};

/// The number of a sequence's rivals is drawn from this list.
const RIVALS: [u32; 4] = [0, 1, 2, 2];

// The chances below are in percent.
/// That a rival races with the leader, and does not follow it at a distance.
const RACE: u64 = 60;
/// That the leader is the youngest id of its request.
const YOUNGEST_LEADS: u64 = 70;
/// That a rival replaces an owner of the leader.
const OTHER_OWNER: u64 = 60;

/// How often a body is redrawn at most, since it may name other ids each time.
const DRAFTS_MAX: usize = 6;

/// The copy of the requests about one leader. Ids and steps are indices into those of the sequence.
struct Rival {
    leader: usize,
    /// The rival's own ids and steps, keyed by the originals that they replace.
    ids: BTreeMap<usize, usize>,
    steps: BTreeMap<usize, usize>,
    /// How long after its original each request is sent.
    lag_us: u64,
    /// The rival's number, from 1.
    number: u32,
}

impl Sequence<'_> {
    pub(super) fn add_rivals(&mut self) -> Result<(), String> {
        let originals = self.steps.len();
        for number in 1..=*self.draw.pick(&RIVALS) {
            let Some(leader) = self.draw_leader(originals) else { break };
            let gaps_us: &[u64] = if self.draw.chance(RACE) { &RACE_GAPS_US } else { &PAUSES_US };
            let longest_us = *self.draw.pick(gaps_us);
            let lag_us = self.draw.below(longest_us + 1);
            let mut rival = Rival { leader, ids: self.substitutes(leader), steps: BTreeMap::new(), lag_us, number };
            let mut renewed: Vec<usize> = self.ids[leader].made_with.values().copied().collect();
            renewed.retain(|owner| self.is_single_use(*owner) && self.ids[*owner].made_by.is_some());
            renewed.push(leader);
            for index in 0..originals {
                if renewed.iter().any(|id| self.steps[index].is_about(*id)) {
                    self.copy_step(index, &mut rival)?;
                }
            }
        }
        Ok(())
    }

    /// Draws one of the ids that a request uses together: mostly the youngest, and preferably from an early request.
    fn draw_leader(&mut self, originals: usize) -> Option<usize> {
        let mut meetings: Vec<Vec<usize>> = (0..originals).map(|index| self.own_ids(index)).collect();
        meetings.retain(|ids| ids.len() > 1);
        if meetings.is_empty() {
            return None;
        }
        let count = meetings.len() as u64;
        // The smaller of two draws favours early requests.
        let index = self.draw.below(count).min(self.draw.below(count)) as usize;
        let ids = &meetings[index];
        Some(if self.draw.chance(YOUNGEST_LEADS) { ids[0] } else { *self.draw.pick(ids) })
    }

    /// The ids that a step makes or sends, the youngest first.
    pub(super) fn own_ids(&self, index: usize) -> Vec<usize> {
        let (step, made) = (&self.steps[index], self.id_made_by(index));
        let sent = step.draft.names.iter().map(|name| step.bindings[name]);
        made.into_iter().chain(sent.filter(|id| Some(*id) != made)).collect()
    }

    fn id_made_by(&self, index: usize) -> Option<usize> {
        self.ids.iter().position(|id| id.made_by == Some(index))
    }

    /// Chooses replacements for the leader and for some of its owners, among the ids that no request has to make.
    fn substitutes(&mut self, leader: usize) -> BTreeMap<usize, usize> {
        let mut replaced: Vec<usize> = self.ids[leader].made_with.values().copied().collect();
        replaced.retain(|_| self.draw.chance(OTHER_OWNER));
        // An owner stays if the request that has made the leader comes after one about that owner.
        for needed in self.ids[leader].made_by.iter().flat_map(|maker| &self.steps[*maker].after) {
            replaced.retain(|owner| !self.steps[*needed].is_about(*owner));
        }
        replaced.push(leader);
        replaced.retain(|id| self.ids[*id].made_by.is_none());
        let mut substitutes = BTreeMap::new();
        for old in replaced {
            let (pool, value) = (&self.ids[old].pool, &self.ids[old].value);
            let mut others: Vec<usize> = (0..self.ids.len()).collect();
            others.retain(|id| self.ids[*id].made_by.is_none());
            others.retain(|id| self.ids[*id].pool == *pool && self.ids[*id].value != *value);
            substitutes.extend(self.choose(&others, None).map(|new| (old, new)));
        }
        substitutes
    }

    /// Adds the rival's copy of the step at `index`, unless that would break a rule of the list.
    fn copy_step(&mut self, index: usize, rival: &mut Rival) -> Result<(), String> {
        let Step { action, mut bindings, after, also_after, mut moment, .. } = self.steps[index].clone();
        let Some(draft) = self.draft_within(action, &bindings)? else { return Ok(()) };
        // If the step makes an id, its copy makes a new one, for which the pool must have room.
        let made = self.id_made_by(index).map(|old| (old, self.ids[old].pool.clone()));
        if let Some((_, pool)) = &made {
            if self.catalogue.actions.pools.get(pool).is_some_and(|it| self.count_ids(pool) >= it.size()) {
                return Ok(());
            }
            bindings.remove(pool);
        }
        // The copy uses the rival's own ids and steps where there are any.
        for id in bindings.values_mut() {
            *id = *rival.ids.get(id).unwrap_or(id);
        }
        let after: BTreeSet<usize> = after.iter().map(|step| *rival.steps.get(step).unwrap_or(step)).collect();
        if !self.is_sendable(&bindings, &after, rival) {
            return Ok(());
        }
        if let Some((old, pool)) = made {
            let new = self.make_id(&pool, &self.catalogue.actions.list[action], &bindings);
            bindings.insert(pool, new);
            rival.ids.insert(old, new);
        }
        moment.at_us += rival.lag_us;
        moment.customer = (moment.customer + rival.number) % self.shape.customers;
        let moment = self.with_required_customer(moment, action, &after);
        rival.steps.insert(index, self.steps.len());
        let also_after = also_after.iter().map(|step| *rival.steps.get(step).unwrap_or(step)).collect();
        self.add_step(action, draft, bindings, after, moment).also_after = also_after;
        Ok(())
    }

    /// Draws a body that needs no other ids than these.
    fn draft_within(&mut self, action: usize, bindings: &Bindings) -> Result<Option<Draft>, String> {
        for _ in 0..DRAFTS_MAX {
            let draft = self.draft(action)?;
            if draft.names.iter().all(|name| bindings.contains_key(name)) {
                return Ok(Some(draft));
            }
        }
        Ok(None)
    }

    /// Whether a request's ids differ and fit each other, and it needs no step that was about an id which the rival replaced.
    fn is_sendable(&self, bindings: &Bindings, after: &BTreeSet<usize>, rival: &Rival) -> bool {
        let is_replaced = |id: &usize| *id == rival.leader || rival.ids.contains_key(id);
        let mut needed = after.iter().flat_map(|step| self.steps[*step].bindings.values());
        if bindings.values().any(is_replaced) || needed.any(is_replaced) {
            return false;
        }
        bindings.iter().all(|(name, id)| {
            let mut others = bindings.clone();
            others.remove(name);
            self.candidates(name, &others).contains(id)
        })
    }
}

impl Step {
    fn is_about(&self, id: usize) -> bool {
        self.bindings.values().any(|bound| *bound == id)
    }
}
