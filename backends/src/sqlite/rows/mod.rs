//! What a row holds, and what is known of rows without reading them.
//!
//! | module | what lives there |
//! |---|---|
//! | `row` | events, from rows |
//! | `cache` | names and events that need not be read again |
//! | `head` | a key's row, and what came since |
//! | `correlation` | the numbers of correlations |
//! | `ids` | which ids are certainly new |
//! | `seal` | checksums of the rows that are not events |

pub(super) mod cache;
pub(super) mod correlation;
pub(super) mod head;
pub(super) mod ids;
pub(super) mod row;
pub(super) mod seal;
