//! Access control: tokens, the rights that they carry, and checking frames against them.
//!
//! A token is a secret of 256 random bits. The bus knows only its SHA-256: nobody can guess the secret, so a slow hash
//! would protect no better than a fast one, and the hash is needed at every connection. Tokens are kept in the log, as
//! events of the bus on the key `$token/{name}`, and [`TokenBook`] is the fold of them. So making and revoking tokens
//! is audited, survives what the log survives, and takes effect when it is durable.
//!
//! | module | what lives there |
//! |---|---|
//! | `rights` | what a token allows |
//! | `grant` | the types that it may read |
//! | `secret` | a token's text, and its hash |
//! | `book` | all tokens, folded from the log |
//! | `speaker` | whose connection it is, and whether it may send a frame |
//!
//! This module generates no secrets (it has no randomness), prints none (`Debug` hides them), and decides nothing about
//! events. The bus's driver consults it before it hands a frame to the state machine.

mod book;
mod grant;
mod rights;
mod secret;
mod speaker;

pub use crate::glob::Glob;
pub use book::{AccessToken, BY_RESTORE, TokenBook, granted, is_repeated_revocation, made, revoked, token_key};
pub use grant::Grant;
pub use rights::{PublishRight, RightError, Rights};
#[doc(hidden)]
pub use secret::hex;
pub use secret::{Secret, SecretError, SecretHash};
pub use speaker::{Denied, Judgement, Speaker};
