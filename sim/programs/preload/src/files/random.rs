//! Random numbers from the run's seed.

use core::sync::atomic::Ordering::Relaxed;

use crate::{life::life, threads};

/// Returns the next random number.
pub(crate) fn number() -> u64 {
    threads::draw(life().page.seed.load(Relaxed), 1, life().counters.random_draws.change(|drawn| drawn + 1))
}

/// Fills `out` with random bytes.
pub(crate) fn fill(out: &mut [u8]) {
    for chunk in out.chunks_mut(8) {
        chunk.copy_from_slice(&number().to_le_bytes()[..chunk.len()]);
    }
}
