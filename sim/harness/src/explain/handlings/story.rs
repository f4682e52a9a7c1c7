//! The story of the handlings around a key, across keys and services.
//!
//! It has the events and calls of the key, and the handlings that get, read or write it or share a correlation with its last events.
//! The deciding handling is told in full, and every other in a sentence. A long story keeps what is nearest to the deciding one.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Key,
    finding::{Line, LineKind, Role, Source},
    invocation::Kind,
    trace::{Record, What},
};
use dacapo_picture::words::count;

use super::{
    Handling, Handlings,
    order::is_fact,
    signs::{Sign, Suspect, conclude},
    unpublished,
    words::{deciding, placed},
};
use crate::{
    explain::{FAULTS_MAX, Past, calls, key::History, messages},
    plan::{Plan, time_jump},
};

/// So many things are told beside those that decide.
const ITEMS_MAX: usize = 5;
/// So many calls are told besides: the first ones that differ in their requests or results.
const CALLS_MAX: usize = 4;
/// The correlations of so many last events of a key belong to its story.
const LAST_EVENTS: usize = 8;

/// Something that is told.
struct Item {
    step: u64,
    is_needed: bool,
    lines: Vec<Line>,
}

/// The story of a violation that quotes the error of a handler or a read model.
pub(in crate::explain) fn of_failure(past: &Past<'_>, plan: &Plan) -> Option<Vec<Line>> {
    let handlings = Handlings::of(past);
    let suspect = handlings.quoted()?;
    Some(handlings.story(plan, &suspect.handling.event.key, Some(suspect)))
}

/// The story of a violated property of services. Returns none if it is about no key of the log.
pub(in crate::explain) fn of_key(past: &Past<'_>, plan: &Plan) -> Option<Vec<Line>> {
    let (handlings, history) = (Handlings::of(past), History::of(past));
    let violating = history.as_ref().and_then(History::violating);
    if violating.is_none()
        && let Some(suspect) = handlings.dead_read_model()
    {
        return Some(handlings.story(plan, &suspect.handling.event.key, Some(suspect)));
    }
    // No handler is the cause of a read model that hangs.
    if past.violation.property == "read_models_keep_up" {
        return None;
    }
    let key_with_calls = calls::key_of(past);
    let Some(key) = history.as_ref().map(History::key).or(key_with_calls) else {
        return unpublished::story(past, false);
    };
    let suspect = match violating {
        Some(event) => handlings.behind(event),
        None => handlings.likeliest_around(key),
    };
    // A handler that has read nothing has lost no race.
    let explains_more = suspect.is_some_and(|it| match violating {
        Some(event) => {
            it.handling.has_emitted(event) && it.handling.deciding().reads.is_empty() && it.sign != Sign::None
        }
        None => it.sign <= Sign::LateIgnored,
    });
    if violating.is_none()
        && !explains_more
        && let Some(story) = unpublished::story(past, true)
    {
        return Some(story);
    }
    let has_only_decisions = suspect.is_none() && key_with_calls.is_none();
    Some(match &history {
        Some(history) if has_only_decisions || (history.is_race() && !explains_more) => {
            handlings.decisions(plan, history)
        }
        _ => handlings.story(plan, key, suspect),
    })
}

/// The fold of a program at which a violation was seen.
pub(in crate::explain) fn of_fold(past: &Past<'_>) -> Option<Line> {
    let record = past.at(past.violation.step).filter(|_| past.scenario.has_programs_on_bus())?;
    let What::Applied { position, service, .. } = &record.what else { return None };
    let fold = past.detail.invocations.iter().rfind(|it| it.kind == Kind::Fold && it.position == *position)?;
    let event_type = &past.writes.at(*position)?.event_type;
    let line = LineKind::Sentence.line(format!("{} folds {event_type} into {}.", fold.host, fold.key));
    let mut line = deciding(line, Some(fold.stack.first()?), Some(Role::Fold));
    line.mistake = Some(format!("Wrong state after {event_type} in {service}"));
    Some(line)
}

/// The line that has emitted each of these events.
pub(in crate::explain) fn lines_of(past: &Past<'_>, events: &[&Event]) -> Vec<Option<Source>> {
    let handlings = Handlings::of(past);
    events.iter().map(|event| handlings.line_of(event).cloned()).collect()
}

