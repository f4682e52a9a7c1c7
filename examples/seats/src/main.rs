//! Both services of the hall, on a bus:
//!
//! ```console
//! $ cargo run -p dacapo-example-seats -- ws://127.0.0.1:7171
//! ```
//!
//! The seats service answers HTTP at 127.0.0.1:8080, or at the address that is given behind that of the bus.

use dacapo_example_seats::{payments, seats};
use dacapo_service::ServiceRunner;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut arguments = std::env::args().skip(1);
    let bus = arguments.next().or_else(|| std::env::var("DACAPO_BUS").ok());
    let bus = bus.unwrap_or_else(|| "ws://127.0.0.1:7171".to_owned());
    let http = arguments.next().unwrap_or_else(|| "127.0.0.1:8080".to_owned());
    let seats = ServiceRunner::new(seats(), &bus).listen(http).run();
    let payments = dacapo_service::serve(payments(), &bus);
    tokio::try_join!(seats, payments)?;
    Ok(())
}
