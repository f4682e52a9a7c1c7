//! The requests of a test with their responses: from the simulated network (`recording`), from test clients (`hooks`) or from a
//! file (`har`). `static_files` and `polls` are left out, and `cases` chooses what is kept of a large suite.
//! `omitted` counts all that is not recorded.

pub(super) mod cases;
mod context;
mod exchange;
pub(super) mod har;
mod hooks;
mod logs;
mod omitted;
mod own_servers;
pub(super) mod polls;
pub(super) mod recording;
pub(crate) mod service;
pub(super) mod static_files;

pub(super) use self::{
    context::{Context, InProcess, Resize, Resized, Rows},
    exchange::{BODY_BYTES_MAX, Exchange, REQUESTS_MAX, check_size},
    omitted::{Cause, Omitted, Remarks},
};
