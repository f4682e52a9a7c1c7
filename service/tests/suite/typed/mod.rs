//! The typed layer, on a library whose members borrow books.

#![allow(
    clippy::needless_pass_by_value,
    clippy::unnecessary_wraps,
    reason = "handlers and routes have given signatures"
)]

mod entities;
mod events;
mod fixture;
mod library;
mod logged;
mod on_a_bus;
mod recorded_patch;
mod releases;
mod routes;
mod serde_table;
mod slips;
