//! A read model: all orders in a table of SQLite.

use std::collections::BTreeMap;

use dacapo_service::{Event, Key, typed::prelude::*};
use rusqlite::Connection;

use super::OrderEvent;

pub(crate) struct OrderTable {
    database: Connection,
    has_deleted: bool,
}

pub(crate) fn order_table() -> ReadModel<OrderTable> {
    ReadModel::new("table", OrderTable::open).on(OrderTable::take)
}

impl OrderTable {
    fn open(directory: &std::path::Path) -> Result<Self, Stop> {
        let database = Connection::open(directory.join("orders.db"))?;
        // A commit that is lost takes its checkpoint with it, so none has to wait for the disk.
        database.execute_batch(
            "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA secure_delete = ON;
             PRAGMA wal_checkpoint(TRUNCATE);
             CREATE TABLE IF NOT EXISTS orders (key TEXT PRIMARY KEY, status TEXT, address TEXT);
             CREATE TABLE IF NOT EXISTS progress AS SELECT '' AS checkpoint;",
        )?;
        Ok(Self { database, has_deleted: false })
    }

    fn take(&mut self, order: Id<OrderEvent>, event: OrderEvent, _: &Event) -> Result<(), Stop> {
        let set_status = "UPDATE orders SET status = ?2 WHERE key = ?1";
        let (statement, value) = match &event {
            OrderEvent::OrderPlaced(_) => ("INSERT INTO orders VALUES (?1, ?2, NULL)", "open"),
            OrderEvent::AddressGiven { address } => ("UPDATE orders SET address = ?2 WHERE key = ?1", &**address),
            OrderEvent::OrderPaid(_) => (set_status, "paid"),
            OrderEvent::OrderCancelled(_) => (set_status, "cancelled"),
            _ => return Ok(()),
        };
        self.database.execute(statement, [order.key().as_str(), value])?;
        Ok(())
    }

    /// The first orders of a status, with their addresses.
    pub(crate) fn with_status(&self, status: &str) -> Result<BTreeMap<String, Option<String>>, Stop> {
        let select = "SELECT key, address FROM orders WHERE status = ? ORDER BY key LIMIT 1000";
        let mut select = self.database.prepare(select)?;
        Ok(select.query_map([status], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?)
    }
}

impl Storage for OrderTable {
    fn checkpoint(&mut self) -> Result<String, Stop> {
        Ok(self.database.query_row("SELECT checkpoint FROM progress", [], |row| row.get(0))?)
    }

    fn begin(&mut self) -> Result<(), Stop> {
        Ok(self.database.execute_batch("BEGIN")?)
    }

    fn commit(&mut self, checkpoint: &str) -> Result<(), Stop> {
        self.database.execute("UPDATE progress SET checkpoint = ?", [checkpoint])?;
        self.database.execute_batch("COMMIT")?;
        if std::mem::take(&mut self.has_deleted) {
            // Older pages in the journal still have the addresses.
            self.database.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)")?;
        }
        Ok(())
    }

    fn clear(&mut self) -> Result<(), Stop> {
        self.has_deleted = true;
        Ok(self.database.execute_batch("DELETE FROM orders")?)
    }

    fn forget(&mut self, person: &Key) -> Result<(), Stop> {
        self.has_deleted = true;
        self.database.execute("UPDATE orders SET address = NULL WHERE key = ?", [person.as_str()])?;
        Ok(())
    }
}
