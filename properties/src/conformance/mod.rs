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

/// A fact, and what shows it.
type Case = (&'static str, fn(&mut Fixture));

/// The cases that begin with an empty store.
const TABLES: &[&[Case]] = &[commits::CASES, look_ups::CASES, reads::CASES, queries::CASES, services::CASES];

/// Seeds of the random comparison with the model.
const SEEDS: u64 = 4;

/// Steps for each of them.
const STEPS: usize = 1_000;

/// Runs every case, each on a store of its own that `make` makes empty.
///
/// # Panics
/// With the name of the first case that does not hold.
pub fn check(make: &mut dyn FnMut() -> Box<dyn Store>) {
    for (name, case) in TABLES.iter().copied().flatten() {
        named(name, || case(&mut Fixture::new(make())));
    }
    // A store may do without forgetting; then it says so.
    if make().clean() != Err(Cleaning::unsupported()) {
        for (name, case) in forgetting::CASES {
            named(name, || case(&mut Fixture::new(make())));
        }
    }
    // It may do without timers, too; then a bus refuses to set one.
    let probe = make().read(&NextTimers::read(WallTime(0), 1));
    let page = probe.expect("the read that asks for timers is answered, since a bus stops if it fails");
    if NextTimers::answered_by(page).is_some() {
        for (name, case) in timers::CASES {
            named(name, || case(&mut Fixture::new(make())));
        }
    }
    for seed in 1..=SEEDS {
        named(&format!("answers_as_the_model_does (seed {seed})"), || random::check(make(), seed, STEPS));
    }
}

/// Checks that no reader misses an event when the personal values are gone without a forgetting, as after restoring a dump
/// that leaves them out. The store is empty, and `lose` deletes all values behind its back.
///
/// # Panics
/// If one does.
pub fn check_without_values(store: Box<dyn Store>, lose: &mut dyn FnMut()) {
    let case = || forgetting::pages_miss_nothing_behind_lost_values(&mut Fixture::new(store), lose);
    named("pages_miss_nothing_behind_lost_values", case);
}

/// Runs a case; if it panics, panics with its name.
fn named(name: &str, case: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(case)) {
        let message = payload
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| payload.downcast_ref::<&str>().copied())
            .unwrap_or("it panicked without a message");
        panic!("the store breaks `{name}`: {message}");
    }
}
