//! Mounts a service's routes in the program's own axum router.
//!
//! Each becomes an axum route, and runs only when axum has matched it. So middleware that reads the matched path is not misled.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    extract::Request,
    routing::{MethodFilter, MethodRouter, get, on},
};

use super::ServiceRunner;
use crate::driver::{health::Probe, routing::shape};

impl ServiceRunner {
    /// The service's routes, to be merged or nested into your own router of axum 0.8. They respond while [`run`](Self::run)
    /// runs, and with 503 after it.
    ///
    /// Your middleware names the caller by putting a [`Caller`](crate::Caller) into the request's extensions. The header
    /// `Caller` is ignored here, since any client could send it.
    ///
    /// Under `nest("/tenants/{tenant}", …)`, a route reads [`request.parameter("tenant")`](crate::Request::parameter).
    ///
    /// ```no_run
    /// use axum::{Router, extract::Request, http::StatusCode, middleware::map_request};
    /// use dacapo_service::{Caller, ServiceRunner};
    ///
    /// # fn user_of(_: &Request) -> Option<String> { None }
    /// async fn authenticate(mut request: Request) -> Result<Request, StatusCode> {
    ///     let user = user_of(&request).ok_or(StatusCode::UNAUTHORIZED)?;
    ///     request.extensions_mut().insert(Caller(user));
    ///     Ok(request)
    /// }
    ///
    /// async fn run(orders: ServiceRunner) -> Result<(), Box<dyn std::error::Error>> {
    ///     let app = Router::new()
    ///         .nest("/api", orders.router().route_layer(map_request(authenticate)))
    ///         .merge(orders.health_router());
    ///     let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    ///     // At SIGTERM, `run` finishes the open requests. The server then sends their responses.
    ///     let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    ///     let server = axum::serve(listener, app).with_graceful_shutdown(async { drop(stopped.await) });
    ///     let server = tokio::spawn(server.into_future());
    ///     orders.run().await?;
    ///     drop(stop);
    ///     Ok(server.await??)
    /// }
    /// ```
    ///
    /// # Panics
    /// If the runner was created by [`of`](Self::of), since its routes are not known before it runs.
    pub fn router<S: Clone + Send + Sync + 'static>(&self) -> Router<S> {
        let routes = self.routes.as_ref().expect("only the routes of `ServiceRunner::new` can be mounted");
        let mut router = Router::new().without_v07_checks();
        // To axum, paths that differ only in the names of their `{…}` are in conflict.
        let mut paths = BTreeMap::new();
        for route in routes.iter().cloned() {
            let path = *paths.entry(shape(route.path)).or_insert(route.path);
            let method: http::Method = route.method.as_str().parse().expect("a route has a method of HTTP");
            let method = MethodFilter::try_from(method).expect("axum knows all methods of routes");
            let state = Arc::clone(&self.requests.state);
            let handler = move |request: Request| async move { state.respond_mounted(route, request).await };
            router = router.route(&format!("/{}", path.trim_matches('/')), on(method, handler));
        }
        router
    }

    /// The health checks, to be merged into your own router: `/readyz` to route traffic by, `/health_check` to restart by, and
    /// `/healthz`. They respond as on the port of [`listen`](Self::listen).
    pub fn health_router<S: Clone + Send + Sync + 'static>(&self) -> Router<S> {
        let mut router = Router::new().without_v07_checks();
        for probe in Probe::ALL {
            router = router.route(probe.path(), self.probe_route(probe));
        }
        router
    }

    /// The check of `/readyz`, for a path of your choice. It returns 200 while the instance is connected and its view and read models
    /// are current, and otherwise 503 with the reason. Catching up can take long, so restart nothing by it.
    pub fn health_route<S: Clone + Send + Sync + 'static>(&self) -> MethodRouter<S> {
        self.probe_route(Probe::Readyz)
    }

    fn probe_route<S: Clone + Send + Sync + 'static>(&self, probe: Probe) -> MethodRouter<S> {
        let state = Arc::clone(&self.requests.state);
        get(move || async move { state.respond_to_probe(probe) })
    }
}
