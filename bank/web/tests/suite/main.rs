//! The bank's page and its backend.

mod backend;
#[path = "../../../../reporting/tests/suite/contrast/mod.rs"]
mod contrast;
mod support;
mod tokens;
