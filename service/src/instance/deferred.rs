//! Deferred deliveries, whose handler waits for something outside the instance. Their deadlines are extended like any other's,
//! or they are paused at the bus.

use std::{sync::Arc, time::Duration};

use dacapo_core::{
    Event, Position,
    wire::{ToBus, Token},
};

use super::{AnyInstance, Waiter, handling::nack_of};

impl AnyInstance {
    /// Makes the instance's `hello` that of a courier, which also asks for pauses.
    pub(crate) fn greet_as_courier(&mut self) {
        self.connection.is_courier = true;
    }

    pub(crate) fn set_notes_attempts(&mut self, notes: bool) {
        self.connection.notes_attempts = notes;
    }

    pub(crate) fn notes_attempts(&self) -> bool {
        self.connection.notes_attempts
    }

    /// The token of the open delivery at this position.
    pub(crate) fn token_of(&self, position: Position) -> Option<Token> {
        self.deliveries.get(position).map(|open| open.token)
    }

    /// Returns how often the event was delivered before.
    pub(crate) fn past_deliveries(&self, position: Position) -> u32 {
        self.deliveries.get(position).map_or(0, |open| open.token.attempt.saturating_sub(1))
    }

    /// Gives a deferred delivery back, to get it again after the pause. `is_untried` says that no attempt of its call can have
    /// taken effect so far. Returns false if the delivery has ended.
    pub(crate) fn pause(&mut self, event: &Event, pause: Duration, reason: &str, is_untried: bool) -> bool {
        let position = event.position;
        let is_deferred = self.deliveries.deferred.contains(&position);
        let Some(open) = self.deliveries.get(position).filter(|open| is_deferred && open.event.id == event.id) else {
            return false;
        };
        let nack = nack_of(position, open.token, reason).pausing(pause);
        self.send(if is_untried { nack.untried() } else { nack });
        self.drop_delivery(position);
        self.run_ready_work();
        self.evict_surplus_states();
        true
    }

    /// Sends a frame for the machine that wraps this instance, if there is a session.
    pub(crate) fn send_if_up(&mut self, frame: impl Into<ToBus>) {
        if self.connection.is_up() {
            self.send(frame);
        }
    }

    pub(crate) fn has_session(&self) -> bool {
        self.connection.session().is_some()
    }

    /// The events of the deferred deliveries.
    pub(crate) fn deferred(&self) -> impl Iterator<Item = &Arc<Event>> {
        self.deliveries.deferred.iter().filter_map(|position| Some(&self.deliveries.get(*position)?.event))
    }

    /// Whether a delivery has not been handled yet, or its completion has no answer.
    pub(crate) fn has_undeferred_deliveries(&self) -> bool {
        self.deliveries.iter().any(|(position, _)| !self.deliveries.deferred.contains(position))
    }

    /// Handles a deferred delivery again.
    pub(crate) fn resume_deferred(&mut self, position: Position) {
        self.deliveries.deferred.remove(&position);
        self.runnable.push_back(Waiter::Delivery(position));
        self.run_ready_work();
        self.evict_surplus_states();
    }
}
