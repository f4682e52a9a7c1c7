//! The connection to a database server, and the ways in which it fails.

use std::fmt;

/// The most that is received over one connection.
const RECEIVED_BYTES_MAX: usize = 64 << 20;

/// The transport to the host of a server, for one connection at a time. Simulated time passes in its methods.
pub(crate) trait Link {
    /// Connects as if from the address `from`. Without a port, uses the likeliest port of the host.
    fn connect(&mut self, from: u32, port: Option<u16>) -> Result<(), Failure>;

    fn send(&mut self, bytes: &[u8]) -> Result<(), Failure>;

    /// Waits for bytes, and appends them.
    fn receive(&mut self, buffer: &mut Vec<u8>) -> Result<(), Failure>;

    fn close(&mut self);

    /// Whether the host has stopped since the run began.
    fn was_down(&self) -> bool;

    /// Waits a moment. Returns false if the time for recovery is used up.
    fn await_recovery(&mut self) -> bool;
}

/// Why a server could not be read. Each variant holds the reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The server may answer later.
    Unavailable(String),
    /// The server has refused a login or a statement.
    Refused(String),
    /// Retrying will not help.
    Broken(String),
}

impl Failure {
    pub(super) fn malformed() -> Self {
        Self::Broken("its response is not understood".to_owned())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Unavailable(why) | Self::Refused(why) | Self::Broken(why)) = self;
        f.write_str(why)
    }
}

/// An open connection.
pub(super) struct Stream<'a> {
    link: &'a mut dyn Link,
    received: Vec<u8>,
    consumed: usize,
}

impl<'a> Stream<'a> {
    pub(super) fn connect(link: &'a mut dyn Link, from: u32, port: Option<u16>) -> Result<Self, Failure> {
        link.connect(from, port)?;
        Ok(Self { link, received: Vec::new(), consumed: 0 })
    }

    pub(super) fn send(&mut self, parts: &[&[u8]]) -> Result<(), Failure> {
        self.link.send(&parts.concat())
    }

    /// Waits for the next `count` bytes, and returns them.
    pub(super) fn take(&mut self, count: usize) -> Result<&[u8], Failure> {
        let range = self.consumed..self.consumed + count;
        if range.end > RECEIVED_BYTES_MAX {
            return Err(Failure::Broken(format!("its rows have more than {} MiB", RECEIVED_BYTES_MAX >> 20)));
        }
        while self.received.len() < range.end {
            self.link.receive(&mut self.received)?;
        }
        self.consumed = range.end;
        Ok(&self.received[range])
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.link.close();
    }
}
