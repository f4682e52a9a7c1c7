//! The demonstration bank: users, accounts, transactions, and a workload of customers.
//!
//! For those who want to read a larger example than `examples/seats/`, and for Dacapo's own campaigns, which run it. It is not a
//! library for other programs.
//!
//! | module | content |
//! |---|---|
//! | [`users`] | creates users, requests accounts for them, lists their accounts |
//! | [`accounts`] | opens accounts, decides transfers, handles deposits and withdrawals |
//! | [`transactions`] | takes transfers, and returns their outcome |
//! | [`events`] | the events of the bank |
//! | [`money`], [`ids`], [`http`] | checked values; parsing requests |
//! | [`scenario`] | the three services with customers, for the simulator |
//! | `lua` | the same services as scripts, and a fourth one that counts points (with the feature `lua`) |
//! | [`properties`] | the properties of the bank, checked from the log and the trace only |

pub mod accounts;
pub mod events;
#[cfg(test)]
mod fixtures;
pub mod http;
pub mod ids;
#[cfg(feature = "lua")]
pub mod lua;
pub mod money;
pub mod properties;
pub mod scenario;
pub mod transactions;
pub mod users;
mod words;
mod workload;

pub use scenario::{Bank, bank};
