//! The harness with an engine that is not one of ours.

mod audit;
mod engine_without_a_bus;
