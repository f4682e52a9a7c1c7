//! The programs in Rust are compiled as modules, so their own tests run here.

#![allow(warnings, reason = "they are a user's programs, and a new lint must not edit them")]

#[path = "copies/programs/client.rs"]
mod client;
#[path = "copies/programs/greeter.rs"]
mod greeter;
#[path = "copies/programs/greeting.rs"]
mod greeting;
#[cfg(target_os = "linux")]
#[path = "copies/programs/payment.rs"]
pub(super) mod payment;
#[path = "copies/programs/program.rs"]
mod program;
#[path = "copies/programs/router.rs"]
mod router;
#[path = "copies/templates/rust/src/main.rs"]
mod template;

use greeter::{GuestEvent, greeter};
