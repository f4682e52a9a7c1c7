//! Keeps other crates from implementing a trait, so that its methods can change.

/// An argument that only this crate can name.
#[derive(Debug, Clone, Copy)]
pub struct Seal;
