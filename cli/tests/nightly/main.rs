//! The long campaigns. CI compiles and lints them; `tools/nightly` and `tools/test --all` run them.
//!
//! A module continues the module of the same name in `suite`, if there is one.
//! What both need is in `suite/support`.

mod advice;
mod baselines;
mod changed_routes;
mod clients;
mod compose;
mod deployments;
mod findings;
mod languages;
mod ledger;
mod lua;
mod own_cluster;
mod own_servers;
mod packages;
mod planted;
mod programs;
mod recorded_builds;
mod recorded_databases;
mod recorded_errors;
mod recorded_fixtures;
mod recorded_meetings;
mod recorded_rivals;
mod recorded_test;
mod repeated_requests;
mod sagas;
mod scheduled_jobs;
#[path = "../suite/support/mod.rs"]
#[expect(dead_code, reason = "the suite uses the rest")]
mod support;
mod with_bus_operations;
mod with_bus_reports;
mod workers;
