//! A payment provider whose first answer is lost: it hands charges on to a real one.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use axum::{
    Router,
    body::Bytes,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use reqwest::Client;
use tokio::net::TcpListener;

/// Starts it; its address.
pub(crate) async fn losing_the_first_answer(client: Client, payments: &str) -> String {
    let target = format!("{payments}/charges");
    let has_lost = Arc::new(AtomicBool::new(false));
    let hand_on = async move |headers: HeaderMap, body: Bytes| {
        let answer = client.post(target).headers(headers).body(body).send().await.expect("answers");
        let (status, body) = (answer.status(), answer.bytes().await.expect("is whole"));
        if has_lost.swap(true, Ordering::Relaxed) { (status, body) } else { (StatusCode::BAD_GATEWAY, Bytes::new()) }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("has one");
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/charges", post(hand_on))).await });
    format!("http://{address}")
}
