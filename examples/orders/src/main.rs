//! The order service on a bus, with the address of its payment provider. It answers HTTP at 127.0.0.1:8080, or at
//! `PORT`. `PAYMENTS_HEADERS` may name a file with a line such as `Authorization: Bearer …`, which may change at any time.
//! Its table is below `read-models` in the working directory.
//!
//! ```console
//! $ cargo run -p dacapo-example-orders -- ws://127.0.0.1:7171 http://127.0.0.1:8081
//! ```

use anyhow::Context as _;
use dacapo_example_orders::{Settings, orders};
use dacapo_service::{ServiceRunner, outside::Address};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut arguments = std::env::args().skip(1);
    let bus = arguments.next().or_else(|| std::env::var("DACAPO_BUS").ok());
    let bus = bus.unwrap_or_else(|| "ws://127.0.0.1:7171".to_owned());
    let mut payments = Address::new(&arguments.next().unwrap_or_else(|| "http://127.0.0.1:8081".to_owned()));
    if let Ok(file) = std::env::var("PAYMENTS_HEADERS") {
        payments = payments.headers_file(&file).with_context(|| format!("cannot read the headers in {file}"))?;
    }
    let port = std::env::var("PORT").unwrap_or_else(|_| "8080".to_owned());
    let runner = ServiceRunner::new(orders(Settings::default()), &bus).listen(format!("127.0.0.1:{port}"));
    Ok(runner.outside("payments", payments).run().await?)
}
