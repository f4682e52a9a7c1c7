//! Decides whether a run fails, and collects what a runner reports about its trials.
//!
//! | module | content |
//! |---|---|
//! | `properties` | the table of built-in properties |
//! | `policy` | which of them fail a campaign |
//! | `pattern` | patterns for messages and names |
//! | `ledger` | the claims of trials, and how they are settled |

pub mod ledger;
pub(crate) mod pattern;
pub mod policy;
pub mod properties;
