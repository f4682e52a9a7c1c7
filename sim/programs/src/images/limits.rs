//! Limits on all layers of an image together. Without them, a small archive could fill the disk or the memory.

use std::{io, path::Path};

/// The longest path that Linux accepts.
const PATH_BYTES_MAX: usize = 4_096;

#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    pub(super) bytes: u64,
    pub(super) entries: u64,
    pub(super) name_bytes: usize,
    pub(super) layers: usize,
}

impl Limits {
    pub(super) const DEFAULT: Self = Self { bytes: 16 << 30, entries: 2_000_000, name_bytes: 256 << 20, layers: 500 };

    pub(super) fn check_bytes(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.bytes { Err(limit_error(self.bytes >> 30, "GiB")) } else { Ok(()) }
    }
}

/// Counts what one image has used of the limits.
pub(super) struct Budget {
    pub(super) limits: Limits,
    used: Limits,
}

impl Budget {
    pub(super) fn new(limits: Limits) -> Self {
        Self { limits, used: Limits { bytes: 0, entries: 0, name_bytes: 0, layers: 0 } }
    }

    /// Counts a layer, and returns its number, starting from 1.
    pub(super) fn take_layer(&mut self) -> io::Result<usize> {
        self.used.layers += 1;
        if self.used.layers > self.limits.layers {
            return Err(limit_error(self.limits.layers as u64, "layers"));
        }
        Ok(self.used.layers)
    }

    pub(super) fn take_bytes(&mut self, bytes: u64) -> io::Result<()> {
        self.used.bytes = self.used.bytes.saturating_add(bytes);
        self.limits.check_bytes(self.used.bytes)
    }

    pub(super) fn take_entry(&mut self, path: &Path, target: &Path) -> io::Result<()> {
        let (path, target) = (path.as_os_str().len(), target.as_os_str().len());
        if path.max(target) > PATH_BYTES_MAX {
            return Err(limit_error(PATH_BYTES_MAX as u64, "bytes in a path"));
        }
        self.used.entries += 1;
        self.used.name_bytes += path + target;
        if self.used.entries > self.limits.entries {
            return Err(limit_error(self.limits.entries, "entries"));
        }
        if self.used.name_bytes > self.limits.name_bytes {
            return Err(limit_error(self.limits.name_bytes as u64 >> 20, "MiB of names"));
        }
        Ok(())
    }
}

fn limit_error(limit: u64, unit: &str) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it has more than {limit} {unit}"))
}
