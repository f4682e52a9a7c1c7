//! The order service on a bus, with the address of its payment provider. It answers HTTP at 127.0.0.1:8080.
//!
//! ```console
//! $ cargo run -p dacapo-example-orders -- ws://127.0.0.1:7171 http://127.0.0.1:8081
//! ```

use dacapo_example_orders::Orders;
use dacapo_service::{ServiceRunner, outside::Address};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut arguments = std::env::args().skip(1);
    let bus = arguments.next().or_else(|| std::env::var("DACAPO_BUS").ok());
    let bus = bus.unwrap_or_else(|| "ws://127.0.0.1:7171".to_owned());
    let payments = Address::new(&arguments.next().unwrap_or_else(|| "http://127.0.0.1:8081".to_owned()));
    Ok(ServiceRunner::new(Orders::default(), &bus).listen("127.0.0.1:8080").outside("payments", payments).run().await?)
}
