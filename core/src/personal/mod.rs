//! Personal values, and forgetting them: everything that does not depend on a store.
//!
//! An event with personal fields has two forms. The *stored* one has a salted hash instead of each value, and never changes:
//! checksums and the hash chain cover it. The *shown* one has the values, or placeholders for those that are forgotten.
//! Everything but a store works with the shown form. Its [`Data`](crate::Data) also carries the stored form, hidden, so an
//! event that is read from one store can be committed to another.
//!
//! | a store that can forget | with |
//! |---|---|
//! | writes an event's row, and its values into a table beside it | [`stored`], [`rows`] |
//! | reads them | [`stored_attributes`], [`has_parts`], [`shown`] |
//! | deletes the earlier values of the persons that an event forgets, in its commit | [`Change::of`] |
//! | deletes the rows of the [annexes](annex) that have expired, in the commit that says so | [`Expiry::of`] |
//! | tells a bus that there are declarations or forgettings | the head of [`key`] among the heads that it recovers |
//! | removes what is left of deleted values | [`Store::clean`](crate::store::Store::clean) |

mod affected;
mod aliases;
pub mod annex;
mod bearers;
mod book;
mod change;
mod copies;
mod expiry;
mod fields;
mod leave_out;
mod linked_calls;
mod links;
mod parts;
mod search;
mod words;

#[doc(hidden)]
pub use affected::{ALL_VALUES, AffectedKeys};
pub use book::Book;
#[doc(hidden)]
pub use change::hinted_id;
pub use change::{Change, Rule};
pub use copies::{is_handle, record_key_of};
pub use expiry::{Expiry, Retention};
pub use leave_out::LeaveOut;
pub use parts::{
    Part, Salts, Value, has_annex, has_parts, parts, rows, shown, stored, stored_attributes, values, without,
    without_all,
};
pub(crate) use parts::{SplitData, is_repeated, redacted};
#[doc(hidden)]
pub use parts::{has_data, is_shown_by};
pub use search::{Findings, Place, Search};

use crate::names::Key;

/// The key of the events that declare personal fields and forget persons.
pub const KEY: &str = "$personal";

/// The attribute that lists the forgotten fields of an event, with commas between them.
pub const FORGOTTEN: &str = "forgotten";

/// The placeholder for a forgotten text.
pub const STAND_IN: &str = "(forgotten)";

/// [`KEY`] as a key.
pub fn key() -> Key {
    Key::of(KEY)
}
