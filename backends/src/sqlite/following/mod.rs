//! A backup that follows a bus: a *follower* asks the bus again and again for the rows that have changed.
//!
//! * **The file is the cursor.** A follower derives its requests from its files alone, so it can resume after any crash.
//!   The bus keeps nothing for a follower between two requests, and reads a reply whole before it sends it.
//! * **The cost depends only on the changes.** Events are found by position, and other rows through the table `notes`.
//! * **Only a complete state gets the backup's name.** A reply is limited in size, so catching up may take many, each read
//!   at another moment. A row that changes meanwhile has a later note. So after the reply that reaches the end of both
//!   log and notes, the copy is the store as that reply saw it. The first copy is made in the same way.
//! * **A file is never written while it has that name.** A second copy, its *twin*, is written, and then the two swap names.
//! * **The bus must hold all that the backup holds.** Hashes over the log and over the notes show that.
//!
//! | module | what lives there |
//! |---|---|
//! | `wire` | requests and replies |
//! | `notes` | what each commit has changed beside the log |
//! | `source` | reading a reply from a store |
//! | `follower` | the steps of a follower; it has no network and no clock |
//! | `apply` | writing a reply's rows |
//! | `values` | the file of personal values |
//! | `twins` | two copies of a file that take turns |
//! | `readers` | whether another process still reads a copy |
//! | `damage`, `repair` | whether a file is sound; checking and repairing all files |
//! | `clean_stop` | starting without that check |
//! | `scrub`, `walk` | comparing the copies in the background; reading a table in slices |
//! | `fallback`, `retreat` | restoring from a twin; following the bus that was restored from it |

mod apply;
mod clean_stop;
pub(super) mod damage;
pub(super) mod fallback;
mod follower;
pub(super) mod notes;
pub(super) mod readers;
mod repair;
mod retreat;
mod scrub;
pub(super) mod source;
#[cfg(test)]
mod tests;
mod twins;
mod values;
mod walk;
mod wire;

pub use follower::{Follower, Step};
pub(crate) use wire::Summary;
pub use wire::{Outcome, Request};
