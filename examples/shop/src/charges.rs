//! Charges customers through the payment provider.

use std::time::Duration;

use reqwest::Client;
use serde::Deserialize;
use serde_json::json;

use crate::orders::Order;

/// How long the provider has to answer.
const TIME_OUT: Duration = Duration::from_secs(2);
/// What a piece costs, in cents.
const PRICE: u32 = 500;

#[derive(Clone)]
pub(crate) struct Charges {
    client: Client,
    url: String,
    with_keys: bool,
}

/// What the provider answers.
#[derive(Deserialize)]
struct Charge {
    id: u64,
}

impl Charges {
    pub(crate) fn at(provider: &str, with_keys: bool) -> reqwest::Result<Self> {
        let client = Client::builder().timeout(TIME_OUT).build()?;
        Ok(Self { client, url: format!("{provider}/charges"), with_keys })
    }

    /// Charges an order. After an error it may be charged or not; to charge it again is safe, for the provider knows the
    /// key.
    pub(crate) async fn charge(&self, order: &Order) -> reqwest::Result<()> {
        let amount = PRICE * order.quantity;
        let mut request = self.client.post(&self.url).json(&json!({ "order": order.id, "amount": amount }));
        if self.with_keys {
            request = request.header("Idempotency-Key", &order.id);
        }
        let charge: Charge = request.send().await?.error_for_status()?.json().await?;
        tracing::info!("order {} is paid with charge {}", order.id, charge.id);
        Ok(())
    }
}
