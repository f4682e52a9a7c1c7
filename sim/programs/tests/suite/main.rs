//! Programs under simulation.

mod bank;
mod clients;
mod ends;
mod network;
mod others;
mod outages;
mod readiness;
mod requests;
mod schema;
mod service;
