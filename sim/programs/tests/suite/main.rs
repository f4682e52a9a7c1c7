//! Programs under simulation.

mod bank;
mod ends;
mod network;
mod others;
mod service;
