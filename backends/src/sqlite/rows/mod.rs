//! The contents of rows, and the caches and filters that save reading them.
//!
//! | module | what lives there |
//! |---|---|
//! | `row` | decoding events from rows |
//! | `cache` | names and events that need not be read again |
//! | `head` | a key's head, from its row and the events since |
//! | `correlation` | the numbers of correlations |
//! | `ids` | which ids are certainly new |
//! | `seal` | checksums of the rows that are not events |

pub(super) mod cache;
pub(super) mod correlation;
pub(super) mod head;
pub(super) mod ids;
pub(super) mod row;
pub(super) mod seal;
