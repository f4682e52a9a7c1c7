//! The service that updates the ledger: it follows the event log, takes no deliveries and emits no events.
//!
//! Like for any service, the instance machine connects, reconnects, and continues from the last position without a gap.

use std::sync::Arc;

use dacapo_core::{Event, EventType, Key, Position, ServiceName};
use dacapo_service::{Instance, InstanceConfig, Machine, Service};

use crate::{ledger, shared_ledger::SharedLedger};

/// The service's name.
pub const NAME: &str = "web";

/// The service that updates the ledger.
#[derive(Debug, Clone)]
pub struct Follower {
    ledger: Arc<SharedLedger>,
    /// The follower's number. Only the latest follower can write to the ledger.
    number: u64,
}

impl Follower {
    pub(crate) fn new(ledger: Arc<SharedLedger>, number: u64) -> Self {
        Self { ledger, number }
    }
}

impl Service for Follower {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of(NAME)
    }

    fn types(&self) -> Vec<EventType> {
        Vec::new()
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn view_types(&self) -> Vec<EventType> {
        ledger::types()
    }

    fn follow(&self, event: &Event) -> Option<u64> {
        self.ledger.apply(self.number, event);
        None
    }

    fn caught_up(&self, _: Position) {
        self.ledger.caught_up(self.number);
    }

    fn log_replaced(&self) {
        self.ledger.log_replaced(self.number);
    }
}

/// Creates the instance machine of a new follower, which empties the ledger.
pub fn machine(ledger: &Arc<SharedLedger>, config: InstanceConfig) -> Box<dyn Machine> {
    Box::new(Instance::new(ledger.begin(), config))
}
