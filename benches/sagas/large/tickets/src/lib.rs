//! Event ticketing, as five services on one bus. `API.md` has the routes, and the rules that comments cite.

mod catalog;
mod door;
pub mod events;
mod model;
mod payments;
mod payouts;
mod provider;
mod reply;
mod sales;

pub use self::{catalog::catalog, door::door, payments::payments, payouts::payouts, sales::sales};

/// Whether the variable `BUG` names this bug.
fn bug(number: u32) -> bool {
    static BUG: std::sync::LazyLock<u32> = std::sync::LazyLock::new(|| {
        std::env::var("BUG").ok().filter(|it| !it.is_empty()).map_or(0, |it| it.parse().expect("BUG is a number"))
    });
    *BUG == number
}
