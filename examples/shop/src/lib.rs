//! An ordinary web shop: it takes orders over HTTP, keeps them in a SQLite file, and charges them through a payment
//! provider. [`payments`] is such a provider, a second program.
//!
//! An order is noted and its pieces leave the stock in one transaction. Then it is charged, with its id as the key that
//! makes a repeated charge harmless. Then it is confirmed. An order that is left between these steps is finished later, by
//! any instance on the same file.
//!
//! | variable | default | what it sets |
//! |---|---|---|
//! | `SHOP_LISTEN` | `127.0.0.1:8080` | the address that the shop listens on |
//! | `SHOP_DATABASE` | `shop.db` | its SQLite file; several instances may share it |
//! | `SHOP_PAYMENTS` | `http://127.0.0.1:8081` | the payment provider |
//! | `SHOP_PIECES` | `10` | how many pieces of each item a new file has |
//! | `SHOP_RETRY_MS` | `5000` | the pause between two looks at unfinished orders |
//!
//! Three more make the shop faster or simpler. Each is a mistake:
//!
//! | variable | default | the mistake |
//! |---|---|---|
//! | `SHOP_SYNCHRONOUS` | `full` | `normal`: a commit does not wait for the disk, so a power cut can lose a confirmed order |
//! | `SHOP_CHARGE_KEYS` | `on` | `off`: charges have no key, so an order whose first charge had no response is charged twice |
//! | `SHOP_STOCK` | `in-transaction` | `read-then-write`: the stock is read before the transaction that writes it, so two instances can sell the same piece |

mod answer;
mod charges;
mod database;
mod orders;
pub mod payments;
mod program;
mod routes;
mod settings;
mod shop;

use settings::Settings;
use shop::Shop;

/// Runs the shop until SIGTERM.
#[tokio::main]
pub async fn main() {
    program::log();
    program::end(run().await);
}

async fn run() -> anyhow::Result<()> {
    let settings = Settings::from_environment()?;
    let shop = Shop::open(&settings)?;
    tokio::select! {
        served = program::serve(&settings.listen, routes::of(shop.clone())) => served,
        never = shop.finish_orders(settings.retry) => match never {},
    }
}
