//! The audit trail: what administrators did, and who they were, as events of the bus itself.
//!
//! Changes that the state machine makes (retry, skip, a change of types) write their event themselves. Others (a new
//! token, a backup) arrive as a [`SystemEvent`], and are judged in one queue with the publishes.

use super::{
    AdminAnswer, Bus, ConnId,
    admin::error,
    batch::{Facts, Origin, Outcome},
    judge::Message,
    key_timers::NO_CONN,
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
    /// Queues the event for an action outside the state machine. It has an expectation, so it is judged like a publish.
    pub(super) fn queue_audit_event(&mut self, conn: ConnId, event: SystemEvent, affected: Option<AffectedKeys>) {
        let SystemEvent { key, event_type, expectation, data } = event;
        debug_assert!(key.is_reserved() && event_type.is_reserved(), "{event_type} on {key} is the bus's own");
        let event = NewEvent {
            id: self.next_system_event_id(),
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
        let publish = Publish::new(0, vec![event]);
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
            self.add_affected_keys(&mut publish.events[0], affected);
        }
        let origin = Origin { service: None, cause: None, handled: None, is_bus: true, replayer: None };
        let answer = match self.admit_batch(&publish.events, &publish.guards, publish.only.as_ref(), facts, &origin) {
            Outcome::Accepted(produced) | Outcome::Duplicate(produced) => match produced.first() {
                Some(event) => AdminAnswer::Done(event.position),
                None => unreachable!("a batch of one is accepted as one"),
            },
            Outcome::Stale { key, .. } => {
                let message = format!("{key} has changed in the meantime");
                error(ErrorCode::OutOfTurn, message, "read it again, then decide")
            }
            Outcome::Refused(_, message) => error(ErrorCode::LimitReached, message, "use another name"),
        };
        if conn != NO_CONN {
            self.respond(conn, answer);
        }
    }
}

/// Adds the name of the administrator's token to an event's data, if the bus demands tokens.
pub(super) fn add_actor(data: &mut serde_json::Value, by: Option<&TokenName>) {
    if let Some(by) = by {
        data["by"] = by.as_str().into();
    }
}
