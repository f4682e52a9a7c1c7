//! `dacapo serviced`, or the binary under that name, is `dacapo service --old` with the command line of the old platform.

use std::{
    ffi::OsString,
    net::{SocketAddr, ToSocketAddrs as _},
    path::{Path, PathBuf},
};

use clap::Args;
use dacapo_core::digest::digest_of;
use dacapo_service::lua::{Meaning, StateAt};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};

use super::{ScriptFile, bind, run_script};
use crate::{arguments::ServiceArguments, client::ClientArguments, logging};

const NAME: &str = "serviced";

/// `serviced`
#[derive(Debug, Args)]
#[command(version)]
pub(crate) struct ServicedArguments {
    /// The script, see docs/guides/migration.md
    #[arg(value_name = "FILE.lua")]
    script: PathBuf,
    /// What is logged [default: what `RUST_LOG` says, or info]
    #[arg(short, long, value_name = "LEVEL", value_parser = ["off", "error", "warn", "info", "debug", "trace"])]
    log_level: Option<String>,
    /// Serve the HTTP routes of the script at this address
    #[arg(short, long, value_name = "ADDR", default_value = "0.0.0.0:8080", value_parser = resolve)]
    bind: SocketAddr,
    /// Keep a copy of the state in this Redis server, to start faster [default: none; the state is in the log]
    #[arg(short, long, value_name = "URL")]
    redis: Option<String>,
    /// The address of the bus
    #[arg(short, long, value_name = "URL", default_value = "ws://localhost:8081")]
    server: String,
    /// The name of this instance, unique within the service [default: made of the host and the port]
    #[arg(long, value_name = "NAME")]
    instance: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
    #[command(flatten)]
    outsides: super::outsides::OutsideArguments,
}

/// Returns the arguments of this process. If the binary is named `serviced`, they are rewritten to `dacapo serviced …`.
pub(crate) fn command_line() -> impl Iterator<Item = OsString> {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    if arguments.first().and_then(|binary| Path::new(binary).file_stem()).is_some_and(|name| name == NAME) {
        arguments.splice(..1, ["dacapo".into(), NAME.into()]);
    }
    arguments.into_iter()
}

/// Runs the script.
pub(crate) fn run(terminal: &Terminal, arguments: ServicedArguments) -> anyhow::Result<Exit> {
    let ServicedArguments { script, log_level, bind: address, redis, server, instance, client, outsides } = arguments;
    logging::start_at(log_level.as_deref());
    // The address may hold a password, so the error does not repeat it.
    let state = redis.map_or(Ok(StateAt::Memory), |url| url.parse());
    let state = state.map_err(|_| Usage::error("--redis is not the address of a Redis server; write redis://HOST/"))?;
    let listener = bind(address)?;
    let bound = listener.local_addr()?;
    let file = ScriptFile { path: script.clone(), meaning: Some(Meaning::old("it is run by serviced")) };
    let arguments = ServiceArguments {
        script,
        bus: server,
        listen: Some(bound),
        instance: instance.or_else(|| Some(instance_name(bound))),
        state: Some(state),
        old: true,
        states_max: None,
        client,
        outsides,
    };
    run_script(terminal, &arguments, Some(&listener), &file)
}

/// Derives an instance name from the host and the address, so that it is unique, and the same after a restart.
fn instance_name(address: SocketAddr) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let short: String =
        host.chars().take_while(|letter| letter.is_ascii_alphanumeric() || *letter == '-').take(40).collect();
    format!("{short}-{}-{:08x}", address.port(), digest_of(0, &(host, address.to_string())) >> 32)
}

/// Resolves `HOST:PORT`. If the name has several addresses, an IPv4 one is preferred.
fn resolve(text: &str) -> Result<SocketAddr, String> {
    // IPv4 addresses sort before IPv6 ones.
    let found = text.to_socket_addrs().ok().and_then(Iterator::min);
    found.ok_or_else(|| format!("{text:?} is not an address; use a host and a port, such as 0.0.0.0:8080"))
}
