//! A relay between an instance and the bus, on which faults can be injected.
//!
//! It forwards every byte or none: delayed data arrives later, in order; a cut closes the connection for both sides.

use std::io;

use dacapo_service::driver::{BusAddress, BusConnect, BusStream, Connect};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex},
    sync::watch,
};

/// The buffer of a relay, for each direction.
const BUFFER_BYTES: usize = 64 << 10;

/// The faults of a relay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct RelayFaults {
    /// Nothing is forwarded from the bus while this is set.
    is_held: bool,
    /// Counts the cuts.
    cuts: u64,
}

/// Injects faults, and ends them.
#[derive(Debug, Clone)]
pub(super) struct RelayHandle(watch::Sender<RelayFaults>);

impl RelayHandle {
    /// Delays what comes from the bus, or stops delaying it.
    pub(super) fn hold(&self, is_held: bool) {
        self.0.send_modify(|faults| faults.is_held = is_held);
    }

    /// Closes the current connection.
    pub(super) fn cut(&self) {
        self.0.send_modify(|faults| faults.cuts += 1);
    }
}

/// Connects through a relay.
#[derive(Debug, Clone)]
pub(super) struct Relay {
    to: BusConnect,
    faults: RelayHandle,
}

impl Relay {
    /// Creates one relay for each bus. All share the same faults.
    pub(super) fn to_each(buses: &[BusConnect]) -> Vec<Self> {
        let faults = RelayHandle(watch::Sender::new(RelayFaults::default()));
        buses.iter().map(|to| Self { to: to.clone(), faults: faults.clone() }).collect()
    }

    /// The handle that injects faults.
    pub(super) fn handle(&self) -> RelayHandle {
        self.faults.clone()
    }
}

impl Connect for Relay {
    type Io = DuplexStream;

    async fn connect(&self) -> io::Result<DuplexStream> {
        let far = self.to.connect().await?;
        let (near, end) = duplex(BUFFER_BYTES);
        tokio::spawn(relay(end, far, self.faults.0.subscribe()));
        Ok(near)
    }

    fn host(&self) -> &str {
        self.to.host()
    }

    fn redirected(&self, to: &BusAddress) -> io::Result<Self> {
        Ok(Self { to: self.to.redirected(to)?, faults: self.handle() })
    }
}

/// Forwards until one side closes, or the connection is cut.
async fn relay(near: DuplexStream, far: BusStream, mut faults: watch::Receiver<RelayFaults>) {
    let (mut near_read, mut near_write) = tokio::io::split(near);
    let (mut far_read, mut far_write) = tokio::io::split(far);
    let mut held = faults.clone();
    let cuts = faults.borrow().cuts;
    let up = async { tokio::io::copy(&mut near_read, &mut far_write).await.map(drop) };
    let down = async {
        let mut bytes = vec![0; BUFFER_BYTES];
        loop {
            let count = far_read.read(&mut bytes).await?;
            if count == 0 {
                return Ok(());
            }
            // `wait_for` fails only without a sender, and the relay's owner holds one.
            let _ = held.wait_for(|faults| !faults.is_held).await;
            near_write.write_all(&bytes[..count]).await?;
        }
    };
    let ended: io::Result<()> = tokio::select! {
        biased;
        _ = faults.wait_for(|faults| faults.cuts != cuts) => Ok(()),
        ended = down => ended,
        ended = up => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a relayed connection has ended");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{net::TcpListener, time::timeout};

    use super::*;

    #[test]
    fn what_is_held_comes_later_and_what_is_cut_ends() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let relay = Relay::to_each(&[BusConnect::plain(listener.local_addr().unwrap().to_string())]).remove(0);
            let mut near = relay.connect().await.unwrap();
            let (mut far, _) = listener.accept().await.unwrap();
            let mut byte = [0];
            relay.handle().hold(true);
            far.write_all(b"a").await.unwrap();
            assert!(timeout(Duration::from_millis(50), near.read_exact(&mut byte)).await.is_err(), "it is held");
            relay.handle().hold(false);
            near.read_exact(&mut byte).await.unwrap();
            assert_eq!(byte, *b"a");
            near.write_all(b"b").await.unwrap();
            far.read_exact(&mut byte).await.unwrap();
            assert_eq!(byte, *b"b");
            relay.handle().cut();
            assert_eq!(near.read(&mut byte).await.unwrap(), 0);
            assert_eq!(far.read(&mut byte).await.unwrap(), 0);
        });
    }
}
