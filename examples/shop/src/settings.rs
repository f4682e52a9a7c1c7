//! The settings of the shop, from environment variables; the documentation of the crate lists them.

use std::{path::PathBuf, time::Duration};

use anyhow::bail;

use crate::program::variable;

pub(crate) struct Settings {
    pub(crate) listen: String,
    pub(crate) database: PathBuf,
    pub(crate) payments: String,
    pub(crate) pieces: u32,
    pub(crate) retry: Duration,
    /// Whether a commit waits for the disk.
    pub(crate) synchronous: bool,
    /// Whether a charge has a key.
    pub(crate) charge_keys: bool,
    /// Whether the stock is read in the transaction that writes it.
    pub(crate) stock_in_transaction: bool,
}

impl Settings {
    pub(crate) fn from_environment() -> anyhow::Result<Self> {
        Ok(Self {
            listen: variable("SHOP_LISTEN", "127.0.0.1:8080")?,
            database: variable("SHOP_DATABASE", "shop.db")?,
            payments: variable("SHOP_PAYMENTS", "http://127.0.0.1:8081")?,
            pieces: variable("SHOP_PIECES", "10")?,
            retry: Duration::from_millis(variable("SHOP_RETRY_MS", "5000")?),
            synchronous: switch("SHOP_SYNCHRONOUS", "full", "normal")?,
            charge_keys: switch("SHOP_CHARGE_KEYS", "on", "off")?,
            stock_in_transaction: switch("SHOP_STOCK", "in-transaction", "read-then-write")?,
        })
    }
}

/// Whether a variable has the first of its two values, which is its default.
fn switch(name: &str, first: &str, second: &str) -> anyhow::Result<bool> {
    match variable::<String>(name, first)? {
        value if value == first => Ok(true),
        value if value == second => Ok(false),
        value => bail!("{name} cannot be {value:?}; use {first:?} or {second:?}"),
    }
}
