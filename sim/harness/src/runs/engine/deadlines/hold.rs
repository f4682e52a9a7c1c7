//! What a fault of deadlines holds back. Each engine has its own means of holding it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use dacapo_core::{Key, NodeName, ServiceName};

/// The deliveries, calls or messages that are held back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HoldTarget {
    Service(ServiceName),
    Lane(ServiceName, Key),
    /// The deliveries of a key to all services.
    Key(Key),
    Outside(ServiceName),
    /// The messages of a customer, with the method and path of its request.
    Request(NodeName, String),
}

impl HoldTarget {
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Service(service) => format!("all events wait for {service}"),
            Self::Lane(service, key) => format!("the events of {key} wait for {service}"),
            Self::Key(key) => format!("the events of {key} wait"),
            Self::Outside(outside) => format!("calls to {outside} fail"),
            Self::Request(_, request) => format!("{request} is on its way"),
        }
    }
}

/// What is held back at the moment. Clones share this state.
#[derive(Debug, Clone, Default)]
pub struct Hold(Arc<Mutex<Option<HoldTarget>>>);

impl Hold {
    /// Whether a service must not get the deliveries of a key yet.
    pub fn keeps_delivery(&self, service: &ServiceName, key: &Key) -> bool {
        match &*self.held() {
            Some(HoldTarget::Service(held)) => held == service,
            Some(HoldTarget::Lane(held, held_key)) => held == service && held_key == key,
            Some(HoldTarget::Key(held_key)) => held_key == key,
            Some(HoldTarget::Outside(_) | HoldTarget::Request(..)) | None => false,
        }
    }

    /// The external service whose calls must fail.
    pub fn outside(&self) -> Option<ServiceName> {
        if let Some(HoldTarget::Outside(outside)) = &*self.held() { Some(outside.clone()) } else { None }
    }

    pub(in crate::runs::engine) fn holds_messages_of(&self, host: &NodeName) -> bool {
        matches!(&*self.held(), Some(HoldTarget::Request(customer, _)) if customer == host)
    }

    pub(super) fn held(&self) -> MutexGuard<'_, Option<HoldTarget>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