impl<'a> Handlings<'a> {
    fn around(&self, key: &Key) -> Vec<&Handling<'a>> {
        let last = self.events().rev().filter(|event| event.key == *key).take(LAST_EVENTS);
        let correlations: BTreeSet<_> = last.map(|event| &event.correlation).collect();
        let belongs = |it: &&Handling<'_>| {
            let has_key = it.emitted.iter().chain([&it.event]).any(|event| event.key == *key);
            has_key || it.read_of(key.as_str()).is_some() || correlations.contains(&it.event.correlation)
        };
        self.all.iter().filter(belongs).collect()
    }

    fn likeliest_around(&self, key: &Key) -> Option<Suspect<'_, 'a>> {
        let suspects = self.around(key).into_iter().rev().map(|handling| self.suspect(handling));
        // Only a strong sign outweighs the property's own word.
        suspects.min_by_key(|it| {
            let first_asked = it.wrong.and_then(|call| self.first_asked(call));
            (it.sign.min(Sign::Repeated), first_asked, !self.is_pointed_at(it.handling), it.sign)
        })
    }

    /// Whether a handling is the first in which a workflow differs from its baseline.
    fn is_pointed_at(&self, handling: &Handling<'_>) -> bool {
        let violation = self.past.violation;
        violation.property == "ends_as_in_baseline"
            && handling.completed.is_some_and(|(_, step)| violation.steps.last() == Some(&step))
    }

    /// The versions of a key with who demanded which, and the lines of the last decision.
    fn decisions(&self, plan: &Plan, history: &History<'a>) -> Vec<Line> {
        let told = history.told();
        let sentences = [history.sentences(), messages::mishaps(self.past, plan, &told)].concat();
        let mut story: Vec<Line> = sentences.into_iter().map(|text| LineKind::Sentence.line(text)).collect();
        let Some(&last) = told.last().filter(|_| history.is_race() || history.violating().is_some()) else {
            return story;
        };
        let Event { event_type, key, source, .. } = last;
        let (title, role) = if history.is_race() {
            (format!("{event_type} is decided on a stale state in {source}"), Role::StaleWrite)
        } else {
            (format!("{event_type} is emitted for a request in {source}"), Role::Emit)
        };
        if let Some((run, line)) = self.emitter_of(last).zip(self.line_of(last)) {
            let cause = self
                .producer_of(last)
                .map_or("a request".to_owned(), |it| format!("{} on {}", it.event.event_type, it.event.key));
            let head = LineKind::Sentence.line(format!("At {} {} has decided that for {cause}.", run.at, run.host));
            story.push(placed(head, run.stack.first()));
            let is_state_told = history.race().is_some_and(|race| race.before.is_some());
            if !is_state_told && let Some(read) = run.reads.iter().find(|read| read.key == key.as_str()) {
                story.push(self.read_line(run, read, Some(Role::DecidingRead)));
            }
            story.push(deciding(LineKind::Detail.line(format!("It emits {event_type}.")), Some(line), Some(role)));
        }
        conclude(&mut story, (title, None));
        story
    }

    fn story(&self, plan: &Plan, key: &Key, suspect: Option<Suspect<'_, 'a>>) -> Vec<Line> {
        let evidence = suspect.map(|suspect| self.evidence(suspect)).unwrap_or_default();
        let mut told = self.around(key);
        for producer in evidence.iter().filter_map(|event| self.producer_of(event)).chain(suspect.map(|it| it.handling))
        {
            if !told.iter().any(|other| std::ptr::eq(*other, producer)) {
                told.push(producer);
            }
        }
        let mut items = self.of_records(plan, key, &evidence, &told);
        for handling in told {
            if let Some(suspect) = suspect.filter(|it| std::ptr::eq(it.handling, handling)) {
                items.extend(self.in_full(suspect).into_iter().map(|(step, lines)| Item {
                    step,
                    is_needed: true,
                    lines,
                }));
            } else {
                let is_needed = self.is_pointed_at(handling) || evidence.iter().any(|it| handling.has_emitted(it));
                items.push(Item { step: handling.deciding().step, is_needed, lines: vec![self.in_brief(handling)] });
            }
        }
        items.sort_by_key(|item| item.step);
        let events: Vec<&Event> = self.events().filter(|event| event.key == *key).collect();
        let mut story = abridged(items, suspect.map_or(u64::MAX, |it| it.handling.deciding().step));
        let state = self.past.scenario.tell_state(key, &events);
        story.extend(state.map(|state| LineKind::Sentence.line(format!("Then {state}."))));
        if let Some(suspect) = suspect {
            conclude(&mut story, self.pattern(suspect));
        }
        story
    }

    /// The events without which the deciding handling cannot be understood.
    fn evidence(&self, Suspect { handling, .. }: Suspect<'_, 'a>) -> Vec<&'a Event> {
        let other_form = self.of_other_release(handling).map(|(event, _)| event);
        [Some(handling.event), self.overtaker(handling), self.missed(handling), other_form]
            .into_iter()
            .flatten()
            .collect()
    }

    /// The faults, the calls and jumps of time for the key, and the events that none of the told handlings has emitted.
    fn of_records(&self, plan: &Plan, key: &Key, evidence: &[&Event], told: &[&Handling<'_>]) -> Vec<Item> {
        let faults = self.past.records.iter().filter(|record| matches!(record.what, What::FaultBegun { .. })).count();
        let (mut items, mut last_call, mut last_words) = (Vec::new(), None, String::new());
        let mut distinct_calls = Vec::new();
        for record @ Record { step, at, what, .. } in self.past.records {
            let mut tell = |words: String, is_needed: bool, event: Option<&Event>| {
                if event.is_some() || words != last_words {
                    let line = LineKind::Sentence.line(format!("At {at} {words}."));
                    let lines = vec![placed(line, event.and_then(|event| self.line_of(event)))];
                    items.push(Item { step: *step, is_needed, lines });
                }
                last_words = words;
            };
            match what {
                What::FaultBegun { fault } if faults <= FAULTS_MAX => {
                    for planned in plan.faults.iter().filter(|planned| planned.id == *fault) {
                        tell(format!("a fault begins: {}", planned.what.describe()), true, None);
                    }
                }
                What::Said { .. } if at.0 < plan.settings.duration_us => {
                    if let Some(jump) = time_jump::recorded(record)
                        && jump.split([' ', ',']).any(|word| word == key.as_str())
                    {
                        tell(format!("the simulator {jump}"), true, None);
                    }
                }
                What::LogReplaced { position, .. } => {
                    tell(format!("a backup with {position} events replaces the log"), true, None);
                }
                What::CommitDurable { commit } => {
                    for event in &commit.events {
                        let is_evidence = evidence.iter().any(|other| other.id == event.id);
                        let is_own = event.key == *key && (is_fact(event) || calls::is_call(event));
                        if (is_evidence || is_own) && !told.iter().any(|handling| handling.has_emitted(event)) {
                            tell(self.written(event), is_evidence, Some(event));
                        }
                    }
                }
                What::Called { called } if called.key == *key => {
                    let is_new = distinct_calls.len() < CALLS_MAX && !distinct_calls.contains(&called);
                    if is_new {
                        distinct_calls.push(called);
                    }
                    let is_needed = is_new || *step == self.past.violation.step;
                    tell(calls::reached(called, last_call.replace(&**called)), is_needed, None);
                }
                _ => {}
            }
        }
        items
    }
}

/// Keeps the needed items, and the others that are nearest to a step.
fn abridged(items: Vec<Item>, step: u64) -> Vec<Line> {
    let middle = items.partition_point(|item| item.step < step);
    let mut optional: Vec<usize> = (0..items.len()).filter(|place| !items[*place].is_needed).collect();
    optional.sort_by_key(|place| place.abs_diff(middle));
    let left_out: BTreeSet<usize> = optional.into_iter().skip(ITEMS_MAX).collect();
    let mut story = Vec::new();
    for (place, item) in items.into_iter().enumerate() {
        if !left_out.contains(&place) {
            story.extend(item.lines);
        }
    }
    if !left_out.is_empty() {
        let others = count(left_out.len() as u64, "other step", "other steps");
        story.push(LineKind::Sentence.line(format!("(Not listed: {others}.)")));
    }
    story
}
