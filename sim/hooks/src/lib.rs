//! Lets `dacapo sim --test "cargo test"` record tests that call their application without a socket.
//!
//! Add [`Record`] where the tests build the application, after all routes and other middleware:
//!
//! ```text
//! router.layer(dacapo_hooks::Record)    // axum and tower
//! app.wrap(dacapo_hooks::Record)        // actix-web
//! ```
//!
//! | feature | what it adds |
//! |---|---|
//! | `axum`, `axum-07` | for axum 0.8 or 0.7: the patterns of routes, and whole paths if the layer is inside a nested router |
//! | `actix` | the middleware for actix-web 4 |

#[cfg(feature = "actix")]
mod actix;
mod body;
mod case;
mod events;
mod exchange;
mod tower;

pub use self::{
    body::RecordedBody,
    tower::{RecordedFuture, RecordedService},
};

/// A tower layer and actix-web middleware that reports each request and its response to Dacapo.
///
/// Outside Dacapo it only passes them on.
#[derive(Debug, Clone, Copy, Default)]
pub struct Record;
