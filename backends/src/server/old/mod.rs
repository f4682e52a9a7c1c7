//! Translates the protocol of the older platform that Dacapo replaces to the bus's own. See docs/guides/migration.md.
//!
//! A client type is a service, and all its clients together are one instance of it. So the bus keeps what is pending, in
//! order and durably, and this module decides which client gets it.
//!
//! | module | what lives there |
//! |---|---|
//! | `messages` | the messages and their JSON |
//! | `members` | the clients of one type, and what they have not acknowledged; no IO |
//! | `group` | those clients as one instance of a service; no IO |
//! | `groups` | the tasks that connect groups to the bus |
//! | `socket` | one WebSocket |
//! | `requests` | `new`, `register` and `query`, in their order |
//! | `writer` | what is sent to a client |

mod group;
mod groups;
mod members;
mod messages;
mod requests;
pub(super) mod socket;
#[cfg(test)]
mod tests;
mod writer;

use std::{net::IpAddr, str::FromStr};

use dacapo_core::TokenName;
use ipnet::IpNet;

pub(super) use groups::Groups;

/// How a server treats clients of the old protocol.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct OldClients {
    /// The rights of clients that send no token, where tokens are demanded. The narrowest matching range wins.
    pub addresses: Vec<AddressRights>,
    /// The server's host names besides its addresses and `localhost`. A client that may be a web page gets rights by its
    /// address only under these names, since a page could point its own name at this server.
    pub hosts: Vec<String>,
}

impl OldClients {
    /// With these rights by address, under these host names.
    pub fn new(addresses: Vec<AddressRights>, hosts: Vec<String>) -> Self {
        Self { addresses, hosts }
    }

    pub(super) fn token_of(&self, peer: IpAddr) -> Option<&TokenName> {
        let fitting = self.addresses.iter().filter(|rights| rights.range.contains(&peer.to_canonical()));
        fitting.max_by_key(|rights| rights.range.prefix_len()).map(|rights| &rights.token)
    }
}

/// Clients from a range of addresses count as holders of a token: `10.1.0.0/16=accounts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressRights {
    range: IpNet,
    token: TokenName,
}

/// Why a text is not a valid `AddressRights`. It does not repeat the text, which may hold a secret by mistake.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("write an IP address or a range, `=`, and the name of a token (not its secret), such as 10.1.0.0/16=accounts")]
pub struct AddressRightsError;

impl FromStr for AddressRights {
    type Err = AddressRightsError;

    fn from_str(text: &str) -> Result<Self, AddressRightsError> {
        let (range, token) = text.split_once('=').ok_or(AddressRightsError)?;
        let range = range.parse().or_else(|_| range.parse::<IpAddr>().map(IpNet::from)).or(Err(AddressRightsError))?;
        Ok(Self { range, token: token.parse().or(Err(AddressRightsError))? })
    }
}
