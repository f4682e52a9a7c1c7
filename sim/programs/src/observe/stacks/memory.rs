//! Reads the memory of another process. A read that fails returns `None`.

use std::{fs::File, ops::Range, os::unix::fs::FileExt as _};

/// A longer read is refused, since its length must be corrupt.
const BYTES_MAX: u64 = 64 << 20;

/// The longest name of a file or a function that is read.
pub(super) const NAME_BYTES_MAX: u64 = 4_096;

/// Programs have no address above this, so an offset can be added to a pointer without overflow.
const ADDRESS_MAX: u64 = 1 << 56;

pub(super) struct Memory(File);

/// Bytes that were read at once, such as those of a structure.
pub(super) struct Block(pub(super) Vec<u8>);

impl Memory {
    pub(super) fn open(process: u32) -> Option<Self> {
        File::open(format!("/proc/{process}/mem")).ok().map(Self)
    }

    pub(super) fn block(&self, address: u64, length: u64) -> Option<Block> {
        let mut bytes = (length <= BYTES_MAX).then(|| vec![0; length as usize])?;
        self.0.read_exact_at(&mut bytes, address).ok()?;
        Some(Block(bytes))
    }

    /// Reads a pointer or a size. It may be 0.
    pub(super) fn word(&self, address: u64) -> Option<u64> {
        self.block(address, 8)?.word(0)
    }

    pub(super) fn u32(&self, address: u64) -> Option<u32> {
        self.block(address, 4)?.u32(0)
    }

    /// Reads all words of a range. A word that is too large for a pointer or a size becomes 0.
    pub(super) fn words(&self, range: Range<u64>) -> Option<Vec<u64>> {
        let length = range.end.checked_sub(range.start)?;
        let block = self.block(range.start, length)?;
        Some((0..length / 8).map(|n| block.word(8 * n).unwrap_or(0)).collect())
    }

    /// The bytes from an address on, as far as they can be read.
    pub(super) fn bytes_from(&self, address: u64) -> impl Iterator<Item = u8> {
        // An aligned piece lies within one page.
        const PIECE_BYTES: u64 = 256;
        let skipped = address % PIECE_BYTES;
        let starts = (address - skipped..address.saturating_add(BYTES_MAX)).step_by(PIECE_BYTES as usize);
        starts.map_while(|start| self.block(start, PIECE_BYTES)).flat_map(|piece| piece.0).skip(skipped as usize)
    }

    /// Reads a NUL-terminated name.
    pub(super) fn c_string(&self, address: u64) -> Option<String> {
        let mut name = Vec::new();
        for byte in self.bytes_from(address).take(NAME_BYTES_MAX as usize) {
            if byte == 0 {
                return String::from_utf8(name).ok();
            }
            name.push(byte);
        }
        None
    }
}

impl Block {
    /// Reads a pointer or a size. It may be 0.
    pub(super) fn word(&self, offset: u64) -> Option<u64> {
        self.array(offset).map(u64::from_ne_bytes).filter(|word| *word < ADDRESS_MAX)
    }

    pub(super) fn u32(&self, offset: u64) -> Option<u32> {
        self.array(offset).map(u32::from_ne_bytes)
    }

    pub(super) fn byte(&self, offset: u64) -> Option<u8> {
        self.0.get(offset as usize).copied()
    }

    fn array<const N: usize>(&self, offset: u64) -> Option<[u8; N]> {
        self.0.get(offset as usize..)?.first_chunk().copied()
    }
}

#[cfg(test)]
impl Memory {
    /// Creates a memory that has these words from address 0 on.
    pub(super) fn of_words(words: &[u64]) -> Self {
        let file = File::from(rustix::fs::memfd_create("memory", rustix::fs::MemfdFlags::CLOEXEC).unwrap());
        file.write_all_at(&words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<_>>(), 0).unwrap();
        Self(file)
    }
}
