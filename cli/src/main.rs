//! The binary `dacapo`.

use std::process::ExitCode;

/// Simulations and scripts make millions of small, short-lived values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    dacapo::run()
}
