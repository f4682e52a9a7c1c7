//! The options of a load test.

use std::{fmt, path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use dacapo_core::limits::BATCH_EVENTS_MAX;
use dacapo_picture::words::count;
use dacapo_terminal::{arguments::duration, exit::Usage};
use serde::{Serialize, Serializer};

use crate::client::ClientArguments;

/// What publishers expect of a key's head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Expect {
    /// Exactly the version that the publisher knows (compare and set)
    Version,
    /// Any version
    Any,
}

/// Keys of all publishers together: each takes about 40 bytes, since its head is remembered.
const KEYS_MAX: u64 = 10_000_000;

/// `bench`
#[derive(Debug, Args, Serialize)]
pub(crate) struct BenchArguments {
    /// Measure this running bus (HOST:PORT) [default: start one on a temporary store]
    #[arg(long, value_name = "ADDR")]
    pub(crate) bus: Option<String>,
    /// The directory of the temporary store
    #[arg(long, value_name = "DIR", conflicts_with = "bus")]
    pub(crate) directory: Option<PathBuf>,
    /// Leave the temporary SQLite store in --directory
    #[arg(long, requires = "directory")]
    #[serde(skip)]
    pub(crate) keep: bool,
    /// Measure PostgreSQL after SQLite, on a temporary log in this database
    #[arg(long, value_name = "URL", conflicts_with = "bus")]
    #[serde(skip)]
    pub(crate) store: Option<String>,
    /// Begin with so many events in the store; after the load, measure a recovery and a rebuild
    #[arg(long, value_name = "N", conflicts_with = "bus", value_parser = clap::value_parser!(u64).range(0..=10_000_000_000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) events: Option<u64>,
    /// How many connections publish
    #[arg(long, value_name = "N", default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) publishers: u32,
    /// How many publishes each connection sends before it waits for a receipt
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) window: u32,
    /// Events per publish
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=BATCH_EVENTS_MAX as i64))]
    pub(crate) batch: u32,
    /// The version that publishers expect of a key
    #[arg(long, value_enum, default_value = "version")]
    pub(crate) expect: Expect,
    /// Of 1000 publishes, how many expect an outdated version, and must be refused
    #[arg(long, value_name = "PERMILLE", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=1_000))]
    pub(crate) conflicts: u32,
    /// Keys per publisher
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) keys: u32,
    /// Of 1000 publishes, how many use the publisher's first key
    #[arg(long, value_name = "PERMILLE", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=1_000))]
    pub(crate) hot: u32,
    /// The size of an event's data
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub(crate) payload: u32,
    /// How many services process each event
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(0..=1_000))]
    pub(crate) services: u32,
    /// Instances per service
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub(crate) instances: u32,
    /// Deliveries that each instance may have open
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) credit: u32,
    /// How long to measure
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    #[serde(serialize_with = "seconds")]
    pub(crate) time: Duration,
    /// How long to run before measuring
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration)]
    #[serde(serialize_with = "seconds")]
    pub(crate) warm_up: Duration,
    /// How to reach a running bus
    #[command(flatten)]
    #[serde(skip)]
    pub(crate) client: ClientArguments,
    /// Draw the results into this SVG file; with --store, those of PostgreSQL
    #[arg(long, value_name = "FILE")]
    pub(crate) chart: Option<PathBuf>,
}

fn seconds<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(duration.as_secs_f64())
}

impl BenchArguments {
    /// Checks what clap cannot check: options that depend on each other.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        if self.conflicts > 0 && self.expect == Expect::Any {
            return Err(Usage::error("--conflicts needs --expect version: with --expect any nothing can conflict"));
        }
        let keys = u64::from(self.keys) * u64::from(self.publishers);
        if keys > KEYS_MAX {
            let most = KEYS_MAX / u64::from(self.publishers);
            return Err(Usage::error(format!(
                "--keys {} is too large: all publishers together would have {keys} keys; with {} publishers, use at most {most}",
                self.keys, self.publishers
            )));
        }
        if self.time.is_zero() {
            return Err(Usage::error("--time 0s measures nothing; use a few seconds"));
        }
        Ok(())
    }
}

impl fmt::Display for BenchArguments {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let publishers = count(u64::from(self.publishers), "publisher", "publishers");
        write!(f, "{publishers}, {} in flight each", self.window)?;
        if self.batch > 1 {
            write!(f, ", batches of {}", self.batch)?;
        }
        write!(f, ", {} keys each", self.keys)?;
        if self.hot > 0 {
            write!(f, " of which one is hot ({} ‰)", self.hot)?;
        }
        match self.expect {
            Expect::Version => write!(f, ", expecting versions")?,
            Expect::Any => write!(f, ", expecting nothing")?,
        }
        if self.conflicts > 0 {
            write!(f, " ({} ‰ of them stale)", self.conflicts)?;
        }
        write!(f, ", {} bytes; services: {}, instances of each: {}", self.payload, self.services, self.instances)
    }
}
