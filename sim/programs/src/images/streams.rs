//! Readers for untrusted archives: they decompress, count, and keep memory bounded.

use std::{
    cell::Cell,
    io::{self, BufRead, BufReader, Read, Seek, SeekFrom},
};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::{
    BlockDecodingStrategy, FrameDecoder,
    errors::{FrameDecoderError, ReadFrameHeaderError},
};

/// The limit for the headers of one tar entry, including its long names. They are read into memory.
pub(super) const HEADER_BYTES_MAX: u64 = 1 << 20;

pub(super) const BUFFER_BYTES: usize = 128 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compression {
    None,
    Gzip,
    Zstd,
}

impl Compression {
    /// Detects the compression from the first bytes, since `docker save` gives no media types.
    pub(super) fn detect(source: &mut impl BufRead) -> io::Result<Self> {
        Ok(match source.fill_buf()? {
            [0x1f, 0x8b, ..] => Self::Gzip,
            // A Zstandard stream begins with a normal frame or with a skippable one.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Self::Zstd,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] | [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', ..] => {
                return Err(io::Error::other("it is compressed with xz or bzip2, and only gzip and zstd are read"));
            }
            _ => Self::None,
        })
    }
}

pub(super) fn decompressed<'a>(source: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut source = BufReader::with_capacity(BUFFER_BYTES, source);
    Ok(match Compression::detect(&mut source)? {
        Compression::None => Box::new(source),
        Compression::Gzip => Box::new(MultiGzDecoder::new(source)),
        Compression::Zstd => Box::new(Frames { source, decoder: FrameDecoder::new() }),
    })
}

/// Reads all Zstandard frames of a stream. A chunked layer has one for each file, and some that must be skipped.
struct Frames<R> {
    source: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            if !self.decoder.is_finished() {
                let some = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder.decode_blocks(&mut self.source, some).map_err(io::Error::other)?;
            } else if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                match self.decoder.reset(&mut self.source) {
                    Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                        length, ..
                    })) => {
                        io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink())?;
                    }
                    begun => begun.map_err(io::Error::other)?,
                }
            }
        }
        self.decoder.read(to)
    }
}

/// Passes everything that is read to a function, which may return an error.
pub(super) struct TeeReader<R, F>(pub(super) R, pub(super) F);

impl<R: Read, F: FnMut(&[u8]) -> io::Result<()>> Read for TeeReader<R, F> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(to)?;
        (self.1)(&to[..length]).map(|()| length)
    }
}

impl<R: Seek, F> Seek for TeeReader<R, F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

/// Subtracts the bytes read from those `left` for the headers of an entry. Fails if there are too few.
pub(super) fn spend(left: &Cell<u64>, read: &[u8]) -> io::Result<()> {
    let rest = left.get().checked_sub(read.len() as u64);
    rest.map(|rest| left.set(rest)).ok_or_else(|| io::Error::other("an entry has more than 1 MiB of headers"))
}
