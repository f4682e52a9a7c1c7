//! What becomes of a finding: it is told at once, saved with its inputs, repeated elsewhere, or accepted.

mod checks;
#[cfg(target_os = "linux")]
mod command;
#[cfg(target_os = "linux")]
mod lasting;
#[cfg(target_os = "linux")]
mod lines;
