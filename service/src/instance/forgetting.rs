//! Personal values in an instance: declaring them, and folding anew when a person was forgotten.
//!
//! The bus tells of its latest forgetting after `welcome` and whenever there is a new one, ahead of every later event. So
//! what was kept up to a position behind a forgetting holds none of its values.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, EventType, NewEvent, Position, Receipt,
    personal::{Book, Change, FORGOTTEN, Rule},
    store::{EVERY_TYPE, SystemEvent},
    wire::{Events, Publish},
};
use serde_json::{Value, json};

use super::{AnyInstance, Purpose, REQUEST_ANSWERED, ids};
use crate::service::Response;

#[derive(Debug, Clone, Default)]
pub(super) struct Personal {
    /// As of the last notice.
    pub(super) book: Book,
    /// Up to where a former life has followed this log.
    pub(super) kept: Position,
    /// Which declaration is awaited, or why it was refused, as a sentence.
    pub(super) undeclared: Option<String>,
}

impl Personal {
    /// Whether the log may show an event of this type without values that it was sent with.
    pub(super) fn may_lack_values(&self, event_type: &EventType) -> bool {
        self.book.last_forgetting().is_some()
            && (self.book.declares(event_type) || [EVERY_TYPE, REQUEST_ANSWERED].contains(&event_type.as_str()))
    }
}

impl AnyInstance {
    /// Declares the service's personal fields from this rule on, before anything else is done in a session.
    pub(super) fn declare(&mut self, index: usize) {
        let rule = self.service.personal().into_iter().nth(index);
        self.personal.undeclared = rule.as_ref().map(|rule| self.waits_for(rule));
        let Some(rule) = rule else { return self.read_taken_types() };
        let SystemEvent { key, event_type, data, .. } = Change::Declared(rule).event(None);
        let events = vec![NewEvent::new(ids::declared(&self.name, &data), event_type, key, data)];
        let request = self.questions.ask(Purpose::Declaration(index), self.now.monotonic);
        self.send(Publish { request, events, guards: Vec::new() });
    }

    /// Without its declarations the instance does not work: its values would stay in the log for ever.
    pub(super) fn declared(&mut self, index: usize, receipts: &[Receipt]) {
        match (receipts.first(), self.service.personal().get(index)) {
            (Some(Receipt::Refused { message, .. }), Some(rule)) if !self.personal.book.covers(rule) => {
                let why = format!("{}: {message}", self.waits_for(rule));
                tracing::error!("{why}");
                self.personal.undeclared = Some(why);
                self.hang_up(true);
            }
            (Some(Receipt::Throttled | Receipt::Inconsistent { .. }) | None, _) => self.hang_up(false),
            _ => self.declare(index + 1),
        }
    }

    fn waits_for(&self, rule: &Rule) -> String {
        format!("{} waits until the personal fields of {} are declared", self.name, rule.event_type)
    }

    /// The bus tells what is personal, and of its latest forgetting.
    pub(super) fn noticed(&mut self, notice: &Events) {
        let former = std::mem::take(&mut self.personal.book);
        self.personal.book.extend(&notice.events);
        let Some(latest) = self.personal.book.last_forgetting() else { return };
        if former.last_forgetting().map_or(latest.position <= self.personal.kept, |known| known == latest) {
            return;
        }
        self.forms.forget_data();
        // A handler can list events of any type, so this concerns every service.
        self.drop_queries();
        self.deliveries.note_forgetting();
        self.requests.note_forgetting();
        // The answers to calls may hold copies, and can be of any type.
        let may_lack = |event_type| !self.outsides.is_empty() || self.personal.may_lack_values(event_type);
        let [states, view] = [&self.types, &self.view_types].map(|types| types.iter().any(may_lack));
        if states {
            self.drop_states(0, &BTreeSet::new());
        }
        if view {
            self.service.values_forgotten();
            self.follow_view_anew();
        }
    }
}

/// What a repeated request is told whose kept answer was forgotten: the status alone. Its content cannot be compared any
/// more, and it must not be advised to take effect a second time.
pub(super) fn forgotten_answer(kept: &Event) -> Option<Response> {
    kept.attributes.get(FORGOTTEN).filter(|_| kept.event_type.as_str() == REQUEST_ANSWERED)?;
    let status = kept.data.to::<Value>().ok()?["status"].as_u64()?.try_into().ok()?;
    Some(Response { position: Some(kept.position), ..Response::json(status, &json!({ FORGOTTEN: true })) })
}
