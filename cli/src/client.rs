//! How a verb reaches a running bus: its address, the certificates to trust, and the access token to send.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use dacapo_core::access::Secret;
use dacapo_service::{
    Client, TOKEN_VARIABLE,
    driver::{BusAddress, BusConnect, Connect as _, TlsRoots, find_leader},
};
use dacapo_terminal::{exit::Usage, files};

/// What is the same for every verb that talks to a bus.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ClientArguments {
    /// A file with the access token for the bus [default: the variable `DACAPO_TOKEN`]
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// The certificates to trust, in PEM: the bus's own, or those that signed it [default: those that the system
    /// trusts]
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
}

impl ClientArguments {
    /// The access token, from `--token-file` or the environment, if there is one.
    pub(crate) fn secret(&self) -> anyhow::Result<Option<Secret>> {
        let (text, origin) = match &self.token_file {
            Some(path) => (files::read(path, "a token")?, path.display().to_string()),
            None => match std::env::var(TOKEN_VARIABLE) {
                Ok(text) if !text.trim().is_empty() => (text, TOKEN_VARIABLE.to_owned()),
                _ => return Ok(None),
            },
        };
        let secret = text.trim().parse().map_err(|error| Usage::error(format!("{origin}: {error}")))?;
        Ok(Some(secret))
    }

    /// Returns a connector for each of these comma-separated addresses. `ws://`, `http://` or a bare `host:port` means plain
    /// text, and `wss://` or `https://` means TLS.
    pub(crate) fn connectors(&self, urls: &str) -> anyhow::Result<Vec<BusConnect>> {
        let roots = self.tls_ca.clone().map_or(TlsRoots::System, TlsRoots::File);
        BusAddress::list(urls).map_err(usage)?.iter().map(|at| BusConnect::at(at, &roots).map_err(usage)).collect()
    }

    /// Checks addresses and certificates, and returns the hosts as they are printed.
    pub(crate) fn hosts(&self, urls: &str) -> anyhow::Result<String> {
        Ok(self.connectors(urls)?.iter().map(BusConnect::host).collect::<Vec<_>>().join(","))
    }

    /// Returns the connector of the bus that is the leader now.
    pub(crate) fn leader_connector(&self, urls: &str) -> anyhow::Result<BusConnect> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let leader = runtime.block_on(find_leader(self.connectors(urls)?));
        leader.with_context(|| format!("none of the buses at {urls} leads; check the addresses, and the buses' logs"))
    }

    /// An HTTP client for the bus at this address.
    pub(crate) fn bus(&self, url: &str) -> anyhow::Result<Client> {
        let mut client = Client::builder(url);
        if let Some(secret) = self.secret()? {
            client = client.token(secret.reveal());
        }
        if let Some(path) = &self.tls_ca {
            client = client.tls_ca(path);
        }
        client.build().map_err(usage)
    }
}

fn usage(error: impl std::error::Error) -> anyhow::Error {
    Usage::error(error.to_string())
}
