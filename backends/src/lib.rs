//! The bus as a server: its stores (memory, SQLite, PostgreSQL), and the HTTP and `WebSocket` layer around the state
//! machine of `dacapo-core`.
//!
//! `dacapo serve` is made of this. A program may also run a bus itself, for instance in a test of its services:
//!
//! ```
//! use std::sync::Arc;
//!
//! use dacapo_backends::{
//!     MemoryStore,
//!     server::{self, Parts, ServerConfig, Trigger},
//!     threaded::ThreadedStore,
//! };
//! use dacapo_core::{NodeName, system};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! println!("the bus is at http://{}", listener.local_addr()?);
//! let (trigger, shutdown) = Trigger::new();
//! let bus = tokio::spawn(server::serve(Parts {
//!     listener: server::tcp(listener),
//!     port: Arc::new(ThreadedStore::start(MemoryStore::new(), 1)?),
//!     world: system::world(NodeName::of("bus")),
//!     config: ServerConfig::default(),
//!     shutdown,
//! }));
//! // … and when it is not needed any more:
//! trigger.pull();
//! bus.await??;
//! # Ok(())
//! # })
//! # }
//! ```
//!
//! The feature `testing`, on by default, adds what only tests and the simulator need: `recording`, a store that
//! records what it did, and `sqlite::former`, which writes files in older formats. The feature `postgres` adds
//! the PostgreSQL store.

#[doc(hidden)]
pub mod backup_lag;
#[doc(hidden)]
pub mod clock;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod copy;
#[cfg(feature = "forks")]
#[doc(hidden)]
pub mod forks;
#[doc(hidden)]
pub mod location;
#[doc(hidden)]
pub mod lost;
pub mod memory;
#[doc(hidden)]
pub mod offline;
#[doc(hidden)]
pub mod overview;
mod page;
#[doc(hidden)]
pub mod personal;
#[doc(hidden)]
pub mod port;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(feature = "testing")]
#[doc(hidden)]
pub mod recording;
pub mod server;
pub mod sqlite;
pub mod threaded;
#[cfg(feature = "tls")]
pub mod tls;
mod types_changed;
#[doc(hidden)]
pub mod unfinished;

pub use location::StoreReader;
pub use memory::MemoryStore;
#[doc(hidden)]
pub use sqlite::Standing;
pub use sqlite::{SqliteReader, SqliteStore};
