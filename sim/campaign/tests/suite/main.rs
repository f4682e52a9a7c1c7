//! Blame and saved bugs, with the small services of the simulator's tests.

mod blame;
mod bugbase;
mod identities;
#[path = "../../../tests/suite/support/mod.rs"]
#[expect(dead_code, reason = "these tests need only some of the services")]
mod support;
