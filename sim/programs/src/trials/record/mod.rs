//! Records the requests of a test with their responses: from the simulated network (`recording`), from test clients (`hooks`) or
//! from a file (`har`). `static_files` and `polls` drop requests, and `cases` chooses what is kept of a large suite.
//! `own_servers` records the servers that a test runs itself. `serial` and `databases` give each request its own rows.
//! `omitted` counts all that is not recorded, and `stores` tracks what the test stores outside of SQL.

mod advice;
pub(super) mod cases;
mod context;
pub(super) mod contrast;
mod databases;
mod exchange;
pub(super) mod har;
pub(super) mod hooks;
mod last_lines;
mod logs;
mod omitted;
mod own_servers;
pub(super) mod polls;
mod protocol;
pub(super) mod recording;
pub(super) mod serial;
pub(crate) mod service;
pub(super) mod static_files;
mod stores;

pub(super) use self::{
    context::{Context, InProcess, Resize, Resizes, Rows, UnprovenServer},
    exchange::{BODY_BYTES_MAX, Exchange, REQUESTS_MAX, check_size},
    omitted::{Cause, OmittedRequests, Remarks},
};
