//! `dacapo view --bus`: the running bus, as the viewer asks it.

use std::time::Duration;

use dacapo_backends::overview::Overview;
use dacapo_reporting::site::RunningBus;
use dacapo_service::Client;
use tokio::{runtime::Handle, time::timeout};

use crate::why;

/// After this, the page shows what the store tells.
const DEADLINE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct ViewedBus {
    pub(super) url: String,
    pub(super) client: Client,
    /// The server's runtime. Pages are made on other threads.
    pub(super) runtime: Handle,
}

impl RunningBus for ViewedBus {
    fn address(&self) -> Option<&str> {
        Some(&self.url)
    }

    fn overview(&self) -> Result<Overview, String> {
        match self.runtime.block_on(async { timeout(DEADLINE, why::overview_of_bus(&self.client)).await }) {
            Ok(answer) => answer.map_err(|error| error.to_string()),
            Err(_) => Err(format!("it did not respond within {DEADLINE:?}")),
        }
    }
}
