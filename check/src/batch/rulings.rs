//! Records the verdicts of rules in the cache.
//!
//! * A request's violation is placed at its record. A rule's mistake stops no id's judging, since a rule changes no state.
//! * Once `by` has failed to name an id for an event, any state may be wrong. From then on, a rule that fails on one is skipped.
//! * A violation that a forgotten value hides is restored from the previous fold. If its id is forgotten too, the key is used.

use std::collections::BTreeSet;

use dacapo_core::{Event, Position};
use dacapo_picture::words::clipped;
use dacapo_service::invariants::{Lookup, RuleOutcome, RuleVerdict, Skip};
use serde_json::Value;

use super::Batch;
use crate::{Dossier, Error, Record, dossier::TRAIL_MAX, kept};

/// A violation stores at most this many of the states that its rule has read, and this many characters of each.
const LOOKUPS_MAX: usize = 12;
const STATE_CHARS_MAX: usize = 2_000;

impl Batch<'_> {
    /// `folded` is the event at which the rule has run.
    pub(super) fn record_outcome(&mut self, mut outcome: RuleOutcome, folded: &Event) -> Result<(), Error> {
        let tally = &mut self.head.tallies[outcome.declaration];
        // Some id has missed an event, so the states that the rule has read may be wrong.
        if tally.misses_event && !outcome.lookups.is_empty() && matches!(outcome.verdict, RuleVerdict::Broken(_)) {
            outcome = outcome.skipped(Skip::IdNotJudged);
        }
        let outcome = &outcome;
        tally.rules[outcome.rule].count(outcome);
        // The event to blame: the record of the request, if the rule has judged one.
        let event = outcome.request.as_ref().and_then(|request| request.record.as_deref()).unwrap_or(folded);
        match &outcome.verdict {
            RuleVerdict::Broken(objection) => {
                let mut objection = objection.clone();
                let rule = &self.rules.list()[outcome.declaration].rules[outcome.rule];
                objection.line.get_or_insert_with(|| rule.line.clone());
                if objection.is_mistake {
                    self.record_mistake(outcome.declaration, &outcome.id, &objection);
                } else {
                    let read = outcome.lookups.iter().take(LOOKUPS_MAX).cloned().map(truncate).collect();
                    let facts = (self.trail_of(outcome, &outcome.id, event), read);
                    self.add_violation((outcome.declaration, &outcome.id), objection, event, Some(facts));
                }
            }
            RuleVerdict::Skipped(Skip::Forgotten | Skip::IdNotJudged) if self.has_kept_violations => {
                self.restore_hidden_violation(outcome, event)?;
            }
            RuleVerdict::Kept | RuleVerdict::Skipped(_) => {}
        }
        Ok(())
    }

    fn restore_hidden_violation(&mut self, outcome: &RuleOutcome, event: &Event) -> Result<(), Error> {
        let name = &self.rules.list()[outcome.declaration].name;
        for kept in kept::for_event(self.cache, &event.id, name)? {
            let mut ids = [&outcome.id].into_iter().chain(outcome.lookups.iter().map(|lookup| &lookup.id));
            // Only for a request may the key stand for the id. Otherwise the violation may be a step's, which restores it by itself.
            let fallback = outcome.request.is_some().then(|| event.key.as_str());
            if let Some(id) = ids.find(|id| kept.matches_id(id)).map(String::as_str).or(fallback) {
                let facts = (self.trail_of(outcome, id, event), Vec::new());
                self.add_violation((outcome.declaration, id), kept.into_violation(), event, Some(facts));
            }
        }
        Ok(())
    }

    /// The events of the accused id, the last one of each other id that the rule has read, and those that it has judged.
    fn trail_of(&mut self, outcome: &RuleOutcome, id: &str, judged: &Event) -> Vec<Position> {
        let own = self.find_record(outcome.declaration, id).map(|record| record.trail.clone());
        let mut trail = BTreeSet::from_iter(own.unwrap_or_default());
        for lookup in outcome.lookups.iter().take(LOOKUPS_MAX) {
            trail.extend(
                self.find_record(outcome.declaration, &lookup.id).and_then(|record| record.trail.last().copied()),
            );
        }
        trail.extend(outcome.request.iter().flat_map(|request| &request.events).map(|event| event.position));
        trail.insert(judged.position);
        let surplus = trail.len().saturating_sub(TRAIL_MAX);
        trail.into_iter().skip(surplus).collect()
    }

    /// Reads a record without creating it, and without causing its dossier to be saved again.
    pub(super) fn find_record(&mut self, declaration: usize, id: &str) -> Option<&mut Record> {
        if self.slots.get(id).is_none() && self.looked_up.get(id).is_none() {
            // Time spent on the disk is not charged to a declaration.
            let running = self.switch_timer(None);
            let stored = Dossier::read(self.cache, id);
            let dossier = self.defer_error(stored).unwrap_or_default();
            self.looked_up.insert(id.to_owned(), dossier);
            self.switch_timer(running);
        }
        let dossier = match self.slots.get(id) {
            Some(slot) => &mut self.dossiers[*slot].1,
            None => self.looked_up.get_mut(&id.to_owned())?,
        };
        dossier.records.get_mut(&declaration).map(Box::as_mut)
    }
}

/// Replaces a large state with the beginning of its text.
fn truncate(mut lookup: Lookup) -> Lookup {
    if let Some(text) = lookup.state.as_ref().map(Value::to_string).filter(|text| text.len() > STATE_CHARS_MAX) {
        lookup.state = Some(clipped(&text, STATE_CHARS_MAX).into());
    }
    lookup
}
