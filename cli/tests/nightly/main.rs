//! The long campaigns. CI compiles and lints them; `tools/nightly` and `tools/test --all` run them.
//!
//! A module continues the module of the same name in `suite`, where each feature keeps a test that finds its bug.
//! What both need is in `suite/support`.

mod clients;
mod compose;
mod languages;
mod lua;
mod own_cluster;
mod planted;
mod programs;
#[path = "../suite/support/mod.rs"]
#[expect(dead_code, reason = "the suite uses the rest")]
mod support;
mod workers;
