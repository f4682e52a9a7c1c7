//! These tests start a server on a free port. Dacapo records them as they are.

use reqwest::Client;
use serde_json::{Value, json};
use sqlx::PgPool;
use tokio::net::TcpListener;

use crate::database;

async fn spawn_app(pool: PgPool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, stock::router(pool)).into_future());
    address
}

#[tokio::test]
async fn a_new_product_is_shown() {
    let address = spawn_app(database("new_product").await).await;
    let request = Client::new().post(format!("{address}/products")).json(&json!({ "name": "rice", "stock": 4 }));
    let added: Value = request.send().await.unwrap().json().await.unwrap();

    let shown = reqwest::get(format!("{address}/products/{}", added["id"])).await.unwrap();
    assert_eq!(shown.json::<Value>().await.unwrap()["name"], "rice");
}

#[tokio::test]
async fn a_name_is_given_only_once() {
    let address = spawn_app(database("same_name").await).await;
    let request = Client::new().post(format!("{address}/products")).json(&json!({ "name": "tea", "stock": 1 }));
    assert_eq!(request.send().await.unwrap().status(), 409);
}
