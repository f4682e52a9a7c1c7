//! All reads from the store.
//!
//! | module | what lives there |
//! |---|---|
//! | `look_up` | ids, heads, completions, the term: each is one index look-up |
//! | `completions` | which events services have completed or skipped |
//! | `read` | the pages of events that the bus reads |
//! | `query` | queries from clients and tools |
//! | `scan` | the scans of the log that both need |
//! | `standing` | services, lanes and totals, for tools that inspect a store |

pub(super) mod completions;
pub(super) mod look_up;
pub(super) mod query;
pub(super) mod read;
pub(super) mod scan;
pub(super) mod standing;
