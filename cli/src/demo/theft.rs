//! `demo --fraud`: a theft among the ordinary payments.
//!
//! A program that can reach the bus publishes orders that no owner has given. Its accomplices then pass the money on
//! with proper requests, and withdraw a part. All ids are fixed, so a log has the theft once, however often the demo
//! is stopped and started.

use std::{sync::Arc, time::Duration};

use dacapo_bank::events::{Fact as _, PendingTransaction};
use dacapo_core::{EventId, Key, NewEvent, Source};
use dacapo_service::Client;
use serde_json::json;
use tokio::time::sleep;

use super::customers::{Bank, Customer};

/// The source that the forged events name.
const SOURCE: &str = "statement-export";
/// The pause between two steps, so that other payments come in between.
const PAUSE: Duration = Duration::from_millis(300);

/// Stages the theft.
pub(super) async fn stage(bank: Arc<Bank>, bus: &str) -> anyhow::Result<()> {
    // Each member of the cast is a pair: an account's id, and its customer.
    let join = async |id, name, account, pence| {
        let customer = Customer::sign_up(&bank, id, name).await;
        (customer.open(account, pence).await, customer)
    };
    let (wren, elk, magpie, vole, pike, gull) = tokio::join!(
        join("wren", "Mira Castell", "savings", 240_000),
        join("elk", "Noor Rahimi", "savings", 180_000),
        join("magpie", "Oskar Brandt", "everyday", 2_000),
        join("vole", "Pia Romano", "everyday", 1_500),
        join("pike", "Quentin Adair", "everyday", 3_000),
        join("gull", "Rosa Almeida", "savings", 1_000),
    );
    let bus = Client::builder(bus).build()?;
    // The forged orders: from the victims to `magpie`.
    for (id, (from, _), pence) in
        [("5d1c07e2a4", &wren, 48_000), ("b93f6a10c8", &elk, 62_500), ("27e8d4f591", &wren, 39_500)]
    {
        sleep(PAUSE).await;
        let order = json!({ "from": from, "to": magpie.0, "pence": pence, "reference": "repairs" });
        let event =
            NewEvent::new(EventId::of(id), PendingTransaction::event_type(), Key::of(format!("trans-{id}")), &order);
        bus.publish(event.with_source(Source::of(SOURCE))).await?;
        magpie.1.await_decision(id).await;
    }
    // The accomplices pass the money on.
    for (id, (from, payer), (to, _), pence) in [
        ("c40a9b73de", &magpie, &vole, 85_000),
        ("81f25e6c0b", &magpie, &pike, 60_000),
        ("e6b7301d9f", &vole, &gull, 82_139),
    ] {
        sleep(PAUSE).await;
        payer.pay(id, from, to, pence, "holiday").await;
        payer.await_decision(id).await;
    }
    pike.1.book("3a5c8f42e7", &pike.0, "withdraw", 60_000).await;
    Ok(())
}
