//! Clients and services on a real bus.

mod client;
mod common;
mod one_shelf;
mod replaced_log;
mod runner;
mod script_guards;
mod state_stores;
mod typed;
mod unwinding;
mod wide_scripts;
