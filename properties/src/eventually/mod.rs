//! Liveness: what must have happened at the end, once the faults have stopped.
//!
//! A run is judged only if it was healed, which means that its faults were stopped. A run that ended before that is not.

pub mod every_request_is_answered;
pub mod everything_is_done;

pub(crate) use every_request_is_answered::EveryRequestIsAnswered;
pub(crate) use everything_is_done::EverythingIsDone;
