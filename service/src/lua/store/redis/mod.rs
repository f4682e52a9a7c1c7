//! A state store in a Redis server. Values are JSON texts under `dacapo:SERVICE:INSTANCE:state:KEY`, which other
//! programs may read.
//!
//! A server may lose its last seconds, evict any key, or be restored. So every transaction writes a *seal*, a checksum of the
//! whole state, and a state that does not match its seal is rebuilt from the log. A running instance that finds a seal
//! other than its last one, or has lost its connection, writes its whole state again.

mod connection;
mod image;
mod layout;
#[cfg(feature = "tls")]
mod tls;
#[cfg(not(feature = "tls"))]
#[path = "no_tls.rs"]
mod tls;

use std::{path::Path, sync::Arc, time::Duration};

use dacapo_core::Position;

pub(super) use self::connection::without_password;
use self::{
    connection::{Address, Connection},
    image::{Image, Part, Seal},
    layout::Layout,
};
use super::{
    Change, Opened, Snapshot, StoreError,
    writer::{Backend, Writer},
};
use crate::service::Checkpoint;

/// Connects, and loads the saved state. A state that another version of the script's code has saved is discarded.
pub(super) fn open(
    url: &str,
    tls_ca: Option<&Path>,
    service: &str,
    instance: &str,
    code: u32,
) -> Result<Opened, StoreError> {
    let address = Address::parse(url, tls_ca)?;
    let mut connection = address.connect()?;
    let layout = Layout::new(service, instance);
    let (mut image, seal) = layout.read(&mut connection, code)?.unwrap_or_else(|| (Image::empty(code), None));
    if seal != Some(image.seal()) {
        salvage(&mut image, seal);
    }
    let snapshot = image.snapshot().unwrap_or_else(|| {
        tracing::warn!("the state in the Redis server cannot be read; it is rebuilt from the log");
        image = Image::empty(code);
        Snapshot::default()
    });
    if seal != Some(image.seal()) {
        layout.write(&mut connection, &image)?;
    }
    let checkpoint = image.checkpoint.as_deref().map(serde_json::from_str).transpose()?;
    let server = Server { address, layout, image, connection: Some(connection) };
    Ok(Opened { snapshot, store: Arc::new(Writer::start(server, checkpoint)?) })
}

/// Keeps the usable part of a state that is not known to be complete. Without a checkpoint, it is folded again.
fn salvage(image: &mut Image, seal: Option<Seal>) {
    image.checkpoint = None;
    // Older versions write no seal, and leave an existing one out of date.
    let seal = seal.filter(|seal| seal.position == image.position);
    // The folded parts are damaged if their own seal does not match, and left over if no position was saved.
    if seal.is_some() || image.position == Position::ZERO {
        image.clear(&Part::FOLDED);
    }
    let Some(seal) = seal else { return };
    tracing::warn!("the Redis server has lost or changed a part of the state; it is rebuilt from the log");
    if seal.live != image.seal().live {
        tracing::warn!("values that only listeners write were among that part; the log does not have them");
        image.clear(&[Part::Live]);
    }
    // The position shows which of the listeners' values are newer than the log's.
    if image.texts(Part::Live).is_empty() {
        image.position = Position::ZERO;
    }
}

struct Server {
    address: Address,
    layout: Layout,
    /// What the server should hold. While it is unreachable, changes are only applied here, so that they do not pile up.
    image: Image,
    /// `None` while the server is not known to hold the image.
    connection: Option<Connection>,
}

impl Backend for Server {
    const END_WITHIN: Option<Duration> = Some(Duration::from_secs(4));

    fn keep(&mut self, changes: &[Change], checkpoint: Option<&Checkpoint>) -> Result<(), StoreError> {
        let expected = self.image.seal();
        if let Some(checkpoint) = checkpoint {
            self.image.checkpoint = Some(serde_json::to_string(checkpoint)?);
        }
        let mut commands = redis::pipe();
        for change in changes {
            for (part, key, text) in image::entries(change) {
                self.layout.put(&mut commands, part, key, text.as_deref());
                self.image.put(part, key, text);
            }
            self.image.advance(change);
        }
        let Some(mut connection) = self.connection.take() else { return Ok(()) };
        match self.layout.commit(&mut connection, commands, &self.image) {
            Ok(found) if found == Some(expected) => self.connection = Some(connection),
            Ok(_) => tracing::warn!("the Redis server does not hold what was saved last; the state is saved again"),
            Err(error) => tracing::warn!(%error, "a change did not reach the Redis server; the state is saved again"),
        }
        Ok(())
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        self.image.clear(&Part::FOLDED);
        self.image.position = Position::ZERO;
        self.image.checkpoint = None;
        self.connection = None;
        Ok(())
    }

    fn catch_up(&mut self) -> Result<(), StoreError> {
        if self.connection.is_none() {
            let mut connection = self.address.connect()?;
            self.layout.write(&mut connection, &self.image)?;
            self.connection = Some(connection);
        }
        Ok(())
    }
}
