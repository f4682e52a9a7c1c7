//! Public streams: types with a version in their name, such as `orders.v1.Placed`, and what the log says about them.
//!
//! | module | what lives there |
//! |---|---|
//! | `moves` | a consumer takes one type instead of another |
//! | `retirements` | types that are deprecated, and when they end |
//! | `readings` | who has read which type last |
//! | `subjects` | keys without what differs between versions |

mod moves;
mod readings;
mod retirements;
#[doc(hidden)]
pub mod subjects;

pub use moves::{Instead, MOVED, MOVED_BY, Move, Moved};
pub use readings::{READINGS_NOTED, Reading, Readings};
pub use retirements::{Retirement, Retirements};

/// The reserved key of retirements and readings.
const KEY: &str = "$streams";

/// A name without its version: `orders.v1.Placed` is `orders.Placed`, `shop-v2` is `shop`.
pub fn without_version(name: &str) -> String {
    let remaining: Vec<&str> = parts(name).filter(|part| !is_version(part)).collect();
    remaining.join(".")
}

/// Whether a part of the name is a version, such as `v1`.
pub fn has_version(name: &str) -> bool {
    parts(name).any(is_version)
}

fn parts(name: &str) -> impl Iterator<Item = &str> {
    name.split(subjects::SEPARATORS)
}

fn is_version(part: &str) -> bool {
    part.strip_prefix('v').is_some_and(|number| !number.is_empty() && number.bytes().all(|it| it.is_ascii_digit()))
}
