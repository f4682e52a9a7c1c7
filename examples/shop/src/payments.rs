//! A payment provider: it charges whom it is told to charge, and keeps the charges in a SQLite file.
//!
//! A charge that is sent again with the same `Idempotency-Key` is not made again; the answer is that of the first.
//!
//! | variable | default | what it sets |
//! |---|---|---|
//! | `PAYMENTS_LISTEN` | `127.0.0.1:8081` | the address that the payment provider listens on |
//! | `PAYMENTS_DATABASE` | `payments.db` | the provider's SQLite file |

use std::path::PathBuf;

use axum::{
    Json, Router,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    routing::{get, post},
};
use rusqlite::{Connection, OptionalExtension, Row};
use serde::{Deserialize, Serialize};

use crate::{
    answer::Failure,
    database::Database,
    program::{self, variable},
};

const TABLE: &str = "create table if not exists charges (
    id integer primary key, order_id text not null, amount integer not null, key text unique
) strict";

/// Runs the payment provider until SIGTERM.
#[tokio::main]
pub async fn main() {
    program::log();
    program::end(run().await);
}

async fn run() -> anyhow::Result<()> {
    let listen: String = variable("PAYMENTS_LISTEN", "127.0.0.1:8081")?;
    let path: PathBuf = variable("PAYMENTS_DATABASE", "payments.db")?;
    let database = Database::open(&path, true, |database| database.execute_batch(TABLE))?;
    let routes =
        Router::new().route("/charges", post(charge)).route("/charges/{order}", get(show_charges)).with_state(database);
    program::serve(&listen, routes).await
}

#[derive(Deserialize)]
struct Wanted {
    order: String,
    amount: u32,
}

#[derive(Serialize)]
struct Charge {
    id: i64,
    order: String,
    amount: u32,
}

async fn charge(
    State(database): State<Database>,
    headers: HeaderMap,
    Json(wanted): Json<Wanted>,
) -> Result<(StatusCode, Json<Charge>), Failure> {
    let key = headers.get("Idempotency-Key").map(|key| String::from_utf8_lossy(key.as_bytes()).into_owned());
    let charge = database.run(move |database| make(database, wanted, key.as_deref())).await?;
    Ok((StatusCode::CREATED, Json(charge)))
}

async fn show_charges(
    State(database): State<Database>,
    Path(order): Path<String>,
) -> Result<Json<Vec<Charge>>, Failure> {
    Ok(Json(database.run(move |database| of_order(database, &order)).await?))
}

/// Makes a charge, unless one with the same key was made.
fn make(connection: &mut Connection, Wanted { order, amount }: Wanted, key: Option<&str>) -> rusqlite::Result<Charge> {
    let transaction = connection.transaction()?;
    let first =
        transaction.query_row("select id, order_id, amount from charges where key = ?1", [key], read).optional()?;
    if let Some(first) = first {
        return Ok(first);
    }
    transaction.execute("insert into charges (order_id, amount, key) values (?1, ?2, ?3)", (&order, amount, key))?;
    let id = transaction.last_insert_rowid();
    transaction.commit()?;
    tracing::info!("charge {id}: {amount} for order {order}");
    Ok(Charge { id, order, amount })
}

fn of_order(connection: &Connection, order: &str) -> rusqlite::Result<Vec<Charge>> {
    connection
        .prepare("select id, order_id, amount from charges where order_id = ?1 order by id")?
        .query_map([order], read)?
        .collect()
}

fn read(row: &Row<'_>) -> rusqlite::Result<Charge> {
    Ok(Charge { id: row.get(0)?, order: row.get(1)?, amount: row.get(2)? })
}
