//! Draws what a power cut leaves of unsynced operations. Each draw depends on the cut's number, the file and the operation.

use std::hash::Hash;

use dacapo_core::digest::digest_of;

use crate::content::{Fate, Left, SectorLeft};

/// A source of random numbers. Each depends on a `concern` (what it is for) and an `identity`, never on a counter.
pub trait Draws {
    /// Draws a uniform 64-bit number.
    fn number<I: Hash + ?Sized>(&self, concern: &str, identity: &I) -> u64;

    /// Uniform in `low..=high`.
    fn between<I: Hash + ?Sized>(&self, concern: &str, identity: &I, (low, high): (u64, u64)) -> u64 {
        let width = u128::from(high - low) + 1;
        // Scales the number from `0..2^64` down to `0..width`.
        low + ((u128::from(self.number(concern, identity)) * width) >> 64) as u64
    }

    /// True `permille` times in a thousand.
    fn happens<I: Hash + ?Sized>(&self, concern: &str, identity: &I, permille: u32) -> bool {
        self.between(concern, identity, (0, 999)) < u64::from(permille)
    }
}

/// A seed is such a source.
impl Draws for u64 {
    fn number<I: Hash + ?Sized>(&self, concern: &str, identity: &I) -> u64 {
        digest_of(digest_of(*self, concern), identity)
    }
}

/// What a power cut leaves of what was not synced, in thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cut {
    /// The share of writes that had reached the disk.
    pub written_permille: u32,
    /// The share of writes of which only some sectors had reached the disk. All other writes are lost.
    pub torn_permille: u32,
    /// Changes of the directory that are lost.
    pub entries_lost_permille: u32,
}

impl Default for Cut {
    /// As SQLite's own crash tests draw it: 3/8 written, 3/8 lost, 1/4 torn.
    fn default() -> Self {
        Self { written_permille: 375, torn_permille: 250, entries_lost_permille: 500 }
    }
}

/// A `Fate` that draws the outcomes of one file's operations at random.
#[derive(Debug)]
pub struct Drawn<'a, D> {
    /// Where numbers come from.
    pub draws: &'a D,
    /// The number of the cut, and the file's.
    pub identity: (u64, u32),
    /// The probabilities of the outcomes.
    pub cut: Cut,
    /// Whether a torn sector keeps the bytes beside those that were written. `SQLite` takes that for granted on every
    /// disk of which it knows nothing (`SQLITE_IOCAP_POWERSAFE_OVERWRITE`).
    pub is_powersafe: bool,
}

impl<D: Draws> Fate for Drawn<'_, D> {
    fn operation(&mut self, index: usize, is_write: bool) -> Left {
        let drawn = self.draws.between("unsynced", &(self.identity, index), (0, 999)) as u32;
        if drawn < self.cut.written_permille {
            Left::Written
        } else if drawn < self.cut.written_permille + self.cut.torn_permille {
            if is_write { Left::Torn } else { Left::Written }
        } else {
            Left::Lost
        }
    }

    fn sector(&mut self, index: usize, sector: usize) -> SectorLeft {
        let number = self.draws.number("torn sector", &(self.identity, index, sector));
        match number % 3 {
            0 => SectorLeft::New,
            1 => SectorLeft::Old,
            _ if self.is_powersafe => SectorLeft::NoiseWithin(number),
            _ => SectorLeft::Noise(number),
        }
    }
}

/// Wraps a `Fate` so that each sector of a torn write is old or new, never noise.
#[derive(Debug)]
pub struct WholeSectors<F>(pub F);

impl<F: Fate> Fate for WholeSectors<F> {
    fn operation(&mut self, index: usize, is_write: bool) -> Left {
        self.0.operation(index, is_write)
    }

    fn sector(&mut self, index: usize, sector: usize) -> SectorLeft {
        match self.0.sector(index, sector) {
            SectorLeft::Noise(number) | SectorLeft::NoiseWithin(number) if number % 2 == 0 => SectorLeft::New,
            SectorLeft::Noise(_) | SectorLeft::NoiseWithin(_) => SectorLeft::Old,
            whole => whole,
        }
    }
}
