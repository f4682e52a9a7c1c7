//! Single orders, step by step.

use dacapo_example_orders::{OrderEvent::*, Settings, orders};
use dacapo_service::typed::prelude::*;
use serde_json::json;

#[test]
fn a_charge_of_unknown_effect_is_repeated_and_then_made_void() {
    Fixture::of(orders(Settings::default()))
        .given([fact(7, OrderPlaced(500))])
        .when_request("POST", "/orders/7/pay", &())
        .then_calls(["payments POST /charges"])
        .when_unanswered()
        .then_calls(["payments POST /charges"])
        .when_unanswered()
        .then_calls(["payments DELETE /charges/order-7"])
        .when_answered(200, "voided")
        .then([fact(7, OrderCancelled("the payment failed".into()))]);
}

#[test]
fn the_table_shows_an_address_until_it_is_forgotten() {
    Fixture::of(orders(Settings::default()))
        .given([fact(7, OrderPlaced(500)), fact(7, AddressGiven { address: "Mill Lane".into() })])
        .when_request("GET", "/orders?status=open", &())
        .then_body(&json!({"order-7": "Mill Lane"}))
        .given_forgotten("order-7")
        .when_request("GET", "/orders?status=open", &())
        .then_body(&json!({"order-7": null}));
}
