//! An example: selling the seats of a hall, each once.
//!
//! The README beside this crate tells the story; the test in `tests/suite/simulation/` is what it is about.
//!
//! | module | what lives there |
//! |---|---|
//! | [`seat`] | what can happen to a seat, and what it is afterwards |
//! | [`mod@seats`] | holds, sells and takes back seats, and draws the plan of the hall |
//! | [`mod@payments`] | takes the money for what was sold, and gives it back |

#![expect(clippy::needless_pass_by_value, reason = "handlers and routes get their ids by value")]

pub mod payments;
pub mod seat;
pub mod seats;

pub use payments::{PaymentEvent, payments};
pub use seat::{Seat, SeatEvent};
pub use seats::{seats, seats_with_the_mistake};
