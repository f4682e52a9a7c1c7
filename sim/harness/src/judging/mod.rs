//! Decides whether a run fails, and collects what a runner reports about its trials.
//!
//! | module | content |
//! |---|---|
//! | `properties` | the table of built-in properties |
//! | `policy` | which of them fail a campaign |
//! | `pattern` | patterns for messages and names |
//! | `ledger` | the claims of trials, and how they are settled |

#[doc(hidden)]
pub mod ledger;
pub(crate) mod pattern;
#[doc(hidden)]
pub mod policy;
#[doc(hidden)]
pub mod properties;
