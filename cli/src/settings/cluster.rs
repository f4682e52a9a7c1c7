//! The settings of a bus that shares a log on PostgreSQL with others.

use std::{net::SocketAddr, time::Duration};

use clap::Args;
use dacapo_backends::{cluster::HEARTBEAT_DEADLINE, postgres::Address, server::names};
use dacapo_terminal::exit::Usage;
use toml::Value;

use super::{Origin, RawSettings};

/// With a shorter lease, a single slow sync would depose a leader.
const LEASE_MS_MIN: u64 = 100;

/// The flags that set them.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ClusterArguments {
    /// On PostgreSQL: where standbys send clients while this bus leads, such as `https://bus-1:7171` [default: where
    /// it listens]
    #[arg(long, value_name = "URL")]
    advertise: Option<String>,
    /// On PostgreSQL: lead although the database can lose acknowledged events
    #[arg(long)]
    allow_asynchronous: bool,
    /// On PostgreSQL: fire timers by this machine's clock, although the database's is far behind it
    #[arg(long)]
    ignore_database_clock: bool,
    /// On PostgreSQL: take over when the leader is silent for so many milliseconds [default: 1000]
    #[arg(long, value_name = "MS")]
    lease_ms: Option<u32>,
}

/// The effective cluster settings.
#[derive(Debug, Clone)]
pub(crate) struct ClusterSettings {
    /// The advertised address, as an origin in the form that browsers use.
    pub(crate) advertise: Option<String>,
    pub(crate) allow_asynchronous: bool,
    pub(crate) ignore_database_clock: bool,
    pub(crate) lease: Duration,
    scheme: &'static str,
}

impl ClusterSettings {
    /// Where clients reach this bus.
    pub(crate) fn advertised(&self, listening: SocketAddr) -> String {
        self.advertise.clone().unwrap_or_else(|| format!("{}://{listening}", self.scheme))
    }
}

impl RawSettings {
    pub(super) fn apply_cluster_flags(&mut self, arguments: &ClusterArguments) -> anyhow::Result<()> {
        for (name, value) in [
            ("advertise", arguments.advertise.clone().map(Value::from)),
            ("allow_asynchronous", arguments.allow_asynchronous.then_some(Value::from(true))),
            ("ignore_database_clock", arguments.ignore_database_clock.then_some(Value::from(true))),
            ("lease_ms", arguments.lease_ms.map(Value::from)),
        ] {
            if let Some(value) = value {
                self.put(name, value, Origin::Flag(format!("--{}", name.replace('_', "-"))))?;
            }
        }
        Ok(())
    }

    /// Builds the cluster settings. On PostgreSQL, it also hides the password in `db`, and sets the cluster's heartbeat default.
    pub(super) fn resolve_cluster(&mut self) -> anyhow::Result<ClusterSettings> {
        if let Some(db) = self.by_name.get_mut("db")
            && let Some(text) = db.value.as_str().filter(|text| Address::is_one(text))
        {
            let address = Address::parse(text).map_err(|error| Usage::error(format!("{}: {error}", db.origin)))?;
            db.value = Value::from(address.to_string());
            let heartbeat = self.by_name.get_mut("limits.heartbeat_deadline").expect("every limit has a default");
            if heartbeat.origin == Origin::Default {
                heartbeat.value = Value::from(HEARTBEAT_DEADLINE.as_millis() as i64);
            }
        }
        let advertise = self.by_name.get("advertise").map(|setting| {
            let origin = names::origin(setting.value.as_str().unwrap_or_default()).ok();
            origin.filter(|it| it.starts_with("http://") || it.starts_with("https://")).ok_or_else(|| {
                let help = "write it like https://bus-1:7171";
                Usage::error(format!(
                    "{}: advertise = {} is no address of a bus; {help}",
                    setting.origin, setting.value
                ))
            })
        });
        let lease = &self.by_name["lease_ms"];
        let lease_ms = lease.value.as_integer().unwrap_or_default() as u64;
        if lease_ms < LEASE_MS_MIN {
            return Err(Usage::error(format!(
                "{}: lease_ms = {lease_ms} is too small; the smallest that works is {LEASE_MS_MIN}",
                lease.origin
            )));
        }
        Ok(ClusterSettings {
            advertise: advertise.transpose()?,
            allow_asynchronous: self.by_name["allow_asynchronous"].value == Value::from(true),
            ignore_database_clock: self.by_name["ignore_database_clock"].value == Value::from(true),
            lease: Duration::from_millis(lease_ms),
            scheme: if self.by_name.contains_key("tls_cert") { "https" } else { "http" },
        })
    }
}
