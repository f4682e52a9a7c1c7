//! The command line of `dacapo demo`.

use std::{net::SocketAddr, path::PathBuf};

use clap::Args;
use dacapo_campaign::seed::Seed;
use dacapo_terminal::arguments::duration;

use super::bus::RunningArguments;
use crate::arguments::address;

/// `demo`
#[derive(Debug, Args)]
pub(crate) struct DemoArguments {
    /// The file of the event log; an existing log is continued
    #[arg(long, value_name = "FILE", default_value = "demo.db")]
    pub(crate) db: PathBuf,
    /// The address of the bank's page; if the port is in use, a free one
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = "127.0.0.1:7777")]
    pub(crate) page: SocketAddr,
    /// The address of the viewer; if the port is in use, a free one
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = "127.0.0.1:7878")]
    pub(crate) viewer: SocketAddr,
    /// The address of the bus
    #[arg(long, value_name = "ADDR", value_parser = address, default_value = "127.0.0.1:7171")]
    pub(crate) listen: SocketAddr,
    /// Or buses that run already
    #[command(flatten)]
    pub(super) running: RunningArguments,
    /// The port of the first service; the others use the following ones. 0 uses free ports
    #[arg(long, value_name = "PORT", default_value_t = 7181, value_parser = clap::value_parser!(u16).range(0..=65_500))]
    pub(crate) service_port: u16,
    /// How many simulated customers send payments
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(0..=10_000))]
    pub(crate) customers: u32,
    /// Stage a theft among the payments, to be found in the viewer
    #[arg(long)]
    pub(crate) fraud: bool,
    /// Inject faults: kill instances, delete their state, delay deliveries, cut connections
    #[arg(long)]
    pub(crate) chaos: bool,
    /// Inject the same faults in the same order as an earlier demo [default: a new seed]
    #[arg(long, value_name = "SEED", requires = "chaos")]
    pub(crate) chaos_seed: Option<Seed>,
    /// Stop after this long, such as 90s, 15m or 2h
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<std::time::Duration>,
    /// How many states each instance keeps in memory; others are rebuilt when needed
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) states_max: Option<u32>,
    /// The cache of each of the store's six connections, in KiB [default: 8192]
    #[arg(long, value_name = "KIB")]
    pub(crate) store_cache_kib: Option<u32>,
    /// Set a limit of the bus, see docs/reference/configuration.md; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
}
