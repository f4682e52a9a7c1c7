//! The audit trail: what administrators did, and who they were, as events of the bus itself.
//!
//! Changes that the machine makes (retry, skip, other types) write their event themselves. Others (a new token, a
//! backup) arrive as a [`SystemEvent`], and are judged in line with the publishes.

use super::{
    AdminAnswer, Bus, ConnId,
    admin::error,
    batch::{Facts, Origin, Outcome},
    judge::Message,
};
use crate::{
    attributes::Attributes,
    event::NewEvent,
    names::{Source, TokenName},
    personal::AffectedKeys,
    store::SystemEvent,
    wire::{ErrorCode, Publish},
};

impl Bus {
    /// Tells of an act outside of the machine. It is judged in turn with what publishers send, since it demands a head.
    pub(super) fn audit(&mut self, conn: ConnId, event: SystemEvent, affected: Option<AffectedKeys>) {
        let SystemEvent { key, event_type, expectation, data } = event;
        debug_assert!(key.is_reserved() && event_type.is_reserved(), "{event_type} on {key} is the bus's own");
        let event = NewEvent {
            id: self.system_event_id(),
            event_type,
            key,
            expectation,
            correlation: None,
            causation: None,
            source: Some(Source::of("$bus")),
            data,
            attributes: Attributes::default(),
        };
        let bytes = event.data.as_str().len();
        let publish = Publish { request: 0, events: vec![event], guards: Vec::new() };
        self.wait_for_judgement(conn, Message::Audit { publish, affected }, bytes);
    }

    pub(super) fn judge_audit(
        &mut self,
        conn: ConnId,
        mut publish: Publish,
        affected: Option<AffectedKeys>,
        facts: &Facts,
    ) {
        if let Some(affected) = affected {
            self.name_keys(&mut publish.events[0], affected);
        }
        let origin = Origin { service: None, cause: None, handled: None, is_bus: true };
        let answer = match self.admit_batch(&publish.events, &publish.guards, facts, &origin) {
            Outcome::Accepted(produced) | Outcome::Known(produced) => match produced.first() {
                Some(event) => AdminAnswer::Done(event.position),
                None => unreachable!("a batch of one is accepted as one"),
            },
            Outcome::Stale { key, .. } => {
                let message = format!("{key} has changed in the meantime");
                error(ErrorCode::OutOfTurn, message, "read it again, then decide")
            }
            Outcome::Refused(_, message) => error(ErrorCode::LimitReached, message, "use another name"),
        };
        self.answer(conn, answer);
    }
}

/// Where tokens are demanded, whose it was.
pub(super) fn say_who(data: &mut serde_json::Value, by: Option<&TokenName>) {
    if let Some(by) = by {
        data["by"] = by.as_str().into();
    }
}
