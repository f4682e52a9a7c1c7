//! Where hosts are in the network: their addresses, and which of them have one network in common.

use std::{net::Ipv4Addr, path::PathBuf};

use dacapo_core::ServiceName;
use serde::{Deserialize, Serialize};

use crate::system::HostSpec;

/// What `host-gateway` stands for. The published ports are there, and the programs in the machine's own network.
pub(crate) const GATEWAY: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);

/// A host's address, by its place in the run.
pub(crate) fn address(host: usize) -> u32 {
    u32::from_be_bytes([10, 0, (host >> 8) as u8 + 1, host as u8])
}

/// A program's place in the network.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct NetworkSpec {
    pub(crate) mode: Mode,
    /// Addresses that it has besides the usual one. It takes the first for its own.
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// What Compose calls the container of each instance, unless the file names it. A host has only its own.
    pub(crate) containers: Vec<String>,
    /// Names that only it has for other programs.
    pub(crate) links: Vec<(String, ServiceName)>,
    /// The names of the world outside that it stands in for. They are among its aliases too.
    pub(crate) public_names: Vec<String>,
    /// Further files in which it looks for the authorities that it trusts.
    pub(crate) ca_files: Vec<PathBuf>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    #[default]
    Own,
    /// It has only its loopback.
    None,
    /// It shares the network of the machine, whose loopback also has the published ports.
    Host,
    /// It shares the network of this service, or is that service.
    Of(String),
}

impl HostSpec {
    /// Whether both are in one shared network, with one loopback and one address.
    pub(crate) fn shares_network(&self, other: &Self) -> bool {
        matches!(self.network.mode, Mode::Host | Mode::Of(_)) && self.network.mode == other.network.mode
    }

    /// Whether both lose their power together.
    pub(crate) fn shares_power(&self, other: &Self) -> bool {
        self.machine == other.machine || self.shares_network(other)
    }
}

/// The first host that has the network of this one. Its address and its faults of the network are those of all.
pub(crate) fn owner(specs: &[HostSpec], host: usize) -> usize {
    let spec = specs.get(host).filter(|spec| spec.network.mode != Mode::Own);
    spec.and_then(|spec| specs.iter().position(|other| other.shares_network(spec))).unwrap_or(host)
}
