//! Calls to other systems over HTTP, such as a payment provider. Such a system is an *outside*.
//!
//! A handler has no effect but its events. So it asks for a [`Call`] by [`Context::call`](crate::Context::call), which
//! is an event in the commit of its decision. A [`Courier`] makes the call, at least once and always under the same
//! `Idempotency-Key`, and writes the [`Outcome`] to the same key, exactly once.
//!
//! ```
//! use dacapo_service::{outside::{Call, Effect, Outcome}, prelude::*};
//!
//! fn handle(event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
//!     let key = event.key.clone();
//!     if event.event_type.as_str() == "Ordered" {
//!         let charge = Call::post("payments", "/charges").json(&event.data);
//!         return context.call(key, charge, EventType::of("ChargeAnswered"));
//!     }
//!     let outcome: Outcome = event.data.to()?;
//!     // Done only means a 2xx, which some providers also give for a declined card.
//!     let charge: serde_json::Value = outcome.json().unwrap_or_default();
//!     match outcome.effect() {
//!         Effect::Done if charge["status"] == "succeeded" => context.emit(EventType::of("Paid"), key, &()),
//!         Effect::Refused => context.emit(EventType::of("Declined"), key, &()),
//!         _ => context.emit(EventType::of("PaymentInDoubt"), key, &()),
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`Flow`] does the same with `.await`. [`Address`] says where an outside is.

#[cfg(feature = "net")]
mod body;
mod broken;
mod bus_clock;
mod call;
mod courier;
mod doubt;
mod earlier_calls;
mod flow;
pub(crate) mod form;
#[cfg(feature = "net")]
mod header_file;
mod header_names;
#[cfg(feature = "net")]
mod http;
pub(crate) mod keys;
mod open;
pub(crate) mod pace;
#[cfg(test)]
mod tests;
mod transport;
mod used_keys;

pub use dacapo_core::call::CallRequest;

#[cfg(feature = "net")]
pub use self::http::Address;
#[cfg(feature = "net")]
pub(crate) use self::http::OverHttp;
#[doc(hidden)]
pub use self::{
    call::Effect,
    courier::{BusTooOld, Courier, courier_name},
    flow::Flow,
    header_names::{HeaderNames, MockResponse, key_header_of},
    transport::{Attempt, Body, Reply, Transport, TransportEvent},
};
pub(crate) use self::{call::RequestedCall, header_names::KEY_HEADER};
pub use self::{
    call::{BODY_BYTES_MAX, Call, Outcome},
    courier::OutsideError,
};
