//! These tests call the router without a socket. One line in `app` lets Dacapo record them.

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{Request, StatusCode},
};
use serde_json::{Value, json};
use sqlx::PgPool;
use tower::ServiceExt;

use crate::database;

fn app(pool: PgPool) -> Router {
    stock::router(pool).layer(dacapo_hooks::Record)
}

#[tokio::test]
async fn an_order_lowers_the_stock() {
    let app = app(database("order").await);
    assert_eq!(order_tea(&app, 3).await, 201);
    assert_eq!(tea(&app).await["stock"], 7);
}

#[tokio::test]
async fn too_large_an_order_is_refused() {
    let app = app(database("large_order").await);
    assert_eq!(order_tea(&app, 11).await, 409);
    assert_eq!(tea(&app).await["stock"], 10);
}

async fn order_tea(app: &Router, quantity: u16) -> StatusCode {
    let request = Request::post("/products/1/orders").header("content-type", "application/json");
    let request = request.body(json!({ "quantity": quantity }).to_string()).unwrap();
    app.clone().oneshot(request).await.unwrap().status()
}

async fn tea(app: &Router) -> Value {
    let response = app.clone().oneshot(Request::get("/products/1").body(Body::empty()).unwrap()).await.unwrap();
    serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
}
