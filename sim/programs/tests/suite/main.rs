//! Programs under simulation.

mod bank;
mod clients;
mod clusters;
mod ends;
mod network;
mod others;
mod outages;
mod readiness;
mod requests;
mod schema;
mod service;
