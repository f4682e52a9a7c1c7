//! Declarations of personal fields, for events whose Rust types do not declare them. Give them to [`Typed::personal`](crate::typed::Typed::personal).

pub use dacapo_core::personal::Rule;
