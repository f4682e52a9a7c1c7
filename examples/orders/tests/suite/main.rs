//! The order service in a simulation, and step by step.

mod provider;
mod steps;
