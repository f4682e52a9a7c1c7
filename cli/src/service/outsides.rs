//! The `--outside` flags of `dacapo service`, which say how to reach the external services that a script calls.

use std::{collections::BTreeMap, str::FromStr};

use clap::Args;
use dacapo_service::{Service, outside::Address};
use dacapo_terminal::exit::Usage;

/// The flags for it.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct OutsideArguments {
    /// The address of an external service that the script calls, such as payments=URL; see docs/guides/calls.md
    #[arg(long = "outside", value_name = "NAME=URL", value_parser = parse_pair)]
    urls: Vec<(String, String)>,
    /// A file with headers for every call to that external service, one `Name: value` per line; it is read again for each attempt
    #[arg(long = "outside-headers", value_name = "NAME=FILE", value_parser = parse_pair)]
    headers: Vec<(String, String)>,
    /// Hold the calls to that external service at 403 too, and not only at 401, until its credentials work
    #[arg(long = "outside-hold-unauthorized", value_name = "NAME")]
    held: Vec<String>,
    /// Trust only the certificates in this PEM file for that external service
    #[arg(long = "outside-ca", value_name = "NAME=FILE", value_parser = parse_pair)]
    certificates: Vec<(String, String)>,
    /// Send at most N attempts per second from this instance to that external service
    #[arg(long = "outside-rate", value_name = "NAME=N", value_parser = parse_number_pair::<f64>)]
    rates: Vec<(String, f64)>,
    /// Have at most N attempts in progress from this instance to that external service
    #[arg(long = "outside-at-once", value_name = "NAME=N", value_parser = parse_number_pair::<u32>)]
    at_once: Vec<(String, u32)>,
}

impl OutsideArguments {
    /// Builds the address of each external service from the flags, by the service's name.
    pub(super) fn addresses(&self) -> anyhow::Result<BTreeMap<&str, Address>> {
        let mut all: BTreeMap<_, _> = self.urls.iter().map(|(name, url)| (name.as_str(), Address::new(url))).collect();
        for (name, file) in &self.headers {
            let address = all.remove(name.as_str()).ok_or_else(|| no_address_error(name))?;
            let address = address.headers_file(file).map_err(|why| Usage::error(format!("{file}: {why}")))?;
            all.insert(name, address);
        }
        for name in &self.held {
            let address = all.remove(name.as_str()).ok_or_else(|| no_address_error(name))?;
            all.insert(name, address.hold_unauthorized());
        }
        for (name, file) in &self.certificates {
            let address = all.remove(name.as_str()).ok_or_else(|| no_address_error(name))?;
            all.insert(name, address.tls_ca(file));
        }
        for (name, rate) in &self.rates {
            let address = all.remove(name.as_str()).ok_or_else(|| no_address_error(name))?;
            all.insert(name, address.rate(*rate));
        }
        for (name, attempts) in &self.at_once {
            let address = all.remove(name.as_str()).ok_or_else(|| no_address_error(name))?;
            all.insert(name, address.at_once(*attempts));
        }
        Ok(all)
    }

    /// Checks that every external service that `service` calls has an address.
    pub(super) fn check_addresses(&self, service: &impl Service) -> anyhow::Result<()> {
        let lacking = service.outsides().into_iter().find(|it| self.urls.iter().all(|(name, _)| name != it.as_str()));
        lacking.map_or(Ok(()), |outside| Err(no_address_error(outside.as_str())))
    }
}

fn no_address_error(name: &str) -> anyhow::Error {
    Usage::error(format!("the outside {name} has no address; start the service with --outside {name}=URL"))
}

fn parse_pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write the name of the outside first, such as payments=…")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

fn parse_number_pair<N: FromStr + Default + PartialOrd>(text: &str) -> Result<(String, N), &'static str> {
    let (name, number) = parse_pair(text)?;
    let number = number.parse::<N>().ok().filter(|number| *number > N::default());
    Ok((name, number.ok_or("write a number above 0 after the name, such as payments=25")?))
}
