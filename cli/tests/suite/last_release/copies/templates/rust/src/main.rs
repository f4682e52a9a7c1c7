//! Runs the service on the bus at `DACAPO_BUS`, and serves its routes at `LISTEN`.

mod events;
mod shop;
#[cfg(test)]
mod tests;

use std::env;

use axum::Router;
use dacapo_service::ServiceRunner;
use tokio::{net::TcpListener, sync::oneshot};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let runner = ServiceRunner::new(shop::shop(), &env::var("DACAPO_BUS").unwrap_or("http://127.0.0.1:7171".into()));
    // Add your own routes and middleware here. Route traffic by /readyz, and restart by /health_check.
    let app = Router::new().merge(runner.router()).merge(runner.health_router());
    let listener = TcpListener::bind(env::var("LISTEN").unwrap_or("127.0.0.1:8080".into())).await?;
    // At SIGTERM, `run` finishes the open requests. The server then sends their responses, and ends.
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, app).with_graceful_shutdown(async { drop(stopped.await) });
    let server = tokio::spawn(server.into_future());
    runner.run().await.map_err(|error| error.to_string())?;
    drop(stop);
    Ok(server.await??)
}
