//! The web page of the demonstration bank: its backend, its HTML and its script.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! | module | content |
//! |---|---|
//! | [`ledger`] | accounts, payments and the changes of each user, computed from the event log |
//! | [`shared_ledger`] | the ledger, shared between the follower that writes it and the requests that read it |
//! | [`follower`] | the service that follows the event log and updates the ledger |
//! | [`service_client`] | HTTP requests to the bank's services, repeated until their outcome is known |
//! | `typed`, `amount` | parsing what people type |
//! | `statement` | entries that are too old for the ledger, read from the event log |
//! | [`actions`] | the actions of users: from the fields of a form to an [`Outcome`] |
//! | [`vault`] | names, passwords and sessions, in their own SQLite file |
//! | [`limiter`] | rate limits for log-ins and sign-ups |
//! | [`site`] | routes, cookies, the live connection |
//! | [`page`] | HTML, stylesheet, script |
//! | [`chaos`] | faults that are injected into the demo, and its audits |
//!
//! It makes no decision about money. It shows what is in the event log, and sends what users want to the services, with
//! an idempotency key. Passwords and sessions never enter the event log.

#![doc(hidden)]

pub mod actions;
mod amount;
pub mod chaos;
pub mod follower;
pub mod ledger;
pub mod limiter;
pub mod outcome;
pub mod page;
mod secrets;
pub mod service_client;
pub mod shared_ledger;
pub mod site;
mod statement;
mod typed;
pub mod vault;

pub use outcome::Outcome;
pub use shared_ledger::SharedLedger;
pub use site::{Site, SiteConfig};
