//! `dacapo bridge`: its arguments, which every build has. Only a build with the feature `kafka` can run it.

#[cfg(feature = "kafka")]
mod running;

use std::{net::SocketAddr, path::PathBuf};

use clap::{Args, Subcommand};
use dacapo_core::{EventType, ServiceName};

#[cfg(feature = "kafka")]
pub(crate) use self::running::run;
use crate::client::ClientArguments;

/// Kafka's limit for the name of a topic.
const NAME_BYTES_MAX: usize = 249;

/// `bridge`
#[derive(Debug, Args)]
pub(crate) struct BridgeArguments {
    #[command(subcommand)]
    direction: Direction,
}

#[derive(Debug, Subcommand)]
enum Direction {
    /// Send events to a topic, at least once and in order by key
    Out {
        /// The types to send, with commas between them
        #[arg(long, value_delimiter = ',', value_parser = parse_type, required_unless_present = "all")]
        types: Vec<EventType>,
        /// Send all types, also future ones
        #[arg(long, conflicts_with = "types")]
        all: bool,
        /// Send personal values too, out of reach of `forget`
        #[arg(long)]
        personal: bool,
        /// Its name as a service of the bus [default: kafka-TOPIC]
        #[arg(long, value_name = "NAME", value_parser = |text: &str| ServiceName::new(text.to_owned()))]
        service: Option<ServiceName>,
        #[command(flatten)]
        sides: Sides,
        #[command(flatten)]
        monitoring: Monitoring,
    },
    /// Publish each record of a topic exactly once
    In {
        /// Send records that the bus refuses to this topic [default: stop their partition]
        #[arg(long, value_name = "TOPIC", value_parser = parse_name)]
        dead_letters: Option<String>,
        /// Replay the topic if the bus has another log than the group has written to
        #[arg(long)]
        replay_into_new_log: bool,
        /// Exit in that case, as it does by default
        #[arg(long, conflicts_with = "replay_into_new_log")]
        refuse_new_log: bool,
        #[command(flatten)]
        sides: Sides,
        #[command(flatten)]
        monitoring: Monitoring,
    },
    /// Fill an empty bus from a topic that `out --all --personal` wrote
    Fill {
        /// Go on where the topic lacks events
        #[arg(long)]
        skip_gaps: bool,
        #[command(flatten)]
        sides: Sides,
    },
}

#[derive(Debug, Args)]
struct Sides {
    /// The topic, which must exist
    #[arg(value_parser = parse_name)]
    topic: String,
    /// The name of this bus in all its bridges, such as shop
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    bus_name: String,
    /// Kafka's brokers [default: as in --kafka-config, or 127.0.0.1:9092]
    #[arg(long, value_name = "HOSTS")]
    brokers: Option<String>,
    /// Settings of librdkafka, such as for TLS and SASL
    #[arg(long, value_name = "FILE")]
    kafka_config: Option<PathBuf>,
    /// The running bus [default: the variable `DACAPO_BUS`, or `http://127.0.0.1:7171`]
    #[arg(long, value_name = "URL")]
    bus: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Args)]
struct Monitoring {
    /// Serve `/health_check` and `/metrics` at this address
    #[arg(long, value_name = "ADDR", value_parser = crate::arguments::address)]
    listen: Option<SocketAddr>,
}

#[cfg(not(feature = "kafka"))]
pub(crate) fn run(_: &dacapo_terminal::Terminal, _: &BridgeArguments) -> anyhow::Result<dacapo_terminal::exit::Exit> {
    Err(dacapo_terminal::exit::Usage::error(
        "this binary was built without the bridge to Kafka; install one of Dacapo's packages, or run \
         `cargo install --locked --path cli --features kafka` in a clone",
    ))
}

fn parse_name(text: &str) -> Result<String, String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err(format!("use 1 to {NAME_BYTES_MAX} letters, digits, dots, underscores and hyphens"))
    }
}

fn parse_type(text: &str) -> Result<EventType, String> {
    if text.contains('*') {
        return Err("a service takes no patterns; name each type, or use --all".to_owned());
    }
    EventType::new(text.trim()).map_err(|error| error.to_string())
}
