//! What runs the service in docs/guides/rust.md, word for word.

use super::greeter;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), dacapo_service::RunError> {
    tracing_subscriber::fmt().init();
    dacapo_service::ServiceRunner::new(greeter(), "http://127.0.0.1:7171").listen("127.0.0.1:8080").run().await
}
