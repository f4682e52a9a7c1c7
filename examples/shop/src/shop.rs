//! How an order goes through the shop: taken, charged, confirmed.

use std::{convert::Infallible, time::Duration};

use rusqlite::Connection;

use crate::{
    charges::Charges,
    database::Database,
    orders::{self, Order, Outcome, State},
    settings::Settings,
};

#[derive(Clone)]
pub(crate) struct Shop {
    database: Database,
    charges: Charges,
    stock_in_transaction: bool,
}

impl Shop {
    pub(crate) fn open(settings: &Settings) -> anyhow::Result<Self> {
        let database = Database::open(&settings.database, settings.synchronous, |database| {
            orders::prepare(database, settings.pieces)
        })?;
        Ok(Self {
            database,
            charges: Charges::at(&settings.payments, settings.charge_keys)?,
            stock_in_transaction: settings.stock_in_transaction,
        })
    }

    /// Takes an order and charges it. If the charge has no answer, the order stays taken, and is finished later.
    pub(crate) async fn order(&self, id: String, item: u32, quantity: u32) -> anyhow::Result<Outcome> {
        let in_transaction = self.stock_in_transaction;
        let mut outcome =
            self.database.run(move |database| orders::take(database, id, item, quantity, in_transaction)).await?;
        if let Outcome::New(order) = &mut outcome
            && order.state == State::Taken
        {
            self.finish(order).await;
        }
        Ok(outcome)
    }

    /// Reads from the database.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        self.database.run(|connection| read(connection)).await
    }

    /// Finishes orders whose charge had no answer, or whose instance has ended in the middle.
    pub(crate) async fn finish_orders(self, pause: Duration) -> Infallible {
        let mut before = Vec::new();
        loop {
            tokio::time::sleep(pause).await;
            let unfinished = match self.read(orders::unfinished).await {
                Ok(unfinished) => unfinished,
                Err(error) => {
                    tracing::error!("cannot look for unfinished orders: {error:#}");
                    continue;
                }
            };
            // What is new since the last look may still be in the middle of its first charge.
            for order in unfinished.iter().filter(|order| before.contains(*order)) {
                self.finish(&mut order.clone()).await;
            }
            before = unfinished;
        }
    }

    /// Charges an order that was taken, then confirms it. Any instance may do this at any time, and again.
    async fn finish(&self, order: &mut Order) {
        if let Err(error) = self.charges.charge(order).await {
            tracing::warn!("order {} is not known to be paid: {error:#}", order.id);
            return;
        }
        let id = order.id.clone();
        match self.database.run(move |database| orders::confirm(database, &id)).await {
            Ok(()) => {
                order.state = State::Confirmed;
                tracing::info!("order {} is confirmed", order.id);
            }
            Err(error) => tracing::error!("order {} is paid, but cannot be confirmed yet: {error:#}", order.id),
        }
    }
}
