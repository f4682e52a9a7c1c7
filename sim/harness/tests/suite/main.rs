//! The harness with an engine that is not one of ours.

mod engine_without_a_bus;
