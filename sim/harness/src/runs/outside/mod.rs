//! What faults do to calls of external services, for services in every language.
//!
//! An attempt gets its [`Fate`] on the network, then passes the [`Provider`], and then reaches the mock. Each engine transports it.

pub(crate) mod aim;
mod key_memory;
mod provider;
mod way;

use dacapo_core::{Event, call::CallRequest};
use dacapo_properties::{Property, calls::CallsAreAnswered, refusal_is_certain::RefusalIsCertain};
use dacapo_service::outside::key_header_of;

pub use self::{
    key_memory::KeyMemory,
    provider::{Decision, Provider, ProviderFault, Request},
    way::{AttemptId, CallFaults, Fate, Returned, Sender},
};

/// The properties that are judged if services make calls.
pub fn properties() -> Vec<Box<dyn Property>> {
    vec![Box::<CallsAreAnswered>::default(), Box::<RefusalIsCertain>::default()]
}

/// Shows a mock the idempotency key in the header that the caller has named for it, as the real provider would get it.
pub fn show_key_header(call: &Event, request: &mut CallRequest) {
    if let Some(name) = key_header_of(call) {
        request.headers.insert(name.to_owned(), request.idempotency_key.clone());
    }
}
