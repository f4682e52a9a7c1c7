//! The stores and the server from outside. One program: each one more would link, and compile the server, again.

mod access;
mod bad_input;
mod browsers;
mod chain;
mod cloudevents;
mod common;
mod determinism;
mod documents;
mod metrics;
mod named_errors;
mod protocol;
mod restored;
mod server;
mod slow;
mod sqlite;
mod sqlite_files;
mod streams;
mod system_types;
mod tracing;
mod waiting;
