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

/// Starts it; its address, and the function that ends the outage which begins with the lost answer.
///
/// A shop may charge again while its first charge is under way. In the outage it does not matter which is faster.
pub(crate) async fn losing_the_first_answer(client: Client, payments: &str) -> (String, impl FnOnce() + use<>) {
    let target = format!("{payments}/charges");
    let has_lost = Arc::new(AtomicBool::new(false));
    let is_back = Arc::new(AtomicBool::new(false));
    let come_back = {
        let is_back = Arc::clone(&is_back);
        move || is_back.store(true, Ordering::Relaxed)
    };
    let hand_on = async move |headers: HeaderMap, body: Bytes| {
        let is_first = !has_lost.swap(true, Ordering::Relaxed);
        if !is_first && !is_back.load(Ordering::Relaxed) {
            return (StatusCode::SERVICE_UNAVAILABLE, Bytes::new());
        }
        let answer = client.post(target).headers(headers).body(body).send().await.expect("answers");
        let (status, body) = (answer.status(), answer.bytes().await.expect("is whole"));
        if is_first { (StatusCode::BAD_GATEWAY, Bytes::new()) } else { (status, body) }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("has one");
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/charges", post(hand_on))).await });
    (format!("http://{address}"), come_back)
}
