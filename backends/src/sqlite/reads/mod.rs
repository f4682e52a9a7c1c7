//! Answering from the store.
//!
//! | module | what lives there |
//! |---|---|
//! | `look_up` | ids, heads, completions, the term: each is a step into an index |
//! | `completions` | what services have ended |
//! | `read` | what the bus reads |
//! | `query` | questions from outside |
//! | `scan` | the walks over the log that both need |
//! | `standing` | what stands beside the log, for those who look on |

pub(super) mod completions;
pub(super) mod look_up;
pub(super) mod query;
pub(super) mod read;
pub(super) mod scan;
pub(super) mod standing;
