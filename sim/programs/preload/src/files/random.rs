//! Random numbers from the run's seed.

use core::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::threads;

/// Numbers drawn in this process.
static DRAWN: AtomicU64 = AtomicU64::new(0);

/// The next number.
pub fn number() -> u64 {
    let seed = threads::shared_page().map_or(0, |page| page.seed.load(Relaxed));
    threads::draw(seed, 1, DRAWN.fetch_add(1, Relaxed))
}

/// What the kernel would give a process to begin with. It takes nothing from the numbers that the program draws.
pub fn of_start() -> [u64; 2] {
    let seed = threads::shared_page().map_or(0, |page| page.seed.load(Relaxed));
    [0, 1].map(|n| threads::draw(seed, 1, u64::MAX - n))
}

/// Fills memory.
pub fn fill(out: &mut [u8]) {
    for chunk in out.chunks_mut(8) {
        chunk.copy_from_slice(&number().to_le_bytes()[..chunk.len()]);
    }
}
