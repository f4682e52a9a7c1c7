//! Where hosts are in the network: their addresses, and which of them share a network.

use std::{net::Ipv4Addr, path::PathBuf};

use dacapo_core::ServiceName;
use serde::{Deserialize, Serialize};

use crate::system::HostSpec;

/// The address of `host-gateway`. It reaches the published ports, and the programs in the machine's own network.
pub(crate) const GATEWAY: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);

/// Returns a host's IPv4 address from its index in the run.
pub(crate) fn address(host: usize) -> u32 {
    u32::from_be_bytes([10, 0, (host >> 8) as u8 + 1, host as u8])
}

/// A program's network settings.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct NetworkSpec {
    pub(crate) mode: Mode,
    /// Addresses that it has besides the usual one. It sees the first as its own.
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// Compose's name for the container of each instance, unless the file names it. The spec of a host has only its own.
    pub(crate) containers: Vec<String>,
    /// Aliases for other programs that only it can resolve.
    pub(crate) links: Vec<(String, ServiceName)>,
    /// The public host names that it mocks. They are among its aliases too.
    pub(crate) public_names: Vec<String>,
    /// Further files from which it reads the certificate authorities that it trusts.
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
    /// It shares the network of the named service, or is that service.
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

/// Returns the first host that shares the network of `host`. Its address and network faults apply to all who share it.
pub(crate) fn network_owner(specs: &[HostSpec], host: usize) -> usize {
    let spec = specs.get(host).filter(|spec| spec.network.mode != Mode::Own);
    spec.and_then(|spec| specs.iter().position(|other| other.shares_network(spec))).unwrap_or(host)
}
