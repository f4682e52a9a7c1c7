//! Orders and the stock, in SQL.

use rusqlite::{
    Connection, OptionalExtension, Row, ToSql,
    types::{Assign, FromSql, FromSqlError, FromSqlResult, ValueRef},
};
use serde::Serialize;

/// Items have the numbers from 1 on.
const ITEMS: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Order {
    pub(crate) id: String,
    pub(crate) item: u32,
    pub(crate) quantity: u32,
    pub(crate) state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// Its pieces have left the stock; it is not known to be paid.
    Taken,
    /// It is paid.
    Confirmed,
    /// There were too few pieces.
    Refused,
}

/// How many pieces of an item are left.
#[derive(Debug, Serialize)]
pub(crate) struct Stock {
    pub(crate) item: u32,
    pub(crate) pieces: u32,
}

/// What became of the wish to order something.
pub(crate) enum Outcome {
    /// The order is new: taken or refused.
    New(Order),
    /// There is an order with this id.
    Known(Order),
    NoSuchItem,
}

/// Makes the tables, and fills the stock when the file is new.
pub(crate) fn prepare(database: &Connection, pieces: u32) -> rusqlite::Result<()> {
    database.execute_batch(
        "create table if not exists stock (item integer primary key, pieces integer not null) strict;
         create table if not exists orders (
             id text primary key, item integer not null, quantity integer not null, state text not null
         ) strict;
         create index if not exists taken on orders (id) where state = 'taken';",
    )?;
    for item in 1..=ITEMS {
        database.execute("insert or ignore into stock (item, pieces) values (?1, ?2)", (item, pieces))?;
    }
    Ok(())
}

/// Notes an order, and takes its pieces out of the stock if there are enough.
pub(crate) fn take(
    connection: &mut Connection,
    id: String,
    item: u32,
    quantity: u32,
    stock_in_transaction: bool,
) -> rusqlite::Result<Outcome> {
    // What is read here may be out of date when the transaction begins: it waits for those of other instances.
    let read_before = if stock_in_transaction { None } else { Some(stock_of(connection, item)?) };
    let transaction = connection.transaction()?;
    if let Some(known) = find(&transaction, &id)? {
        return Ok(Outcome::Known(known));
    }
    let stock = match read_before {
        Some(stock) => stock,
        None => stock_of(&transaction, item)?,
    };
    let Some(stock) = stock else { return Ok(Outcome::NoSuchItem) };
    let state = match stock.pieces.checked_sub(quantity) {
        Some(left) => {
            transaction.execute("update stock set pieces = ?2 where item = ?1", (item, left))?;
            State::Taken
        }
        None => State::Refused,
    };
    transaction.execute(
        "insert into orders (id, item, quantity, state) values (?1, ?2, ?3, ?4)",
        (&id, item, quantity, state),
    )?;
    transaction.commit()?;
    Ok(Outcome::New(Order { id, item, quantity, state }))
}

/// Notes that an order is paid.
pub(crate) fn confirm(connection: &Connection, id: &str) -> rusqlite::Result<()> {
    connection.execute("update orders set state = 'confirmed' where id = ?1 and state = 'taken'", [id])?;
    Ok(())
}

/// The order with this id.
pub(crate) fn find(connection: &Connection, id: &str) -> rusqlite::Result<Option<Order>> {
    connection.query_row("select id, item, quantity, state from orders where id = ?1", [id], order).optional()
}

/// The orders that are neither confirmed nor refused.
pub(crate) fn unfinished(connection: &Connection) -> rusqlite::Result<Vec<Order>> {
    let mut query =
        connection.prepare("select id, item, quantity, state from orders where state = 'taken' order by id")?;
    query.query_map([], order)?.collect()
}

/// What is left of one item.
pub(crate) fn stock_of(connection: &Connection, item: u32) -> rusqlite::Result<Option<Stock>> {
    connection.query_row("select item, pieces from stock where item = ?1", [item], stock).optional()
}

/// What is left of every item.
pub(crate) fn whole_stock(connection: &Connection) -> rusqlite::Result<Vec<Stock>> {
    connection.prepare("select item, pieces from stock order by item")?.query_map([], stock)?.collect()
}

fn order(row: &Row<'_>) -> rusqlite::Result<Order> {
    Ok(Order { id: row.get(0)?, item: row.get(1)?, quantity: row.get(2)?, state: row.get(3)? })
}

fn stock(row: &Row<'_>) -> rusqlite::Result<Stock> {
    Ok(Stock { item: row.get(0)?, pieces: row.get(1)? })
}

impl ToSql for State {
    fn to_sql(&self, parameter: Assign) -> rusqlite::Result<()> {
        let name = match self {
            Self::Taken => "taken",
            Self::Confirmed => "confirmed",
            Self::Refused => "refused",
        };
        name.to_sql(parameter)
    }
}

impl FromSql for State {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        match value.as_str()? {
            "taken" => Ok(Self::Taken),
            "confirmed" => Ok(Self::Confirmed),
            "refused" => Ok(Self::Refused),
            _ => Err(FromSqlError::InvalidType),
        }
    }
}
