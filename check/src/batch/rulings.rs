//! Puts what the rules say into the cache.
//!
//! * A request is accused at its record. A rule's mistake ends the judging of no id, since a rule changes no state.
//! * Once `by` could name no id for an event, any state may be wrong. A rule that fails on one is skipped from then on.
//! * A violation that a forgetting hides is taken over from the former fold. If its id is forgotten too, the event's key stands for it.

use std::collections::BTreeSet;

use dacapo_core::{Event, Position};
use dacapo_picture::words::clipped;
use dacapo_service::invariants::{Lookup, RuleVerdict, Ruling, Skip};
use serde_json::Value;

use super::Batch;
use crate::{Dossier, Error, Record, dossier::TRAIL_MAX, kept};

/// A violation keeps so many of the states that its rule has read, and so much of each.
const LOOKUPS_MAX: usize = 12;
const STATE_CHARS_MAX: usize = 2_000;

impl Batch<'_> {
    /// `folded` is the event at which the rule has run.
    pub(super) fn record_outcome(&mut self, mut outcome: Ruling, folded: &Event) -> Result<(), Error> {
        let tally = &mut self.head.tallies[outcome.declaration];
        if tally.misses_event && !outcome.lookups.is_empty() && matches!(outcome.verdict, RuleVerdict::Broken(_)) {
            outcome = outcome.skipped(Skip::IdNotJudged);
        }
        let outcome = &outcome;
        tally.rules[outcome.rule].count(outcome);
        let event = outcome.request.as_ref().and_then(|request| request.record.as_deref()).unwrap_or(folded);
        match &outcome.verdict {
            RuleVerdict::Broken(objection) => {
                let mut objection = objection.clone();
                let rule = &self.rules.list()[outcome.declaration].rules[outcome.rule];
                objection.line.get_or_insert_with(|| rule.line.clone());
                if objection.is_mistake {
                    self.note_mistake(outcome.declaration, &outcome.id, &objection);
                } else {
                    let read = outcome.lookups.iter().take(LOOKUPS_MAX).cloned().map(bounded).collect();
                    let facts = (self.trail_of(outcome, &outcome.id, event), read);
                    self.accuse((outcome.declaration, &outcome.id), objection, event, Some(facts));
                }
            }
            RuleVerdict::Skipped(Skip::Forgotten | Skip::IdNotJudged) if self.has_kept_violations => {
                self.accuse_of_hidden_violation(outcome, event)?;
            }
            RuleVerdict::Kept | RuleVerdict::Skipped(_) => {}
        }
        Ok(())
    }

    fn accuse_of_hidden_violation(&mut self, outcome: &Ruling, event: &Event) -> Result<(), Error> {
        let name = &self.rules.list()[outcome.declaration].name;
        for kept in kept::of_event(self.cache, &event.id, name)? {
            let mut ids = [&outcome.id].into_iter().chain(outcome.lookups.iter().map(|lookup| &lookup.id));
            // At any other event, the violation may be that of a step, which finds it by itself.
            let stand_in = outcome.request.is_some().then(|| event.key.as_str());
            if let Some(id) = ids.find(|id| kept.is_of(id)).map(String::as_str).or(stand_in) {
                let facts = (self.trail_of(outcome, id, event), Vec::new());
                self.accuse((outcome.declaration, id), kept.into_violation(), event, Some(facts));
            }
        }
        Ok(())
    }

    /// The events of the accused id, the last one of each other id that the rule has read, and those that it has judged.
    fn trail_of(&mut self, outcome: &Ruling, id: &str, judged: &Event) -> Vec<Position> {
        let own = self.find_record(outcome.declaration, id).map(|record| record.trail.clone());
        let mut trail = BTreeSet::from_iter(own.unwrap_or_default());
        for lookup in outcome.lookups.iter().take(LOOKUPS_MAX) {
            trail.extend(self.find_record(outcome.declaration, &lookup.id).and_then(|record| record.trail.last()));
        }
        trail.extend(outcome.request.iter().flat_map(|request| &request.events).map(|event| event.position));
        trail.insert(judged.position);
        let surplus = trail.len().saturating_sub(TRAIL_MAX);
        trail.into_iter().skip(surplus).collect()
    }

    /// Reads a record without making its id, and without saving its dossier again.
    pub(super) fn find_record(&mut self, declaration: usize, id: &str) -> Option<&Record> {
        if self.places.get(id).is_none() && self.looked_up.get(id).is_none() {
            // The disk's time is not that of a declaration.
            let running = self.pass_turn(None);
            let stored = Dossier::read(self.cache, id);
            let dossier = self.or_fail(stored).unwrap_or_default();
            self.looked_up.insert(id.to_owned(), dossier);
            self.pass_turn(running);
        }
        let dossier = self.places.get(id).map(|place| &self.dossiers[*place].1).or_else(|| self.looked_up.get(id))?;
        dossier.records.get(&declaration).map(Box::as_ref)
    }
}

/// A large state is kept as the beginning of its text.
fn bounded(mut lookup: Lookup) -> Lookup {
    if let Some(text) = lookup.state.as_ref().map(Value::to_string).filter(|text| text.len() > STATE_CHARS_MAX) {
        lookup.state = Some(clipped(&text, STATE_CHARS_MAX).into());
    }
    lookup
}
