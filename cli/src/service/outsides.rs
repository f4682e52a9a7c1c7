//! Where the systems are that a script calls.

use std::{collections::BTreeMap, fs, str::FromStr};

use clap::Args;
use dacapo_core::text_file;
use dacapo_service::{Service, outside::Address};

use crate::exit::Usage;

/// The flags for it.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct OutsideArguments {
    /// The address of an external service that the script calls, such as payments=URL; see docs/guides/calls.md
    #[arg(long = "outside", value_name = "NAME=URL", value_parser = named)]
    urls: Vec<(String, String)>,
    /// A file with headers for every call to that external service, one `Name: value` per line
    #[arg(long = "outside-headers", value_name = "NAME=FILE", value_parser = named)]
    headers: Vec<(String, String)>,
    /// Trust only the certificates in this PEM file for that external service
    #[arg(long = "outside-ca", value_name = "NAME=FILE", value_parser = named)]
    certificates: Vec<(String, String)>,
    /// Send at most N attempts per second from this instance to that external service
    #[arg(long = "outside-rate", value_name = "NAME=N", value_parser = named_number::<f64>)]
    rates: Vec<(String, f64)>,
    /// Have at most N attempts in progress from this instance to that external service
    #[arg(long = "outside-at-once", value_name = "NAME=N", value_parser = named_number::<u32>)]
    at_once: Vec<(String, u32)>,
}

impl OutsideArguments {
    /// The addresses, by name.
    pub(super) fn addresses(&self) -> anyhow::Result<BTreeMap<&str, Address>> {
        let mut all: BTreeMap<_, _> = self.urls.iter().map(|(name, url)| (name.as_str(), Address::new(url))).collect();
        for (name, file) in &self.headers {
            let address = all.remove(name.as_str()).ok_or_else(|| unknown(name))?;
            let address = with_headers(address, file).map_err(|why| Usage::error(format!("{file}: {why}")))?;
            all.insert(name, address);
        }
        for (name, file) in &self.certificates {
            let address = all.remove(name.as_str()).ok_or_else(|| unknown(name))?;
            all.insert(name, address.tls_ca(file));
        }
        for (name, rate) in &self.rates {
            let address = all.remove(name.as_str()).ok_or_else(|| unknown(name))?;
            all.insert(name, address.rate(*rate));
        }
        for (name, attempts) in &self.at_once {
            let address = all.remove(name.as_str()).ok_or_else(|| unknown(name))?;
            all.insert(name, address.at_once(*attempts));
        }
        Ok(all)
    }

    /// Checks that every outside of a service has an address.
    pub(super) fn cover(&self, service: &impl Service) -> anyhow::Result<()> {
        let lacking = service.outsides().into_iter().find(|it| self.urls.iter().all(|(name, _)| name != it.as_str()));
        lacking.map_or(Ok(()), |outside| Err(unknown(outside.as_str())))
    }
}

fn unknown(name: &str) -> anyhow::Error {
    Usage::error(format!("the outside {name} has no address; start the service with --outside {name}=URL"))
}

fn named(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write the name of the outside first, such as payments=…")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

fn named_number<N: FromStr + Default + PartialOrd>(text: &str) -> Result<(String, N), &'static str> {
    let (name, number) = named(text)?;
    let number = number.parse::<N>().ok().filter(|number| *number > N::default());
    Ok((name, number.ok_or("write a number above 0 after the name, such as payments=25")?))
}

/// The error shows no line, which may hold a secret.
fn with_headers(address: Address, file: &str) -> Result<Address, String> {
    let bytes = fs::read(file).map_err(|error| error.to_string())?;
    let text = text_file::decode(&bytes).map_err(|error| error.to_string())?;
    let mut lines =
        (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    lines.try_fold(address, |address, (number, line)| {
        let (name, value) = line.split_once(':').ok_or(format!("line {number} is no header; write Name: value"))?;
        Ok(address.header(name.trim(), value.trim()))
    })
}
