//! Deliveries whose handler waits for something outside of the instance. They are extended like any other.

use std::sync::Arc;

use dacapo_core::{Event, Position};

use super::{Instance, Waiter};
use crate::service::Service;

impl<S: Service> Instance<S> {
    /// Their events.
    pub(crate) fn deferred(&self) -> impl Iterator<Item = &Arc<Event>> {
        self.deliveries.deferred.iter().filter_map(|position| Some(&self.deliveries.get(*position)?.event))
    }

    /// Handles one of them again.
    pub(crate) fn go_on(&mut self, position: Position) {
        self.deliveries.deferred.remove(&position);
        self.runnable.push_back(Waiter::Delivery(position));
        self.work();
        self.forget_surplus_states();
    }

    /// The service, to be given what it waits for.
    pub(crate) fn service_mut(&mut self) -> &mut S {
        &mut self.service
    }
}
