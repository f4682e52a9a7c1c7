//! The conformance suite for stores: what every store must do. It runs on the memory store, on SQLite, and on stores of
//! your own.
//!
//! Each case begins with an empty store and uses only the public interface. Durability is not tested, since that takes
//! a power cut. Test your store with
//!
//! ```text
//! #[test]
//! fn my_store_conforms() {
//!     dacapo_properties::conformance::check(&mut || Box::new(MyStore::empty()));
//! }
//! ```

mod commits;
mod fixture;
mod forgetting;
mod look_ups;
mod model;
mod queries;
mod random;
mod reads;
mod services;
mod timers;

use std::panic::{AssertUnwindSafe, catch_unwind};

use dacapo_core::{
    WallTime,
    store::{Cleaning, Store},
    timer::NextTimers,
};

use fixture::Fixture;

/// The name of a test case, and the function that runs it.
type Case = (&'static str, fn(&mut Fixture));

/// The cases that every store must pass. Those for forgetting and timers apply only to stores that support them.
const REQUIRED_CASES: &[&[Case]] = &[commits::CASES, look_ups::CASES, reads::CASES, queries::CASES, services::CASES];

/// The number of seeds for the random comparison with the model.
const SEEDS: u64 = 4;

/// The number of steps for each seed.
const STEPS: usize = 1_000;

/// Runs every case, each on a new empty store from `make`.
///
/// # Panics
/// With the name of the first case that does not hold.
pub fn check(make: &mut dyn FnMut() -> Box<dyn Store>) {
    for (name, case) in REQUIRED_CASES.iter().copied().flatten() {
        run_named(name, || case(&mut Fixture::new(make())));
    }
    // A store need not support forgetting. If it does not, `clean` says so.
    if make().clean() != Err(Cleaning::unsupported()) {
        for (name, case) in forgetting::CASES {
            run_named(name, || case(&mut Fixture::new(make())));
        }
    }
    // A store need not support timers either. A bus then refuses to set one.
    let probe = make().read(&NextTimers::read(WallTime(0), 1));
    let page = probe.expect("the read that asks for timers is answered, since a bus stops if it fails");
    if NextTimers::answered_by(page).is_some() {
        for (name, case) in timers::CASES {
            run_named(name, || case(&mut Fixture::new(make())));
        }
    }
    for seed in 1..=SEEDS {
        run_named(&format!("answers_as_the_model_does (seed {seed})"), || random::check(make(), seed, STEPS));
    }
}

/// Checks that no reader misses an event when the personal values are gone without a forgetting, as after restoring a dump
/// that leaves them out. `store` must be empty, and `lose` deletes all values without the store's knowledge.
///
/// # Panics
/// If a reader misses an event.
pub fn check_without_values(store: Box<dyn Store>, lose: &mut dyn FnMut()) {
    let case = || forgetting::pages_miss_nothing_behind_lost_values(&mut Fixture::new(store), lose);
    run_named("pages_miss_nothing_behind_lost_values", case);
}

/// Runs a case; if it panics, panics with its name.
fn run_named(name: &str, case: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(case)) {
        let message = payload
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| payload.downcast_ref::<&str>().copied())
            .unwrap_or("it panicked without a message");
        panic!("the store breaks `{name}`: {message}");
    }
}
