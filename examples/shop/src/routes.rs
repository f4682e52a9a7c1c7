//! The shop over HTTP.

use axum::{
    Json, Router,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use serde::Deserialize;

use crate::{
    answer::{Failure, refusal},
    orders::{self, Order, Outcome, Stock},
    shop::Shop,
};

pub(crate) fn of(shop: Shop) -> Router {
    Router::new()
        .route("/orders/{id}", get(show_order).put(put_order))
        .route("/stock", get(show_stock))
        .route("/stock/{item}", get(show_item))
        .with_state(shop)
}

/// What a customer wants.
#[derive(Deserialize)]
struct Wish {
    item: u32,
    quantity: u32,
}

async fn put_order(
    State(shop): State<Shop>,
    Path(id): Path<String>,
    Json(Wish { item, quantity }): Json<Wish>,
) -> Result<Response, Failure> {
    if !is_id(&id) {
        return Ok(refusal(StatusCode::UNPROCESSABLE_ENTITY, "an id has up to 64 letters, digits, '-' and '_'"));
    }
    if !(1..=1000).contains(&quantity) {
        return Ok(refusal(StatusCode::UNPROCESSABLE_ENTITY, "order 1 to 1000 pieces"));
    }
    Ok(match shop.order(id, item, quantity).await? {
        Outcome::NoSuchItem => refusal(StatusCode::NOT_FOUND, "there is no such item"),
        Outcome::Known(order) if (order.item, order.quantity) != (item, quantity) => {
            refusal(StatusCode::UNPROCESSABLE_ENTITY, "there is another order with this id")
        }
        Outcome::New(order) | Outcome::Known(order) => (status(&order), Json(order)).into_response(),
    })
}

async fn show_order(State(shop): State<Shop>, Path(id): Path<String>) -> Result<Response, Failure> {
    Ok(match shop.read(move |database| orders::find(database, &id)).await? {
        Some(order) => Json(order).into_response(),
        None => refusal(StatusCode::NOT_FOUND, "there is no such order"),
    })
}

async fn show_stock(State(shop): State<Shop>) -> Result<Json<Vec<Stock>>, Failure> {
    Ok(Json(shop.read(orders::whole_stock).await?))
}

async fn show_item(State(shop): State<Shop>, Path(item): Path<u32>) -> Result<Response, Failure> {
    Ok(match shop.read(move |database| orders::stock_of(database, item)).await? {
        Some(stock) => Json(stock).into_response(),
        None => refusal(StatusCode::NOT_FOUND, "there is no such item"),
    })
}

fn status(order: &Order) -> StatusCode {
    match order.state {
        orders::State::Taken => StatusCode::ACCEPTED,
        orders::State::Confirmed => StatusCode::CREATED,
        orders::State::Refused => StatusCode::CONFLICT,
    }
}

/// Whether an id can stand in the header of a charge.
fn is_id(id: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=64).contains(&id.len()) && id.bytes().all(is_plain)
}
