//! The router in docs/guides/rust.md, word for word.

use axum::{Router, http::StatusCode, middleware::map_request};
use dacapo_service::{Caller, ServiceRunner};

use super::greeter;

fn user_of(_: &axum::http::HeaderMap) -> Option<String> {
    None
}

async fn authenticate(mut request: axum::extract::Request) -> Result<axum::extract::Request, StatusCode> {
    let user = user_of(request.headers()).ok_or(StatusCode::UNAUTHORIZED)?;
    request.extensions_mut().insert(Caller(user));
    Ok(request)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().init();
    let runner = ServiceRunner::new(greeter(), "http://127.0.0.1:7171");
    let app = Router::new()
        .nest("/api", runner.router().route_layer(map_request(authenticate)))
        .merge(runner.health_router());
    // At SIGTERM, `run` finishes the open requests. The server then sends their responses.
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let server = axum::serve(tokio::net::TcpListener::bind("127.0.0.1:8080").await?, app);
    let server = tokio::spawn(server.with_graceful_shutdown(async { drop(stopped.await) }).into_future());
    runner.run().await?;
    drop(stop);
    Ok(server.await??)
}
