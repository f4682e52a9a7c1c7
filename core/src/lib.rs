//! The bus of Dacapo as a state machine, and the types that every other crate shares: names, events, frames, limits.
//!
//! This crate is internal to Dacapo. Its items change in any release, but for those that `dacapo-service`, `dacapo-sim` and `dacapo-backends` export or name.
//!
//! ```
//! use dacapo_core::{EventId, EventType, Key, NewEvent, Position, Source, Version, WallTime};
//!
//! // What a program sends to the bus …
//! let deposit = NewEvent::new(EventId::of("d-9"), EventType::of("Deposited"), Key::of("acc-3"), &500)
//!     .with_source(Source::of("teller"))
//!     .expecting(Version(4));
//! // … and what stands in the log when the bus has accepted it.
//! let event = deposit.accepted(Position(17), Version(5), WallTime(1_772_323_200_250_000));
//! assert_eq!(event.data.to::<u32>()?, 500);
//! # Ok::<(), serde_json::Error>(())
//! ```
//!
//! To write a service, or a client of a bus, begin with `dacapo-service`, which re-exports what it needs of this crate.
//!
//! No machine in this crate performs IO, reads a clock or draws a random number: time is a parameter, and whatever
//! needs the outside is an output with an id, answered by a later input. That is why the bus that is deployed and
//! the bus that is simulated are the same code. Only [`system`] asks the operating system, for those who pass time in.
//!
//! | module | what lives there |
//! |---|---|
//! | [`names`] | ids, keys, types, versions, positions: small checked values |
//! | [`time`] | the monotonic clock and the wall clock, kept apart |
//! | [`attributes`] | further attributes of events, as in CloudEvents |
//! | [`json`] | JSON that every reader can read; numbers and texts compared exactly |
//! | [`event`] | events, expectations, guards, receipts |
//! | [`wire`] | the frames between an instance and the bus, and their JSON |
//! | [`store`] | what the bus asks of a store, and what it commits |
//! | [`bus`] | the machine itself |
//! | [`timer`], [`tick`] | timers for keys, and timers at intervals |
//! | [`call`] | calls to external services |
//! | [`bookkeeping`], [`notice`] | events that an instance writes for itself; system events as lines of a log |
//! | [`read_model`] | how an instance reports that a read model fails or lags |
//! | [`digest`] | hashes that are the same in every version |
//! | [`access`] | tokens, what they allow, and judging frames by them |
//! | [`personal`] | personal values, and forgetting them |
//! | [`streams`] | public streams: moves of consumers, retirements, last reads |
//! | [`origin`] | where a forked or joined log came from |
//! | [`sizes`] | which sizes a machine records |
//! | [`narrate`] | records as sentences |
//! | [`readable`] | what programs wrote, without codes of terminals |
//! | [`trace`] | the records of a run, their codec and fingerprint |
//! | [`text_file`] | text files of users, in any encoding that editors write |
//! | [`calendar`], [`duration`] | times and durations as people write them |
//! | [`moment`], [`recorded`] | a place in a log as people name it; requests on record |
//! | [`glob`] | patterns of names |
//! | [`system`] | the clock and the entropy of the operating system |
//! | [`underway`] | what a simulated run is doing |
//! | [`details`] | the headers, encoding and waits of a simulated request |
//! | [`uri`] | texts as parts of an address |
//! | [`hashed`] | values that records share and hash once |
//! | [`hooks`] | clock, entropy, and where a simulator injects faults |
//! | [`limits`] | every limit, with its reason |
//! | [`why`] | why a lane does not go on, in a paragraph |
//! | [`unordered`] | a hash map that keeps runs deterministic |
//! | [`marks`] | places in the code that a campaign should reach |
//! | [`planted`] | planted bugs, with which the simulator is tested |

pub mod access;
pub mod attributes;
pub mod bookkeeping;
pub mod bus;
pub mod calendar;
pub mod call;
mod correlation;
#[doc(hidden)]
pub mod derived;
pub mod details;
pub mod digest;
pub mod duration;
pub mod event;
#[doc(hidden)]
pub mod finding;
pub mod folds;
pub mod glob;
pub mod hashed;
pub mod hooks;
#[doc(hidden)]
pub mod invocation;
pub mod json;
pub mod limits;
#[doc(hidden)]
pub mod lineage;
pub mod marks;
pub mod moment;
pub mod names;
pub mod narrate;
pub mod notice;
pub mod origin;
#[doc(hidden)]
pub mod own_time;
#[doc(hidden)]
pub mod pause;
pub mod personal;
pub mod planted;
pub mod read_model;
pub mod readable;
pub mod recorded;
#[doc(hidden)]
pub mod secrets;
pub mod sizes;
pub mod store;
pub mod streams;
pub mod system;
#[doc(hidden)]
pub mod system_types;
mod text;
pub mod text_file;
pub mod tick;
pub mod time;
pub mod timer;
pub mod trace;
pub mod underway;
pub mod unordered;
#[doc(hidden)]
pub mod untried;
pub mod uri;
pub mod why;
pub mod wire;
#[doc(hidden)]
pub mod workflow;

pub use attributes::Attributes;
pub use event::{Data, Event, Expectation, Guard, NewEvent, Receipt, Refusal};
pub use limits::Limits;
pub use names::{
    CorrelationId, EventId, EventType, InstanceName, Key, NameError, NodeName, Position, ServiceName, Source, Term,
    TokenName, Version,
};
pub use time::{Now, Timestamp, WallTime};

/// The version of the binary and of its packages. The libraries have a version of their own.
#[doc(hidden)]
pub const RELEASE: &str = "0.9.0";
