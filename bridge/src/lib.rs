//! The bridge between a bus and a topic of Kafka: the code of `dacapo bridge`. It is a client of both, and keeps no state
//! of its own.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | what lives there |
//! |---|---|
//! | `outbound` | a service that sends events to the topic |
//! | `inbound` | a consumer that publishes the topic's records |
//! | `history` | a topic as the permanent copy of a log |
//! | `mapping` | events as records, and records as events |
//! | `kafka` | librdkafka's settings and clients |
//! | `status` | health and metrics |
//! | `watch` | a thread that polls the brokers for partition leaders, end offsets and lost records |

#![cfg(feature = "kafka")]
#![doc(hidden)]

mod bridge;
mod error;
mod history;
mod inbound;
mod kafka;
mod mapping;
mod outbound;
mod status;
mod watch;

/// Re-exported for the tests of the binary, since a development dependency cannot be optional.
pub use rdkafka;

pub use self::{
    bridge::{Bridge, Bus},
    error::Error,
    history::{Filled, fill},
    inbound::{NewLog, bring_in},
    kafka::Settings,
    outbound::{Selection, send_out},
};
